"""RQ, with the settings of the manual. The argument is "work" or "send"."""
import os
import sys

import redis
import rq

from common import done, hosts, key, password, proxy, repeat

options = {"password": password, "socket_timeout": 1, "retry": None}
brief = {**options, "socket_timeout": 0.2}
sentinel = redis.Sentinel([(host, 6379) for host in hosts], sentinel_kwargs=brief, **options)
connection = sentinel.master_for("mymaster")
if proxy:
    connection = redis.Redis("127.0.0.1", int(proxy), **options)
queue = rq.Queue(key, connection=connection)


class Worker(rq.SimpleWorker):
    dequeue_timeout = 1
    connection_timeout = 1.5

    def unsubscribe(self):
        """An exiting worker must not wait for a silent node."""


if sys.argv[1] == "work":
    try:
        worker = Worker([queue], connection=connection, maintenance_interval=30, worker_ttl=45)
        worker.work(logging_level="WARNING")
    finally:
        # As a supervisor would.
        os.execv(sys.executable, sys.orig_argv)
else:
    repeat(lambda now: queue.enqueue(done, now, retry=rq.Retry(max=3)))
