// Reads keys through the near cache of node-redis until it is killed, and prints each read. Arguments: host, port, keys.
import { setTimeout } from 'node:timers/promises';
import { createClient } from 'redis';

const [host, port, ...keys] = process.argv.slice(2);
const show = error => console.log(error.message);
const client = await createClient({ url: `redis://${host}:${port}`, RESP: 3, clientSideCache: {} }).on('error', show).connect();
const hits = () => client.clientSideCache.stats().hitCount;
for (;;) {
  for (const key of keys) {
    const [began, before] = [process.hrtime.bigint(), hits()];
    await client.get(key).then(value => console.log(`${value ?? -1} ${began} ${hits() > before ? 'hit' : 'miss'} ${key}`), show);
    await setTimeout(5);
  }
}
