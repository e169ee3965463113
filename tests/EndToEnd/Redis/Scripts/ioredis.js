// Uses ioredis with its default options. Arguments: host, port.
import Redis from 'ioredis';

const [host, port] = process.argv.slice(2);
const show = (label, value) => console.log(`${label}: ${JSON.stringify(value)}`);
const client = new Redis(Number(port), host);
const other = client.duplicate();

show('set', await client.set('io:bytes', Buffer.from([0, 255, 13, 10]), 'PX', 600_000));
show('get', (await client.getBuffer('io:bytes')).toString('hex'));
show('expires', await client.pttl('io:bytes') > 500_000);
const replies = await client.pipeline().mset({ 'io:count': 1, 'io:text': 'a' }).incr('io:text').append('io:text', 'b').get('io:missing').exec();
show('pipeline', replies.map(([error, value]) => error?.message ?? value));

await client.watch('io:count');
await other.incr('io:count');
show('conflict', await client.multi().set('io:count', 0).exec());
await client.watch('io:count');
show('transaction', await client.multi().incr('io:count').getdel('io:text').exec());

const keys = new Set((await client.scanStream({ match: 'io:*' }).toArray()).flat());
show('scan', [...keys].sort());
show('deleted', await client.del(...keys));
await Promise.all([client.quit(), other.quit()]);
