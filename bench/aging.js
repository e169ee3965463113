// The load, the checks, the samples and the report of aging.sh. A folder holds one run: run.json and faults.tsv from the
// script, and samples.tsv and counts.json from this program.
import { execFile, execFileSync } from 'node:child_process';
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import Redis from 'ioredis';

// Rounds a second, of each kind of client.
const RATES = { jobs: 3, sessions: 5, locks: 3, sharedLocks: 1, writes: 3, messages: 5, connections: 3, scans: 0.1 };

const SAMPLE_SECONDS = 10;
const SESSION_BYTES = 16_384; // enough for a flush of RocksDB every few minutes
const SESSION_SECONDS = 30;
const LOCK_SECONDS = 60; // longer than any command waits for a failover
const SHARED_LOCKS = 2;
const CONTENDERS = 3;
const HOLD_MILLISECONDS = 300;
const JOB_DELAY_MILLISECONDS = 10_000;
const MAX_JOB_EVENTS = 1000;
const KEPT_PERIODS = 2; // so a numbered key has passed two faults when it is checked
const KEYS_PER_SCAN_CALL = 1000;
const MAX_SCAN_CALLS = 10_000;
const RECONNECT_MILLISECONDS = 100;
const COMMAND_TIMEOUT_MILLISECONDS = 45_000;
const MAX_DRAIN_SECONDS = 120; // BullMQ needs up to a minute to find a stalled job
const RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

const NODES = ['node-1', 'node-2', 'node-3'];
const SERVERS = [...NODES, 'gateway'];

const times = (count, create) => Array.from({ length: count }, (_, index) => create(index));
const seconds = () => performance.now() / 1000;
const quantile = (values, share) => values.toSorted((left, right) => left - right)[Math.floor(values.length * share)];
const readJson = path => JSON.parse(readFileSync(path, 'utf8'));

// --- The load.
const counts = {
  acknowledged: { writes: 0, jobs: 0, sessions: 0, locks: 0, messages: 0, 'short connections': 0, scans: 0 },
  violations: {
    'lost writes': 0, 'doubled writes': 0, 'deleted keys that came back': 0, 'keys that a scan missed': 0,
    'lost jobs': 0, 'lost sessions': 0, 'lost locks': 0, 'locks with two holders': 0,
    'missed messages': 0, 'repeated or reordered messages': 0,
  },
  disturbances: { errors: 0, 'closed connections': 0, 'jobs that ran twice': 0 },
  isFinished: false,
};
const latencies = []; // milliseconds, of the writes since the last sample
let scanCalls = NaN; // of the last scan
let isRunning = true;

function violate(name, detail, count = 1) {
  if (count > 0) {
    counts.violations[name] += count;
    console.error(`${new Date().toISOString()} ${name}: ${detail}`);
  }
}

function countError(error) {
  counts.disturbances.errors++;
  console.error(`${new Date().toISOString()} ${error.message}`);
}

function retryStrategy(attempt) {
  if (attempt === 1) {
    counts.disturbances['closed connections']++;
  }
  return RECONNECT_MILLISECONDS;
}

// The client connects again if its connection closes, but repeats no command.
function connect(port, options = {}) {
  return new Redis({
    host: '127.0.0.1', port, commandTimeout: COMMAND_TIMEOUT_MILLISECONDS, retryStrategy,
    maxRetriesPerRequest: 0, autoResendUnfulfilledCommands: false, ...options,
  }).on('error', countError);
}

async function timed(write) {
  const began = performance.now();
  const reply = await write();
  latencies.push(performance.now() - began);
  return reply;
}

// Runs one round at a time, until SIGTERM. It does not catch up after a pause, because that would raise the rate.
async function repeat(rate, round) {
  await sleep(Math.random() * 1000); // otherwise all clients would send at the same moments
  for (let number = 0; isRunning; number++) {
    const pause = sleep(1000 / rate);
    await round(number).catch(countError);
    await pause;
  }
}

async function drain(isDone) {
  const deadline = seconds() + MAX_DRAIN_SECONDS;
  while (!await isDone() && seconds() < deadline) {
    await sleep(RECONNECT_MILLISECONDS);
  }
}

// Every second job is delayed, so that each fault meets stored jobs.
async function runJobs(port) {
  const connection = { host: '127.0.0.1', port, retryStrategy };
  const queue = new Queue('aging', { connection, streams: { events: { maxLen: MAX_JOB_EVENTS } } }).on('error', countError);
  const waiting = new Set();
  const unacknowledged = new Set();
  new Worker(queue.name, async ({ data: number }) => {
    if (!waiting.delete(number)) {
      counts.disturbances['jobs that ran twice']++;
    }
  }, { connection }).on('error', countError);

  await repeat(RATES.jobs, async round => {
    const number = round + 1; // BullMQ does not store the data 0
    waiting.add(number);
    unacknowledged.add(number);
    await queue.add('job', number, { removeOnComplete: true, delay: number % 2 * JOB_DELAY_MILLISECONDS });
    unacknowledged.delete(number);
    counts.acknowledged.jobs++;
  });

  const countStored = () => queue.getJobCountByTypes('waiting', 'delayed', 'active', 'failed');
  await drain(async () => await countStored() === 0);
  const neverRun = [...waiting].filter(number => !unacknowledged.has(number));
  const stored = await countStored();
  violate('lost jobs', `${stored} are not completed, and these never ran: ${neverRun}`, Math.max(stored, neverRun.length));
}

// Each round reads the session of the round before. Only their expiry removes sessions.
async function runSessions(port) {
  const client = connect(port);
  let last;
  await repeat(RATES.sessions, async () => {
    if (last) {
      const stored = await client.getBuffer(last.key);
      if (seconds() < last.expiresAt && !stored?.equals(last.value)) {
        violate('lost sessions', last.key);
      }
    }
    const session = { key: `session:${randomUUID()}`, value: randomBytes(SESSION_BYTES), expiresAt: seconds() + SESSION_SECONDS };
    await timed(() => client.set(session.key, session.value, 'EX', SESSION_SECONDS));
    last = session;
    counts.acknowledged.sessions++;
  });
}

async function runLocks(port) {
  const held = new Set();

  // Returns false if the lock is taken.
  async function hold(client, key, milliseconds) {
    const token = randomUUID();
    if (await timed(() => client.set(key, token, 'EX', LOCK_SECONDS, 'NX')) === null) {
      return false;
    }
    counts.acknowledged.locks++;
    if (held.has(key)) {
      violate('locks with two holders', key);
    }
    held.add(key);
    await sleep(milliseconds);
    held.delete(key);
    if (await timed(() => client.eval(RELEASE, 1, key, token)) !== 1) {
      violate('lost locks', key);
    }
    return true;
  }

  const [lone, ...contenders] = times(1 + CONTENDERS, () => connect(port));
  await Promise.all([
    repeat(RATES.locks, async () => {
      const key = `lock:${randomUUID()}`;
      if (!await hold(lone, key, 0)) {
        violate('doubled writes', `the new ${key} was taken`);
      }
    }),
    ...contenders.map(client => repeat(RATES.sharedLocks, async () => {
      await sleep(randomInt(HOLD_MILLISECONDS));
      await hold(client, `lock:shared-${randomInt(SHARED_LOCKS)}`, HOLD_MILLISECONDS);
    })),
  ]);
}

// An INCR without a reply may or may not have taken effect.
async function runCounter(port) {
  const client = connect(port);
  let last = 0;
  let sent = 0; // since the last reply
  async function increment() {
    sent++;
    const value = await timed(() => client.incr('counter'));
    violate('lost writes', `the counter went from ${last} to ${value}`, last + 1 - value);
    violate('doubled writes', `the counter went from ${last} to ${value}`, value - last - sent);
    last = value;
    sent = 0;
    counts.acknowledged.writes++;
  }

  await repeat(RATES.writes, increment);
  await increment();
}

// Writes numbered keys, and later checks and deletes each of them. Scans must find exactly the keys in between.
async function runNumberedKeys(port, keptSeconds) {
  const [client, scanner] = times(2, () => connect(port));
  const stored = new Map(); // the time of each key's write, oldest first
  const uncertain = new Set(); // keys with a write that has no reply
  const numberOf = key => Number(key.split(':')[1]);
  const oldest = () => stored.keys().next().value;

  async function takeOldest() {
    const key = oldest();
    stored.delete(key);
    uncertain.add(key);
    if (await timed(() => client.getdel(key)) !== key) {
      violate('lost writes', key);
    }
    uncertain.delete(key);
  }

  async function write(number) {
    const key = `number:${number}`;
    uncertain.add(key);
    if (await timed(() => client.set(key, key, 'NX')) === null) {
      violate('doubled writes', `the new ${key} existed`);
    }
    stored.set(key, seconds());
    uncertain.delete(key);
    counts.acknowledged.writes++;
    if (seconds() - stored.get(oldest()) > keptSeconds) {
      await takeOldest();
    }
  }

  async function scan() {
    const before = [...stored.keys()];
    const excused = new Set(uncertain);
    const found = new Set();
    let cursor = '0';
    let calls = 0;
    do {
      const [next, keys] = await scanner.scan(cursor, 'MATCH', 'number:*', 'COUNT', KEYS_PER_SCAN_CALL);
      keys.forEach(key => found.add(key));
      cursor = next;
      calls++;
    } while (cursor !== '0' && calls < MAX_SCAN_CALLS);

    const missed = before.filter(key => stored.has(key) && !found.has(key));
    const firstStored = before.length > 0 ? numberOf(before[0]) : 0;
    const returned = [...found].filter(key => numberOf(key) < firstStored && !excused.has(key));
    violate('keys that a scan missed', missed, missed.length);
    violate('deleted keys that came back', returned, returned.length);
    counts.acknowledged.scans++;
    scanCalls = calls;
  }

  await Promise.all([repeat(RATES.writes, write), repeat(RATES.scans, scan)]);
  while (stored.size > 0) {
    await takeOldest();
  }
}

async function runMessages(port) {
  const [publisher, subscriber] = times(2, () => connect(port));
  const unreceived = new Set();
  let last = -1;
  subscriber.on('message', (_, text) => {
    const number = Number(text);
    if (number <= last) {
      violate('repeated or reordered messages', `${number} after ${last}`);
    }
    last = number;
    unreceived.delete(number);
  });
  await subscriber.subscribe('numbers');

  await repeat(RATES.messages, async number => {
    unreceived.add(number);
    try {
      await publisher.publish('numbers', number);
    } catch (error) {
      unreceived.delete(number);
      throw error;
    }
    counts.acknowledged.messages++;
  });
  await drain(() => unreceived.size === 0);
  violate('missed messages', [...unreceived], unreceived.size);
}

// Every second connection subscribes, and leaves it to the gateway to end the subscription.
function runShortConnections(port) {
  return repeat(RATES.connections, async number => {
    const client = connect(port, { retryStrategy: null, enableReadyCheck: false });
    try {
      await (number % 2 === 0 ? client.get('counter') : client.subscribe(randomUUID()));
      counts.acknowledged['short connections']++;
    } finally {
      client.disconnect();
    }
  });
}

// --- The samples. NaN stands for a figure that does not exist, as for a node that is down.
function measureProcess(name) {
  try {
    const folder = `/proc/${readFileSync(`${name}.pid`, 'utf8').trim()}`;
    const kibibytes = readFileSync(`${folder}/status`, 'utf8').match(/VmRSS:\s*(\d+)/)?.[1];
    return { [`memory ${name}`]: kibibytes / 1024, [`descriptors ${name}`]: readdirSync(`${folder}/fd`).length || NaN };
  } catch (error) {
    if (!['ENOENT', 'ESRCH', 'EACCES'].includes(error.code)) {
      throw error;
    }
    return { [`memory ${name}`]: NaN, [`descriptors ${name}`]: NaN };
  }
}

// If RocksDB deletes a file meanwhile, du fails, but still prints the sum.
function measureDisk(name) {
  return new Promise(resolve => {
    execFile('du', ['-sk', `data/${name}`], (_, output) => resolve({ [`disk ${name}`]: parseInt(output) / 1024 }));
  });
}

async function runSamples(port, folder, began) {
  const client = connect(port);
  await repeat(1 / SAMPLE_SECONDS, async number => {
    const recent = latencies.splice(0);
    const sample = Object.assign(
      { seconds: Date.now() / 1000 - began, writes: recent.length },
      { p50: quantile(recent, 0.5), p99: quantile(recent, 0.99), longest: recent.length > 0 ? Math.max(...recent) : NaN },
      { 'scan calls': scanCalls, 'load average': parseFloat(readFileSync('/proc/loadavg', 'utf8')) },
      ...[...SERVERS, 'clients'].map(measureProcess),
      ...await Promise.all(NODES.map(measureDisk)),
      { keys: await client.dbsize().catch(countError) });
    if (number === 0) {
      writeFileSync(`${folder}/samples.tsv`, `${Object.keys(sample).join('\t')}\n`);
    }
    appendFileSync(`${folder}/samples.tsv`, `${Object.values(sample).map(value => Math.round(value * 10) / 10).join('\t')}\n`);
    writeFileSync(`${folder}/counts.json`, JSON.stringify(counts));
  });
}

// Runs until SIGTERM, and then checks the data that is left.
async function load(folder, portText) {
  const { began, period } = readJson(`${folder}/run.json`);
  const port = Number(portText);
  process.on('SIGTERM', () => {
    isRunning = false;
  });
  await Promise.all([
    runJobs(port), runSessions(port), runLocks(port), runCounter(port), runNumberedKeys(port, KEPT_PERIODS * period),
    runMessages(port), runShortConnections(port), runSamples(port, folder, began),
  ]);
  counts.isFinished = true;
  writeFileSync(`${folder}/counts.json`, JSON.stringify(counts));
}

// --- The report.
function readTable(path) {
  const [names, ...rows] = readFileSync(path, 'utf8').trim().split('\n').map(line => line.split('\t'));
  return rows.map(row => Object.fromEntries(names.map((name, index) => [name, row[index]])));
}

// Compares the last third of each curve with the third before it. The first third is for warming up. A disk counts with
// its peak, because it fills and empties in turns.
function printCurves(samples, { minutes, untouched }) {
  const median = values => quantile(values, 0.5);
  const peak = values => Math.max(...values);
  const curves = [
    [`memory of ${untouched}, median MiB`, [`memory ${untouched}`], minutes / 2, median, 10],
    [`descriptors of ${untouched}, median`, [`descriptors ${untouched}`], minutes / 2, median, 10],
    [`disk of ${untouched}, peak MiB`, [`disk ${untouched}`], minutes / 2, peak, 25],
    ['disk of any node, peak MiB', NODES.map(name => `disk ${name}`), minutes, peak, 25],
    ['memory of the gateway, median MiB', ['memory gateway'], minutes, median, 10],
    ['descriptors of the gateway, median', ['descriptors gateway'], minutes, median, 10],
    ['p50 of a write, median ms', ['p50'], minutes, median, 25],
    ['p99 of a write, median ms', ['p99'], minutes, median, 50],
    ['calls of a scan, median', ['scan calls'], minutes, median, 50],
    ['keys, median', ['keys'], minutes, median, 10],
  ];
  console.log('| curve | minutes | earlier | later | growth | target | levels off |');
  console.log('| --- | --- | --- | --- | --- | --- | --- |');
  for (const [title, columns, end, summarize, maxPercent] of curves) {
    const bounds = [end / 3, end * 2 / 3, end];
    const [earlier, later] = times(2, index => summarize(samples
      .filter(sample => sample.seconds / 60 >= bounds[index] && sample.seconds / 60 < bounds[index + 1])
      .flatMap(sample => columns.map(column => Number(sample[column])))
      .filter(Number.isFinite)));
    const percent = (later / earlier - 1) * 100;
    const [from, middle, to] = bounds.map(bound => Number(bound.toFixed(1)));
    const verdict = percent <= maxPercent && later > 0 ? 'met' : 'missed';
    console.log(`| ${title} | ${from} to ${middle}, ${middle} to ${to} | ${earlier} | ${later} | ${Math.round(percent)} %`
      + ` | at most ${maxPercent} % | ${verdict} |`);
  }
}

function draw(folder, faults, { minutes, untouched }, end, chartPath) {
  const colors = { 'node-1': '#0969da', 'node-2': '#1a7f37', 'node-3': '#bf8700', gateway: '#8250df' };
  const line = (column, title, color) => `'samples.tsv' using (column('seconds') / 60):(column('${column}'))`
    + ` with lines linewidth 1.5 linecolor '${color}' title '${title}'`;
  const plot = (figure, names) => `plot ${names.map(name => line(`${figure} ${name}`, name, colors[name])).join(', ')}`;
  const marks = faults.map(({ seconds: at, kind, node, role }) => `
    set arrow from ${at / 60}, graph 0 to ${at / 60}, graph 1 nohead dashtype 3 linecolor '${colors[node]}'
    set label "${kind}\\n${role}" at ${at / 60}, graph 1 center offset 0, 1.6 font ',10' textcolor '${colors[node]}'`);
  const chart = execFileSync('gnuplot', { cwd: folder, input: `
    set terminal svg size 860, 860 font 'Helvetica,13' background 'white' noenhanced
    set datafile separator tab
    set label '${minutes} minutes of load through a gateway' at screen 0.02, 0.975 font 'Helvetica Bold,17'
    set label 'A dotted line is a fault, in the color of its node. ${untouched} has none in the first half. bench/aging.sh ${minutes}' \\
      at screen 0.02, 0.015 font ',12' textcolor '#59636e'
    ${marks.join('')}
    set multiplot layout 4, 1 margins 0.09, 0.86, 0.1, 0.9 spacing 0.045
    set key outside right top Left reverse samplen 1
    set grid ytics linetype 1 linecolor '#d1d9e0'
    set xrange [0:${end / 60}]
    set yrange [0:*]
    set ylabel 'resident memory, MiB'
    ${plot('memory', SERVERS)}
    unset label
    set ylabel 'descriptors'
    ${plot('descriptors', SERVERS)}
    set ylabel 'disk, MiB'
    ${plot('disk', NODES)}
    set ylabel 'time of a write, ms'
    set xlabel 'minutes'
    set yrange [*:*]
    set logscale y
    plot ${line('longest', 'longest', '#afb8c1')}, ${line('p99', 'p99', '#cf222e')}, ${line('p50', 'p50', '#1f2328')}
    unset multiplot
  ` });
  writeFileSync(chartPath, chart);
}

function report(folder, chartPath) {
  const run = readJson(`${folder}/run.json`);
  const { acknowledged, violations, disturbances, isFinished } = readJson(`${folder}/counts.json`);
  const samples = readTable(`${folder}/samples.tsv`);
  const faults = readTable(`${folder}/faults.tsv`);
  const column = name => samples.map(sample => Number(sample[name])).filter(Number.isFinite);
  const exits = faults.filter(fault => fault.kind === 'exit').length;
  const printRow = (name, count, target = '', verdict = '') =>
    console.log(`| ${name} | ${count.toLocaleString('en-US')} | ${target} | ${verdict} |`);

  console.log(`\n\`bench/aging.sh ${run.minutes}\`: ${faults.length - exits} faults, a retention of ${run.period} s, ${run.machine},`
    + ` median load average ${quantile(column('load average'), 0.5)}.\n`);
  console.log('| | count | target | |\n| --- | --- | --- | --- |');
  for (const [name, count] of Object.entries(acknowledged)) {
    printRow(`acknowledged ${name}`, count, 'some', count > 0 ? 'met' : 'violated');
  }
  for (const [name, count] of Object.entries(violations)) {
    printRow(name, count, 0, count === 0 ? 'met' : 'violated');
  }
  for (const [name, count] of Object.entries({ ...disturbances, 'unplanned exits of nodes': exits })) {
    printRow(name, count, 0, count === 0 ? 'met' : 'missed');
  }
  printRow('longest write, ms', Math.round(Math.max(...column('longest'))));
  console.log();
  printCurves(samples, run);
  draw(folder, faults, run, samples.at(-1).seconds, chartPath);

  if (!isFinished) {
    console.error('The run has not finished, so its last checks are missing.');
  }
  if (!isFinished || Object.values(acknowledged).includes(0) || Object.values(violations).some(count => count > 0)) {
    process.exitCode = 1;
  }
}

const [command, ...rest] = process.argv.slice(2);
await { load, report }[command](...rest);
process.exit();
