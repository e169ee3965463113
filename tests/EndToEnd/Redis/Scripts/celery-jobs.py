"""Runs tasks of Celery, with Redis as the broker and as the store of results. Arguments: host, port."""
import multiprocessing
import os
import sys
import tempfile
import time
import warnings

import redis
from celery import Celery, chord

BACKLOG = int(os.environ["DISTSTORE_BACKLOG"])
PROCESSES = min(BACKLOG // 100, 12)

warnings.filterwarnings("ignore", ".*superuser")
url = f"redis://{sys.argv[1]}:{sys.argv[2]}"
app = Celery("jobs", broker=url, backend=url)
runs = tempfile.NamedTemporaryFile("a", buffering=1)


@app.task(ignore_result=True)
def count(number):
    runs.write(f"{number}\n")


@app.task
def add(numbers):
    return sum(numbers)


@app.task(bind=True)
def flaky(task):
    if task.request.retries == 0:
        raise task.retry(countdown=0.1)
    return task.request.retries + 1


def produce(first):
    for number in range(first, BACKLOG, PROCESSES):
        count.delay(number)


def work(number):
    options = ["--pool=solo", "--loglevel=error", "--without-mingle", "--without-gossip"]
    app.worker_main(["--quiet", "worker", f"--hostname=worker-{number}", *options])


def start(target):
    processes = [multiprocessing.Process(target=target, args=[number], daemon=True) for number in range(PROCESSES)]
    for process in processes:
        process.start()
    return processes


def ran():
    with open(runs.name) as file:
        return file.readlines()


for producer in start(produce):
    producer.join()
store = redis.from_url(url)
print("waiting:", store.llen("celery"), flush=True)

workers = start(work)
while len(ran()) < BACKLOG:
    time.sleep(0.1)
print("result:", add.delay([2, 3]).get(), chord([add.s([1, 2]), add.s([3, 4])])(add.s()).get())
began = time.time()
print("delayed:", add.apply_async([[3, 4]], countdown=1).get(), time.time() - began >= 1)
print("attempts:", flaky.delay().get())
print("workers:", len(app.control.ping(timeout=60, limit=PROCESSES)) == PROCESSES)

while store.exists("unacked"):
    time.sleep(0.1)
for worker in workers:
    worker.kill()  # after SIGTERM they would print, and take seconds
print("ran:", len(ran()), len(set(ran())))
print("left:", store.llen("celery"), store.zcard("unacked_index"))
