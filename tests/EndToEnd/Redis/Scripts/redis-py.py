"""Uses redis-py with its default options. Arguments: host, port."""
import sys

import redis

client = redis.Redis(sys.argv[1], int(sys.argv[2]))
print("set:", client.set("py:text", "grüße", ex=600), client.set("py:text", "other", nx=True))
print("get:", client.mget("py:text", "py:missing"))
print("expires:", client.ttl("py:text") > 500, client.persist("py:text"), client.ttl("py:text"))
pipeline = client.pipeline(transaction=False).incrby("py:count", 10).incr("py:text").incrbyfloat("py:float", 0.25)
print("pipeline:", pipeline.execute(raise_on_error=False))

seen = []


def double(transaction):
    seen.append(int(transaction.get("py:count")))
    if len(seen) == 1:
        client.incr("py:count")  # uses another connection, so the library must repeat the transaction
    transaction.multi()
    transaction.set("py:count", 2 * seen[-1]).get("py:count")


print("transaction:", client.transaction(double, "py:count"), "after reading", seen)
keys = sorted(set(client.scan_iter("py:*")))
print("scan:", keys)
print("deleted:", client.delete(*keys))
