// The clients, the check and the chart of faults.sh. A folder holds the operations of one run, as lines of JSON.
// Their times are microseconds since 1970.
import { once } from 'node:events';
import { openSync, readdirSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import Redis from 'ioredis';

const MACHINES = 3;
const CLIENTS_PER_MACHINE = 2;
const CLIENTS = MACHINES * CLIENTS_PER_MACHINE;
const LISTS = 10;
const ELEMENTS_PER_READ = 1000;
const PAUSE_MILLISECONDS = 20;
const RECONNECT_MILLISECONDS = 100;
const WRITE_TIMEOUT_MILLISECONDS = 1000;
const READ_TIMEOUT_MILLISECONDS = 30_000;

// A time in which no client gets an acknowledgement counts as "without a write" from this length on.
const MIN_GAP_MICROSECONDS = 500_000;

const times = (count, create) => Array.from({ length: count }, (_, index) => create(index));
const now = () => Math.round((performance.timeOrigin + performance.now()) * 1000);

// Asks the Sentinels for the primary, beginning with the given one. The client neither reconnects nor resends.
async function connect(list, first, commandTimeout) {
  const addresses = list.split(',');
  const sentinels = times(addresses.length, index => {
    const [host, port] = addresses[(first + index) % addresses.length].split(':');
    return { host, port: Number(port) };
  });
  const client = new Redis({
    sentinels, name: 'mymaster', password: process.env.PASSWORD, sentinelPassword: process.env.PASSWORD,
    failoverDetector: true, updateSentinels: false, lazyConnect: true,
    connectTimeout: 500, sentinelCommandTimeout: 500, disconnectTimeout: 100, commandTimeout,
    retryStrategy: null, sentinelRetryStrategy: null, sentinelReconnectStrategy: () => 1000,
    enableOfflineQueue: false, autoResendUnfulfilledCommands: false,
  }).on('error', error => console.error(error.message));
  await client.connect();
  return client;
}

// WAITAOF is in the same pipeline, so it costs no further round trip.
async function pushToTwoDisks(client, key, value) {
  const [, [local, replicas]] = await Promise.all([
    client.rpush(key, value),
    client.call('WAITAOF', 1, 1, WRITE_TIMEOUT_MILLISECONDS),
  ]);
  if (local < 1 || replicas < 1) {
    throw new Error('the write is not on two disks');
  }
}

// Runs the clients of one machine until SIGTERM. After any error, a client asks the next Sentinel.
async function append(folder, sentinels, machine, system) {
  const file = openSync(`${folder}/clients-${machine}.jsonl`, 'w');
  const record = operation => writeSync(file, `${JSON.stringify({ time: now(), f: 'txn', ...operation })}\n`);
  const push = system === 'waitaof' ? pushToTwoDisks : (client, key, value) => client.rpush(key, value);
  let isRunning = true;
  process.on('SIGTERM', () => {
    isRunning = false;
  });

  async function runClient(number) {
    let written = 0;

    // Any error is an unknown outcome. Jepsen then requires a new process number.
    async function appendUntilError(client, processNumber) {
      while (isRunning && client.status === 'ready') {
        const key = written % LISTS;
        const element = written * CLIENTS + number;
        const operation = { process: processNumber, value: [['append', key, element]] };
        written++;
        record({ ...operation, type: 'invoke' });
        try {
          await push(client, `list:${key}`, element);
        } catch (error) {
          record({ ...operation, type: 'info', error: error.message });
          return;
        }
        record({ ...operation, type: 'ok' });
        await sleep(PAUSE_MILLISECONDS);
      }
    }

    for (let attempt = 0; isRunning; attempt++) {
      const client = await connect(sentinels, machine - 1 + attempt, WRITE_TIMEOUT_MILLISECONDS)
        .catch(error => console.error(error.message));
      if (client) {
        await appendUntilError(client, attempt * CLIENTS + number);
        client.disconnect();
      }
      await sleep(RECONNECT_MILLISECONDS);
    }
  }

  await Promise.all(times(CLIENTS_PER_MACHINE, index => runClient((machine - 1) * CLIENTS_PER_MACHINE + index)));
}

// Runs a program that knows one address, until SIGTERM: a counter, a publisher and a subscriber. A client connects again
// if its connection closes, but repeats no command. Saves the cells of the table's row.
async function observe(rowPath) {
  const counts = { commands: 0, errors: 0, closed: 0 };
  const unreceived = new Set();
  const published = [];
  let longestPause = 0;
  let isRunning = true;
  process.on('SIGTERM', () => {
    isRunning = false;
  });

  async function open() {
    const client = new Redis({
      host: '127.0.0.1', password: process.env.PASSWORD, commandTimeout: READ_TIMEOUT_MILLISECONDS,
      retryStrategy: () => RECONNECT_MILLISECONDS, maxRetriesPerRequest: 0, autoResendUnfulfilledCommands: false,
    }).on('error', error => console.error(error.message));
    client.on('ready', () => client.once('close', () => counts.closed++));
    // Not once(), which would throw at the first error. A new HAProxy still sends connections to the replicas.
    await new Promise(resolve => client.once('ready', resolve));
    return client;
  }

  async function repeat(send) {
    const client = await open();
    for (let number = 0, repliedAt = now(); isRunning; number++) {
      try {
        counts.commands++;
        await send(client, number);
        longestPause = Math.max(longestPause, now() - repliedAt);
        repliedAt = now();
      } catch (error) {
        counts.errors++;
      }
      await sleep(PAUSE_MILLISECONDS);
      while (isRunning && client.status !== 'ready') {
        await sleep(PAUSE_MILLISECONDS);
      }
    }
  }

  const subscriber = await open();
  subscriber.on('message', (_, number) => unreceived.delete(Number(number)));
  await subscriber.subscribe('numbers');
  await Promise.all([
    repeat(client => client.incr('counter')),
    repeat(async (client, number) => {
      unreceived.add(number);
      await client.publish('numbers', number);
      published.push(number);
    }),
  ]);
  await subscriber.ping(); // follows the last message
  const missed = published.filter(number => unreceived.has(number)).length;
  const cells = [...Object.values(counts), missed].map(count => count.toLocaleString('en-US'));
  writeFileSync(rowPath, [...cells, (longestPause / 1e6).toFixed(1)].join(' | '));
}

// Like observe, for a program that posts a form and reads the key back. It sends no Idempotency-Key.
async function observeHttp(rowPath) {
  const counts = { commands: 0, errors: 0 };
  const sockets = new Set();
  const agent = new Agent({ keepAlive: true });
  const headers = { authorization: `Bearer ${process.env.PASSWORD}`, 'content-type': 'application/x-www-form-urlencoded' };
  let longestPause = 0;
  let isRunning = true;
  process.on('SIGTERM', () => {
    isRunning = false;
  });

  async function succeeds(method, path, body) {
    const sent = request({ host: '127.0.0.1', port: 8080, agent, headers, method, path }).end(body);
    const [response] = await once(sent, 'response');
    sockets.add(response.socket);
    await once(response.resume(), 'end');
    return response.statusCode === 200;
  }

  let repliedAt = now();
  while (isRunning) {
    for (const call of [['POST', '/', `key=form&value=${counts.commands}`], ['GET', '/get/form']]) {
      counts.commands++;
      if (await succeeds(...call).catch(error => console.error(error.message))) {
        longestPause = Math.max(longestPause, now() - repliedAt);
        repliedAt = now();
      } else {
        counts.errors++;
      }
    }
    await sleep(PAUSE_MILLISECONDS);
  }
  const cells = [...Object.values(counts), sockets.size - 1].map(count => count.toLocaleString('en-US'));
  writeFileSync(rowPath, [...cells, '', (longestPause / 1e6).toFixed(1)].join(' | '));
}

function loadOperations(folder) {
  return readdirSync(folder)
    .flatMap(name => readFileSync(`${folder}/${name}`, 'utf8').split('\n'))
    .filter(line => line !== '')
    .map(line => JSON.parse(line))
    .sort((left, right) => left.time - right.time);
}

async function readList(client, key) {
  const length = await client.llen(`list:${key}`);
  const elements = [];
  for (let start = 0; start < length; start += ELEMENTS_PER_READ) {
    elements.push(...await client.lrange(`list:${key}`, start, start + ELEMENTS_PER_READ - 1));
  }
  return elements.map(Number);
}

// Returns the operations that read all lists.
async function readLists(sentinels, processNumber) {
  const client = await connect(sentinels, 0, READ_TIMEOUT_MILLISECONDS);
  const operations = [];
  for (let key = 0; key < LISTS; key++) {
    operations.push({ time: now(), process: processNumber, f: 'txn', type: 'invoke', value: [['r', key, null]] });
    const value = [['r', key, await readList(client, key)]];
    operations.push({ time: now(), process: processNumber, f: 'txn', type: 'ok', value });
  }
  return operations;
}

function toEdn(value) {
  if (Array.isArray(value)) {
    return `[${value.map(toEdn).join(' ')}]`;
  }
  return typeof value === 'string' ? `:${value}` : String(value ?? 'nil');
}

// Jepsen counts nanoseconds from the start.
function saveHistory(path, operations) {
  const lines = operations.map(({ time, type, process, f, value, error }, index) => {
    const fields = Object.entries({ index, time: (time - operations[0].time) * 1000, type, process, f, value })
      .map(([name, field]) => `:${name} ${toEdn(field)}`);
    if (error) {
      fields.push(`:error ${JSON.stringify(error)}`);
    }
    return `{${fields.join(', ')}}\n`;
  });
  writeFileSync(path, lines.join(''));
}

// Sums the gaps from the first acknowledgement to the end.
function microsecondsWithout(acknowledged, end) {
  const moments = [...acknowledged.map(operation => operation.time), end];
  return moments.slice(1)
    .map((moment, index) => moment - moments[index])
    .filter(gap => gap >= MIN_GAP_MICROSECONDS)
    .reduce((sum, gap) => sum + gap, 0);
}

function medianMicroseconds(appends) {
  const invoked = new Map();
  const durations = [];
  for (const { type, process, time } of appends) {
    if (type === 'invoke') {
      invoked.set(process, time);
    } else if (type === 'ok') {
      durations.push(time - invoked.get(process));
    }
  }
  return durations.sort((left, right) => left - right)[durations.length >> 1];
}

// Reads the lists, saves the history, and prints the cells of the table's row.
async function check(folder, sentinels, historyPath) {
  const operations = loadOperations(folder);
  const appends = operations.filter(operation => operation.f === 'txn');
  const acknowledged = appends.filter(operation => operation.type === 'ok');
  if (acknowledged.length === 0) {
    throw new Error('No write was acknowledged. See the logs of the clients.');
  }

  const lastProcess = appends.reduce((highest, operation) => Math.max(highest, operation.process), 0);
  const reads = await readLists(sentinels, lastProcess + 1);
  saveHistory(historyPath, [...operations, ...reads]);

  const stored = reads.flatMap(({ value: [[, key, elements]] }) => (elements ?? []).map(element => `${key} ${element}`));
  const unique = new Set(stored);
  const lost = acknowledged.filter(({ value: [[, key, element]] }) => !unique.has(`${key} ${element}`));
  const end = operations.at(-1).time;
  console.log([
    acknowledged.length.toLocaleString('en-US'),
    lost.length.toLocaleString('en-US'),
    (stored.length - unique.size).toLocaleString('en-US'),
    (microsecondsWithout(acknowledged, end) / 1e6).toFixed(1),
    Math.round((end - acknowledged[0].time) / 1e6),
    (medianMicroseconds(appends) / 1000).toFixed(1),
  ].join(' | '));
}

// Draws three columns of the table as bars.
function draw(tablePath, faults, seed, chartPath) {
  const rows = readFileSync(tablePath, 'utf8').trim().split('\n').slice(2)
    .map(line => line.replaceAll('`', '').split('|').slice(1).map(cell => cell.trim()))
    .map(([name, acknowledged, lost, , without, , median]) => ({ name, acknowledged, lost, without, median }));
  const numberOf = cell => Number(cell.replaceAll(',', ''));
  const rounded = cell => numberOf(cell).toLocaleString('en', { maximumSignificantDigits: 2 });
  const text = (x, y, content, style = '') => `<text x="${x}" y="${y}"${style}>${content}</text>`;
  const topOf = index => 78 + 32 * index;
  const panel = (x, title, column, labelOf = row => rounded(row[column])) => {
    const scale = 110 / Math.max(1, ...rows.map(row => numberOf(row[column])));
    return [text(x, 66, title, ' font-weight="bold"'), ...rows.flatMap((row, index) => {
      const width = Math.max(1, Math.round(numberOf(row[column]) * scale));
      const color = index === 0 ? '#0969da' : '#8c959f';
      return [
        `<rect x="${x}" y="${topOf(index)}" width="${width}" height="22" fill="${color}"/>`,
        text(x + width + 6, topOf(index) + 16, labelOf(row)),
      ];
    })];
  };
  writeFileSync(chartPath, [
    '<svg xmlns="http://www.w3.org/2000/svg" width="860" height="210" viewBox="0 0 860 210"'
      + ' font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1f2328">',
    '<rect width="860" height="210" fill="white"/>',
    text(16, 30, `The same ${faults} kills, pauses and partitions on three machines`, ' font-size="17" font-weight="bold"'),
    ...rows.map((row, index) => text(16, topOf(index) + 16, row.name)),
    ...panel(185, 'Acknowledged writes lost', 'lost', row => `${rounded(row.lost)} of ${rounded(row.acknowledged)}`),
    ...panel(445, 'Seconds without a write', 'without'),
    ...panel(665, 'Median write, ms', 'median'),
    text(16, 196, `Shorter is better. Valkey has two replicas, three Sentinels and appendfsync always. bench/faults.sh ${faults} ${seed}`,
      ' font-size="12" fill="#59636e"'),
    '</svg>\n',
  ].join('\n'));
}

const [command, ...rest] = process.argv.slice(2);
await { append, observe, observeHttp, check, draw }[command](...rest);
process.exit(0);
