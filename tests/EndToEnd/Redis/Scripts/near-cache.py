"""Reads keys through the near cache of redis-py until it is killed, and prints each read. Arguments: host, port, keys."""
import sys
import time

import redis
from redis.cache import CacheConfig, DefaultCache


class ObservedCache(DefaultCache):
    missed = False

    def set(self, entry):
        ObservedCache.missed = True
        return super().set(entry)


client = redis.Redis(sys.argv[1], int(sys.argv[2]), protocol=3, cache_config=CacheConfig(cache_class=ObservedCache))
while True:
    for key in sys.argv[3:]:
        began, ObservedCache.missed = time.monotonic_ns(), False
        try:
            print(int(client.get(key) or -1), began, "miss" if ObservedCache.missed else "hit", key, flush=True)
        except redis.ConnectionError as error:  # also for LOADING
            print(error, flush=True)
        time.sleep(0.005)
