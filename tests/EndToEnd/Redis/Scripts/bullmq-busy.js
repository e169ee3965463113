// Three queues of BullMQ with their workers, for DashboardQueueTests. The workers of two fall behind. Arguments: HOST PORT
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';

const connection = { host: process.argv[2], port: Number(process.argv[3]) };

async function run(name, backlog, workMs, dataOf) {
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
  await queue.addBulk(Array.from({ length: backlog }, (_, number) => ({ name, data: dataOf(number) })));
  new Worker(name, () => sleep(workMs), { connection });
  for (let number = backlog; ; number++) {
    await queue.add(name, dataOf(number));
    await sleep(50);
  }
}

await Promise.all([
  run('invoices', 300, 200, number => ({ order: number })),
  run('mail', 2000, 100, number => ({ to: `customer-${number}@example.org`, subject: 'Ihre Überweisung' })),
  run('search', 0, 5, number => ({ product: number })),
]);
