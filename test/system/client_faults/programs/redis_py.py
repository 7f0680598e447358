"""redis-py, with the settings of the manual."""
from redis.sentinel import Sentinel

from common import done, hosts, key, password, repeat

options = {"password": password, "socket_timeout": 2, "retry": None}
sentinel = Sentinel([(host, 6379) for host in hosts], sentinel_kwargs=options, **options)
client = sentinel.master_for("mymaster")
repeat(lambda now: client.set(key, now) and done(now))
