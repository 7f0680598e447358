"""Sends tasks for SECONDS, and waits for their results. Prints how many came."""
import json
import os
import time

from celery_tasks import add

results = {}
errors = []
print("sending", flush=True)
finish = time.time() + float(os.environ["SECONDS"])
while time.time() < finish:
    try:
        results[len(results)] = add.delay(len(results), 1)
    except Exception as error:
        errors.append(repr(error))
        time.sleep(0.1)
    time.sleep(0.02)
sent = len(results)
finish = time.time() + 60
while len(results) > int(os.environ["LOST_MAX"]) and time.time() < finish:
    for number in list(results):
        try:
            if results[number].ready() and results[number].result == number + 1:
                del results[number]
        except Exception as error:
            errors.append(repr(error))
    time.sleep(0.3)
print(json.dumps({"sent": sent, "repeated": len(errors), "errors": sorted(set(errors)), "missing": list(results)}))
