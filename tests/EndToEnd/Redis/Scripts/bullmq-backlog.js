// A backlog of BullMQ, for RedisBacklogTests. Arguments: completed or waiting, and then those described there.
import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';
import Redis from 'ioredis';

const JOBS_PER_PIPELINE = 1000;
const WORKERS = 4;
const NEW_JOBS = 200;

const [state, step, host, port, size] = process.argv.slice(2);
const connection = { host, port: Number(port) };
const queue = new Queue(`backlog-${state}`, { connection });
const redis = new Redis(connection);

// The library makes one job. The others are copies of it, which is much quicker.
async function fill() {
  const first = await queue.add('mail', { to: 'ann@example.org' });
  if (state === 'completed') {
    const worker = new Worker(queue.name, async () => 'sent', { connection });
    await once(worker, 'completed');
    await worker.close();
  }

  for (let next = 1; next < size; next += JOBS_PER_PIPELINE) {
    const ids = Array.from({ length: Math.min(JOBS_PER_PIPELINE, size - next) }, (_, i) => next + i + 1);
    const pipeline = redis.pipeline();
    ids.forEach(id => pipeline.copy(queue.toKey(first.id), queue.toKey(id)));
    if (state === 'completed') {
      pipeline.zadd(queue.toKey('completed'), ids.flatMap(id => [first.timestamp - size + id, id]));
    } else {
      pipeline.lpush(queue.toKey('wait'), ids);
    }
    for (const [error] of await pipeline.exec()) {
      if (error) {
        throw error;
      }
    }
  }
  await redis.set(queue.toKey('id'), size);
}

// The first job that completes removes the backlog.
async function complete() {
  await queue.addBulk(Array.from({ length: NEW_JOBS }, () => ({ name: 'mail', data: {} })));
  const options = { connection, removeOnComplete: { count: 100 } };
  const workers = Array.from({ length: WORKERS }, () => new Worker(queue.name, async () => 'sent', options));
  const finished = new Set();
  await new Promise(resolve => {
    const onFinished = job => {
      finished.add(job.id);
      if (finished.size === NEW_JOBS) {
        resolve();
      }
    };
    for (const worker of workers) {
      worker.on('completed', onFinished);
      worker.on('failed', onFinished);
      worker.on('failed', (job, error) => console.log(`job ${job.id} has failed: ${error.message}`));
      worker.on('error', error => console.log(`a worker reports: ${error.message}`));
    }
  });
  await Promise.all(workers.map(worker => worker.close()));
}

async function work() {
  const before = await queue.getJobCountByTypes(state);
  const began = Date.now();
  await (state === 'completed' ? complete() : queue.drain());
  const time = Date.now() - began;
  const after = await queue.getJobCountByTypes(state);
  const failed = await queue.getFailedCount();
  const stored = await redis.exists(queue.toKey(1), queue.toKey(size));
  console.log(`${before} ${state}, then ${after}; ${failed} failed; ${stored} old jobs stored (${time} ms)`);
  await queue.obliterate();
}

await (step === 'fill' ? fill() : work());
await Promise.all([queue.close(), redis.quit()]);
