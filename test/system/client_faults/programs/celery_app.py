"""Celery, with the settings of the manual. As a script, it sends tasks."""
import redis
from celery import Celery, bootsteps

from common import done, hosts, key, password, proxy, repeat

url = ";".join(f"sentinel://:{password}@{host}:6379/0" for host in hosts)
sentinel = {"password": password, "socket_timeout": 0.2, "retry": None}
options = {"master_name": "mymaster", "sentinel_kwargs": sentinel}
if proxy:
    url, options = f"redis://:{password}@127.0.0.1:{proxy}/0", {}
app = Celery("tasks", broker=url, backend=url)
app.conf.broker_transport_options = {**options, "visibility_timeout": 30, "socket_timeout": 1}
app.conf.result_backend_transport_options = options
app.conf.redis_socket_timeout = 1
app.conf.broker_channel_error_retry = True
app.conf.result_backend_always_retry = True
app.conf.task_acks_late = True
app.conf.task_default_queue = key


class Ping(bootsteps.StartStopStep):
    requires = ["celery.worker.consumer.tasks:Tasks"]

    def start(self, consumer):
        pool = consumer.connection.default_channel.async_pool
        consumer.hub.call_repeatedly(1, redis.Redis(connection_pool=pool).ping)


app.steps["consumer"].add(Ping)


@app.task(name="job")
def job(start_ms):
    done(start_ms)


if __name__ == "__main__":
    repeat(job.delay)
