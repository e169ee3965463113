// Two servers of Socket.IO with its Redis adapter, for ProgramFailoverTests. Arguments: see JobLossTests.
// The producer broadcasts the jobs. A browser's client of the worker records them.
import { appendFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { createAdapter } from '@socket.io/redis-adapter';
import { createClient } from 'redis';
import { Server } from 'socket.io';
import { io as connect } from 'socket.io-client';

const [role, host, port, jobs, perSecond] = process.argv.slice(2);
const publisher = createClient({ url: `redis://${host}:${port}` });
const subscriber = publisher.duplicate();
await Promise.all([publisher.connect(), subscriber.connect()]);
const http = createServer();
const io = new Server(http, { adapter: createAdapter(publisher, subscriber) });

if (role === 'work') {
  await subscriber.ping(); // follows the adapter's subscriptions
  http.listen(0, '127.0.0.1', () => {
    connect(`http://127.0.0.1:${http.address().port}`)
      .on('connect', () => appendFileSync('started', `${process.pid}\n`))
      .on('job', id => appendFileSync('ran', `${id}\n`));
  });
} else {
  for (let id = 0; id < jobs; id++) {
    await sleep(1000 / perSecond);
    io.emit('job', id);
    appendFileSync('acknowledged', `${id}\n`);
  }
}
