// Runs jobs of BullMQ. The results arrive through its stream of events. Arguments: host, port.
import { once } from 'node:events';
import { Queue, QueueEvents, Worker } from 'bullmq';

const BACKLOG = Number(process.env.DISTSTORE_BACKLOG);
const JOBS_PER_CALL = BACKLOG / 10;

const connection = { host: process.argv[2], port: Number(process.argv[3]) };
const show = (label, ...values) => console.log(`${label}: ${values.join(' ')}`);
const ran = [];
const handlers = {
  count: job => { ran.push(job.data.number); },
  add: job => job.data.left + job.data.right,
  flaky: job => {
    if (job.attemptsMade === 0) {
      throw new Error('out of tea');
    }
    return job.attemptsMade + 1;
  },
};

const queue = new Queue('mail', { connection });
for (let first = 0; first < BACKLOG; first += JOBS_PER_CALL) {
  await queue.addBulk(Array.from({ length: JOBS_PER_CALL }, (_, i) => ({ name: 'count', data: { number: first + i } })));
}
show('waiting', await queue.getWaitingCount());

const worker = new Worker('mail', async job => handlers[job.name](job), { connection, concurrency: 100 });
worker.on('error', error => show('error', error.message));
while (ran.length < BACKLOG) {
  await once(worker, 'completed');
}

const events = new QueueEvents('mail', { connection });
await events.waitUntilReady();
const resultOf = async (...job) => (await queue.add(...job)).waitUntilFinished(events);
show('result', await resultOf('add', { left: 2, right: 3 }));
const began = Date.now();
show('delayed', await resultOf('add', { left: 3, right: 4 }, { delay: 1000 }), Date.now() - began >= 1000);
show('attempts', await resultOf('flaky', {}, { attempts: 2, backoff: 100 }));
show('workers', await queue.getWorkersCount());

await worker.close();
show('ran', ran.length, new Set(ran).size);
show('left', ...Object.values(await queue.getJobCounts('waiting', 'active', 'delayed', 'failed')));
await queue.obliterate();
await Promise.all([events.close(), queue.close()]);
