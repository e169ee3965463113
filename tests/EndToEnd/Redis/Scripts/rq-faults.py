"""A producer or a worker of RQ, for ProgramFailoverTests. Arguments: see JobLossTests."""
import os
import sys
import time

from redis import Redis
from rq import Queue, Worker

# A worker forks for each job. On a busy machine, it would otherwise fall behind for good.
MAX_WAITING_JOBS = 20


def append(name, line):
    with open(name, "a") as file:
        file.write(f"{line}\n")


if __name__ == "__main__":
    role, host, port, jobs, per_second = sys.argv[1:]
    queue = Queue(connection=Redis(host, int(port)))
    if role == "work":
        append("started", os.getpid())
        Worker([queue], connection=queue.connection).work(logging_level="WARNING")
    else:
        for number in range(int(jobs)):
            time.sleep(1 / int(per_second))
            while len(queue) >= MAX_WAITING_JOBS:
                time.sleep(1 / int(per_second))
            queue.enqueue("rq-faults.append", "ran", number)
            append("acknowledged", number)
