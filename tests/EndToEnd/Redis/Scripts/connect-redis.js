// Keeps the sessions of an Express application in Redis, and visits that application. Arguments: host, port.
import { once } from 'node:events';
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import { createClient } from 'redis';

const [host, port] = process.argv.slice(2);
const show = (label, value) => console.log(`${label}: ${JSON.stringify(value)}`);
const client = await createClient({ url: `redis://${host}:${port}` }).connect();
const store = new RedisStore({ client });
const server = express()
  .use(session({ store, secret: 'test', resave: false, saveUninitialized: false, cookie: { maxAge: 600_000 } }))
  .get('/add', (request, response) => response.json(request.session.items = (request.session.items ?? 0) + 1))
  .get('/cart', (request, response) => response.json(request.session.items ?? 0))
  .get('/logout', (request, response) => request.session.destroy(error => response.json(error?.message ?? 'bye')))
  .listen(0, '127.0.0.1');
await once(server, 'listening');

const cookies = {};
async function visit(user, path) {
  const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, { headers: { cookie: cookies[user] ?? '' } });
  cookies[user] ??= response.headers.getSetCookie()[0].split(';')[0];
  show(`${user} ${path}`, await response.json());
}

await visit('ann', '/add');
await visit('ann', '/add');
await visit('bob', '/add');
await visit('ann', '/cart');
show('stored', (await store.all()).map(one => one.items).sort());
show('expires', await client.ttl(store.prefix + (await store.ids())[0]) > 500);
await visit('ann', '/logout');
await visit('ann', '/cart');
show('sessions', await store.length());
await store.clear();
await visit('bob', '/cart');
server.close();
await client.close();
