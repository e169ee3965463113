// Limits the requests to an Express application, and visits that application. The store counts by scripts. Arguments: host, port.
import { once } from 'node:events';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import { RedisStore } from 'rate-limit-redis';
import { createClient } from 'redis';

const [host, port] = process.argv.slice(2);
const show = (label, value) => console.log(`${label}: ${JSON.stringify(value)}`);
const client = await createClient({ url: `redis://${host}:${port}` }).connect();
const store = new RedisStore({ sendCommand: (...command) => client.sendCommand(command) });
const server = express()
  .use(rateLimit({ store, windowMs: 600_000, limit: 3, keyGenerator: request => request.path }))
  .use((request, response) => response.end())
  .listen(0, '127.0.0.1');
await once(server, 'listening');
const visit = async path => (await fetch(`http://127.0.0.1:${server.address().port}${path}`)).status;

show('at once', (await Promise.all(Array(5).fill('/ann').map(visit))).sort());
show('other key', await visit('/bob'));
await store.decrement('/ann');
const { totalHits, resetTime } = await store.get('/ann');
show('stored', [totalHits, resetTime - Date.now() > 500_000]);
await store.resetKey('/ann');
show('reset', await visit('/ann'));
server.close();
await client.close();
