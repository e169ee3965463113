// Writes through Sentinel with ioredis until it is killed, and prints the time of each write.
// Arguments: access token, port, hosts. The options are those of docs/guides/failover.md.
import { setTimeout } from 'node:timers/promises';
import Redis from 'ioredis';

const [password, port, ...hosts] = process.argv.slice(2);
const sentinels = hosts.map((host) => ({ host, port: Number(port) }));

const redis = new Redis({
  sentinels, name: 'mymaster', password, sentinelPassword: password, failoverDetector: true,
  connectTimeout: 500, sentinelCommandTimeout: 500, disconnectTimeout: 100,
  retryStrategy: () => 200, sentinelReconnectStrategy: () => 1000,
});

const report = (error) => console.log(`error: ${error.message}`);
redis.on('error', report);
for (;;) {
  await redis.set('ioredis', 'value').then(() => console.log(Date.now()), report);
  await setTimeout(50);
}
