"""Uses the lock of redis-py, which runs scripts. Arguments: host, port."""
import sys

import redis

client = redis.Redis(sys.argv[1], int(sys.argv[2]))
ann, bob = client.lock("pylock", timeout=600), client.lock("pylock", timeout=600)
print("acquire:", ann.acquire(), bob.acquire(blocking=False), ann.owned(), bob.owned())
print("extend:", ann.extend(600), client.ttl("pylock") > 600)
print("reacquire:", ann.reacquire(), 0 < client.ttl("pylock") <= 600)
ann.release()
print("release:", ann.locked(), bob.acquire(blocking=False))

client.set("pylock", "other", ex=600)
for name, call in ("extend", lambda: bob.extend(600)), ("reacquire", bob.reacquire), ("release", bob.release):
    try:
        call()
    except redis.exceptions.LockNotOwnedError:
        print("not owned:", name, client.get("pylock"))
