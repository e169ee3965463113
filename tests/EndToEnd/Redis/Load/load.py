"""Load for RedisFaultTests with redis-py. Harness/RedisLoadClient.cs describes the arguments and the output."""
import itertools
import os
import sys
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

PAUSE_SECONDS = 0.05
KEY_NANOSECONDS = 2_000_000_000

host, port = sys.argv[1], int(sys.argv[2])
values = itertools.count(int(sys.argv[3]))


class Failed(Exception):
    """An operation failed, and its line is printed."""


def describe(error):
    # redis-py also raises WatchError if the connection is lost, and it removes some first words of errors.
    if isinstance(error, redis.WatchError):
        return describe(error.__context__) if error.__context__ else "nil"
    if isinstance(error, redis.BusyLoadingError):
        return f"-LOADING {error}"
    if isinstance(error, redis.ResponseError):
        return f"-{error}" if str(error).startswith("UNKNOWN") else f"-ERR {error}"
    return "lost"


def run(kind, key, value, expected, operation):
    began = time.monotonic_ns()
    try:
        result = operation()
        reply = "nil" if result is None else "OK" if result in ([1], [True]) or result is True else str(result)
    except redis.RedisError as error:
        reply = describe(error)
    print(kind, key, value, expected, began, time.monotonic_ns(), reply, flush=True)
    time.sleep(PAUSE_SECONDS)
    if reply == "lost" or reply.startswith("-"):
        raise Failed()
    return reply


def current(name):
    return f"{name}-{time.monotonic_ns() // KEY_NANOSECONDS}"


def watch(pipe, key):
    def read():
        pipe.watch(key)
        return pipe.get(key)

    return run("get", key, 0, 0, read)


def execute(pipe, *command):
    pipe.multi()
    return pipe.execute_command(*command).execute()


def work(client):
    key, value = current("counter"), next(values)
    run("incrby", key, value, 0, lambda: client.incrby(key, value))

    key, value = current("lock"), next(values)
    if run("setnx", key, value, 0, lambda: client.set(key, value, nx=True)) == "OK":
        with client.pipeline() as pipe:
            if watch(pipe, key) == str(value):
                run("exec", key, 0, value, lambda: execute(pipe, "DEL", key))

    key, value = current("register"), next(values)
    with client.pipeline() as pipe:
        seen = watch(pipe, key)
        run("exec", key, value, 0 if seen == "nil" else seen, lambda: execute(pipe, "SET", key, value))


while not os.path.exists("stop"):
    client = redis.Redis(host, port, socket_timeout=5, decode_responses=True, retry=Retry(NoBackoff(), 0))
    try:
        client.ping()
        while not os.path.exists("stop"):
            work(client)
    except (Failed, redis.RedisError):
        time.sleep(PAUSE_SECONDS)
    client.connection_pool.disconnect()
