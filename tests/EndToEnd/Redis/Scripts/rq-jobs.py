"""Runs jobs of RQ in several workers, which import this file too. Arguments: host, port."""
import multiprocessing
import os
import sys
import tempfile
import time
from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, SimpleWorker, get_current_job

BACKLOG = int(os.environ["DISTSTORE_BACKLOG"])
JOBS_PER_TRANSACTION = BACKLOG // 10
WORKERS = BACKLOG // 100  # many, because each sends about 15 commands for a job, one after the other


def count(path, number):
    with open(path, "a") as file:
        file.write(f"{number}\n")


def add(left, right):
    return left + right


def flaky():
    attempt = get_current_job().connection.incr("rq:attempts")
    if attempt == 1:
        raise ValueError("out of tea")
    return attempt


def connect():
    return Queue(connection=Redis(sys.argv[1], int(sys.argv[2])))


def work(number):
    queue = connect()
    worker = SimpleWorker([queue], connection=queue.connection)  # the default worker forks for each job
    worker.log.addFilter(lambda record: "out of tea" not in record.getMessage())
    worker.work(with_scheduler=number == 0, logging_level="WARNING")


def result_of(job):
    while job.get_status() != "finished":
        time.sleep(0.05)
    return job.return_value()


def ran(runs):
    with open(runs.name) as file:
        return file.readlines()


def main():
    queue = connect()
    runs = tempfile.NamedTemporaryFile()
    for first in range(0, BACKLOG, JOBS_PER_TRANSACTION):
        numbers = range(first, first + JOBS_PER_TRANSACTION)
        queue.enqueue_many([Queue.prepare_data("rq-jobs.count", [runs.name, number]) for number in numbers])
    print("waiting:", queue.count, flush=True)

    workers = [multiprocessing.Process(target=work, args=[number]) for number in range(WORKERS)]
    for worker in workers:
        worker.start()
    try:
        while len(ran(runs)) < BACKLOG:
            time.sleep(0.1)
        print("result:", result_of(queue.enqueue("rq-jobs.add", 2, 3)))
        began = time.time()
        delayed = queue.enqueue_in(timedelta(seconds=2), "rq-jobs.add", 3, 4)  # RQ rounds down to whole seconds
        print("delayed:", result_of(delayed), time.time() - began >= 1)
        print("attempts:", result_of(queue.enqueue("rq-jobs.flaky", retry=Retry(max=1))))
        print("workers:", SimpleWorker.count(queue=queue) == WORKERS)
    finally:
        for worker in workers:
            worker.terminate()
        for worker in workers:
            worker.join()
    print("ran:", len(ran(runs)), len(set(ran(runs))))
    print("left:", queue.count, queue.started_job_registry.count, queue.failed_job_registry.count)


if __name__ == "__main__":
    main()
