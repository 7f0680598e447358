"""Increments counters with redis-py's cluster client until its input ends, and prints how often."""
import select
import sys

from redis.cluster import RedisCluster

client = RedisCluster(host="127.0.0.1", port=int(sys.argv[1]))
count = 0
while not select.select([sys.stdin], [], [], 0.002)[0]:
    assert client.incr(f"redis-py:{count % 20}") == count // 20 + 1
    count += 1
print(count)
