"""RQ with its default settings. The argument is "work" or "send"."""
import sys

import rq

from numbered import connection, record, send

queue = rq.Queue(connection=connection)

if sys.argv[1] == "work":
    rq.Worker([queue], connection=connection).work(logging_level="WARNING")
else:
    send(lambda number: queue.enqueue(record, "RQ", number))
