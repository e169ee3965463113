"""A queue of RQ that has run away, for RedisBacklogTests. Arguments: see there."""
import sys
import time
import uuid

from redis import Redis
from rq import Queue
from rq.job import Job

JOBS_PER_PIPELINE = 1000

step, host, port, size = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
redis = Redis(host, port)
queue = Queue("backlog", connection=redis)

if step == "fill":
    # The library makes one job. The others are copies of it, which is much quicker.
    first = queue.enqueue("mail.send", "ann@example.org")
    for count in range(1, size, JOBS_PER_PIPELINE):
        ids = [str(uuid.uuid4()) for _ in range(min(JOBS_PER_PIPELINE, size - count))]
        pipeline = redis.pipeline(transaction=False)
        for job_id in ids:
            pipeline.copy(first.key, Job.key_for(job_id))
        pipeline.rpush(queue.key, *ids)
        pipeline.execute()
else:
    ends = [Job.key_for(redis.lindex(queue.key, index).decode()) for index in (0, -1)]
    began = time.monotonic()
    removed = queue.empty()
    milliseconds = (time.monotonic() - began) * 1000
    print(f"{removed} removed; {queue.count} left; {redis.exists(*ends)} old jobs stored ({milliseconds:.0f} ms)")
