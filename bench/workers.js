// The producers and workers of redis.sh. A server is ADDRESS:PORT. Any error stops the program.
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import Redis from 'ioredis';

const AT_ONCE = 50;
const JOBS_PER_PUSH = 1000;
const PAYLOAD = 'x'.repeat(100);

// A worker has this long to begin waiting, before the next push.
const SETTLE_MILLISECONDS = 5;

const times = (count, create) => Array.from({ length: count }, (_, index) => create(index));
const median = values => values.sort((left, right) => left - right)[values.length >> 1];

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function connect(server) {
  const client = new Redis(`redis://${server}`).on('error', fail);
  await client.ping();
  return client;
}

async function microsecondsOf(work) {
  const began = performance.now();
  await work();
  return Math.round((performance.now() - began) * 1000);
}

// Prints the jobs per second that BullMQ adds and completes. Each completed job is replaced by a new one.
// With the default backlog the queue often runs empty, and the worker then fetches one job at a time.
async function jobs(server, seconds, backlog = 2 * AT_ONCE) {
  const { Queue, Worker } = await import('bullmq');
  const connection = { url: `redis://${server}` };
  const queue = new Queue(`bench-${process.pid}`, { connection }).on('error', fail);
  const worker = new Worker(queue.name, async () => {}, { connection, concurrency: AT_ONCE }).on('error', fail);
  const add = () => queue.add('job', PAYLOAD, { removeOnComplete: true });
  let completed = 0;
  worker.on('completed', () => {
    completed++;
    add();
  });
  await Promise.all(times(Number(backlog), add));
  while (completed < AT_ONCE) {
    await once(worker, 'completed');
  }

  completed = 0;
  const elapsed = await microsecondsOf(() => sleep(seconds * 1000));
  console.log(Math.round(completed * 1e6 / elapsed));
}

// Fills a list up to a length, and takes so many jobs from it. Prints the pops per second.
async function drain(server, length, pops) {
  const clients = await Promise.all(times(AT_ONCE, () => connect(server)));
  const key = `backlog:${length}`;
  let missing = length - await clients[0].llen(key);
  while (missing > 0) {
    const count = Math.min(missing, JOBS_PER_PUSH);
    missing = length - await clients[0].lpush(key, times(count, () => PAYLOAD));
  }

  let left = Number(pops);
  const elapsed = await microsecondsOf(() => Promise.all(clients.map(async client => {
    while (left-- > 0) {
      await client.brpop(key, 0);
    }
  })));
  console.log(Math.round(pops * 1e6 / elapsed));
}

// Prints two medians in microseconds: of a SET, and from an LPUSH to the reply of a BRPOP that was waiting.
async function wake(pusherServer, waiterServer, seconds) {
  const pusher = await connect(pusherServer);
  const waiter = await connect(waiterServer);
  const sets = [];
  const wakeups = [];
  const end = performance.now() + seconds * 1000;
  while (performance.now() < end) {
    const popped = waiter.brpop('wake', 0);
    await sleep(SETTLE_MILLISECONDS);
    sets.push(await microsecondsOf(() => pusher.set('lone', PAYLOAD)));
    await sleep(SETTLE_MILLISECONDS);
    wakeups.push(await microsecondsOf(() => {
      pusher.lpush('wake', PAYLOAD);
      return popped;
    }));
  }
  console.log(median(sets), median(wakeups));
}

// Blocks so many workers on the same ten keys, at all servers, until the program is killed.
async function block(list, count) {
  const servers = list.split(',');
  const keys = times(10, number => `empty:${number}`);
  const replies = [];
  for (let number = 0; number < count; number++) {
    const client = await connect(servers[number % servers.length]);
    replies.push(client.on('close', () => fail('a connection was closed')).brpop(keys, 0));
  }
  console.log(`${count} workers are blocked`);
  fail(await Promise.race(replies));
}

const [command, ...rest] = process.argv.slice(2);
await { jobs, drain, wake, block }[command](...rest);
process.exit(0);
