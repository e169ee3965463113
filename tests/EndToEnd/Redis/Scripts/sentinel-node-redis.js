// Writes through Sentinel with node-redis until it is killed, and prints the time of each write.
// Arguments: access token, port, hosts. The options are those of docs/guides/failover.md.
import { setTimeout } from 'node:timers/promises';
import { createSentinel } from 'redis';

const [password, port, ...hosts] = process.argv.slice(2);
const sentinels = hosts.map((host) => ({ host, port: Number(port) }));

const redis = createSentinel({
  sentinelRootNodes: sentinels, name: 'mymaster',
  nodeClientOptions: { password, socket: { connectTimeout: 500 } },
  sentinelClientOptions: { password, pingInterval: 250, socket: { connectTimeout: 500, socketTimeout: 750 } },
});

const report = (error) => console.log(`error: ${error.message ?? error}`);
redis.on('error', report);
await redis.connect();
for (;;) {
  await redis.set('node-redis', 'value').then(() => console.log(Date.now()), report);
  await setTimeout(50);
}
