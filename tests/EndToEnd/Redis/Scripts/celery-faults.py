"""A producer or a worker of Celery, for JobLossTests and JobLoad. Arguments: see JobLossTests."""
import functools
import itertools
import os
import sys
import time

from celery import Celery
from kombu.transport.redis import QoS

role, host, port, jobs, per_second = sys.argv[1:]
app = Celery("faults", broker=f"redis://{host}:{port}")

# A task that a worker has taken but not acknowledged returns after this time. The default is an hour.
# If a worker exits while it returns such tasks, its lock keeps the others from that, by default for five minutes.
own_node_fails = "OWN_NODE_FAILS" in os.environ
if own_node_fails:
    app.conf.broker_transport_options = {"visibility_timeout": 20, "unacked_mutex_expire": 10}

# A worker looks for such tasks every 100 s. With this variable, it does so every 10 s.
if "RESTORES_OFTEN" in os.environ:
    QoS.restore_visible = functools.partialmethod(QoS.restore_visible, interval=1)


def append(name, line):
    with open(name, "a") as file:
        file.write(f"{line}\n")


@app.task
def record(id):
    append("ran", id)


def produce():
    began = time.time()
    attempts = itertools.count()
    acknowledged = 0
    while acknowledged < int(jobs):
        time.sleep(max(began + acknowledged / int(per_second) - time.time(), 0))
        id = f"{host}/{next(attempts)}"
        try:
            record.delay(id)
        except Exception as error:
            print(repr(error), flush=True)
            time.sleep(0.2)
        else:
            append("acknowledged", id)
            acknowledged += 1


# A worker can exit if its connection breaks. It then starts again, as it would under a service manager.
def work_and_restart():
    options = ["--pool=solo", "--without-mingle", "--without-gossip", "--without-heartbeat"]
    try:
        app.worker_main(["--quiet", "worker", *options])
    finally:
        os.execv(sys.executable, [sys.executable, *sys.argv])


if role == "produce":
    produce()
else:
    append("started", os.getpid())
    if own_node_fails:
        work_and_restart()
    app.worker_main(["--quiet", "worker"])
