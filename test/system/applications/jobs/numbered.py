"""The job and the sender of both Python applications. See ../jobs.test.ts."""
import os
import time

import redis

connection = redis.Redis.from_url(os.environ["REDIS_URL"])


def record(framework, number):
    connection.rpush(f"done:{framework}", number)


def send(enqueue):
    sent = 0
    while not connection.exists("stop"):
        enqueue(sent)
        sent += 1
        time.sleep(0.3)
    print("sent", sent)
