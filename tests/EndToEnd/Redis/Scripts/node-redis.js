// Uses node-redis with its default options. Arguments: host, port.
import { createClient } from 'redis';

const [host, port] = process.argv.slice(2);
const show = (label, value) => console.log(`${label}: ${JSON.stringify(value)}`);
const client = await createClient({ url: `redis://${host}:${port}` }).connect();
const other = await client.duplicate().connect();

show('set', await client.set('node:text', 'grüße', { expiration: { type: 'EX', value: 600 } }));
show('set if absent', await client.set('node:text', 'other', { condition: 'NX' }));
show('get', await client.mGet(['node:text', 'node:missing']));
show('expires', await client.ttl('node:text') > 500);
show('float', await client.incrByFloat('node:float', 1.5));
show('pipeline', await Promise.all([1, 2, 3, 4].map(step => client.incrBy('node:count', step))));
show('error', await client.incr('node:text').catch(error => error.message));

await client.watch('node:count');
await other.incr('node:count');
show('conflict', await client.multi().set('node:count', '0').exec().catch(error => error.constructor.name));
await client.watch('node:count');
show('transaction', await client.multi().incr('node:count').get('node:count').exec());

const keys = new Set();
for await (const page of client.scanIterator({ MATCH: 'node:*' })) page.forEach(key => keys.add(key));
show('scan', [...keys].sort());
show('deleted', await client.unlink([...keys]));
await Promise.all([client.close(), other.close()]);
