// A producer or a worker of BullMQ, for JobLossTests and JobLoad. Arguments: see JobLossTests.
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';

const [role, host, port, jobs, perSecond] = process.argv.slice(2);
const connection = { host, port: Number(port) };
const ownNodeFails = 'OWN_NODE_FAILS' in process.env;
const report = error => console.log(`error: ${error.message}`);

async function produce() {
  const queue = new Queue('faults', { connection }).on('error', report);
  const began = Date.now();
  for (let attempt = 0, acknowledged = 0; acknowledged < jobs; attempt++) {
    await sleep(Math.max(began + acknowledged * 1000 / perSecond - Date.now(), 0));
    const id = `${host}/${attempt}`;
    try {
      await queue.add('record', id, ownNodeFails ? { attempts: 3, removeOnComplete: true } : {});
      appendFileSync('acknowledged', `${id}\n`);
      acknowledged++;
    } catch (error) {
      report(error);
      await sleep(200);
    }
  }
  await queue.disconnect();
}

if (role === 'work') {
  const record = async job => appendFileSync('ran', `${job.data}\n`);

  // A job stalls if the reply that has it dies with a node. By default, the second stall fails the job without a run.
  const settings = ownNodeFails ? { concurrency: 5, maxStalledCount: 10 } : {};
  const worker = new Worker('faults', record, { connection, ...settings });
  worker.on('error', report);
  worker.on('failed', (job, error) => console.log(`${job?.data} has failed: ${error.message}`));
  appendFileSync('started', `${process.pid}\n`);
} else {
  await produce();
}
