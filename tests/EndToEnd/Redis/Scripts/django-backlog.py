"""A large cache of django-redis, for RedisBacklogTests. Arguments: see there."""
import sys
import time

from django.conf import settings
from django.core.cache import cache

KEYS_PER_CALL = 1000

step, host, port, size = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
settings.configure(
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"redis://{host}:{port}"}},
    DJANGO_REDIS_SCAN_ITERSIZE=KEYS_PER_CALL,  # with the default of 10, the test would measure round trips
)
pages = {f"page:{number}": f"text {number}" for number in range(size)}
keys = list(pages)


def show(call):
    began = time.monotonic()
    result = call()
    print(f"{result} ({(time.monotonic() - began) * 1000:.0f} ms)")


if step == "fill":
    for first in range(0, size, KEYS_PER_CALL):
        cache.set_many({key: pages[key] for key in keys[first : first + KEYS_PER_CALL]}, timeout=3600)
else:
    show(lambda: f"get_many: {len(cache.get_many(keys).items() & pages.items())} found")
    show(lambda: f"delete_pattern: {cache.delete_pattern('page:*')} deleted")
    show(lambda: f"get_many: {len(cache.get_many(keys))} found")
