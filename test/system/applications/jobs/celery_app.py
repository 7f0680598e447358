"""Celery with its default settings. The argument is "work" or "send"."""
import os
import sys

from celery import Celery

from numbered import record, send

app = Celery("jobs", broker=os.environ["REDIS_URL"])
task = app.task(record)

if sys.argv[1] == "work":
    app.worker_main(["worker", "--concurrency=2"])
else:
    send(lambda number: task.delay("Celery", number))
