"""Writes through Sentinel with redis-py until it is killed, and prints the time of each write.

Arguments: token, port, hosts. The options are those of docs/guides/failover.md.
"""

import sys
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

password, port, *hosts = sys.argv[1:]
sentinels = [(host, int(port)) for host in hosts]

options = dict(password=password, socket_connect_timeout=0.5, retry=Retry(NoBackoff(), 0))
sentinel = redis.Sentinel(sentinels, sentinel_kwargs=dict(options, socket_timeout=0.5))
store = sentinel.master_for("mymaster", socket_timeout=1, **options)

while True:
    try:
        store.set("redis-py", "value")
        print(time.time_ns() // 1_000_000, flush=True)
    except redis.RedisError as error:
        print(f"error: {error!r}", flush=True)
    time.sleep(0.05)
