// Data that the dashboard keeps current. Components that use the same path share one request.

import { useEffect, useState } from './vendor.js';
import { getJson } from './api.js';
import { now } from './format.js';

const feeds = new Map();
const maxPauseSeconds = 10; // a longer time without samples is a gap in the charts
const retryMs = 1_000;
let redrawPage = () => {};

export const historySeconds = 300;

/** The last `historySeconds` of the cluster, one sample for each answer of `/v1/activity`. */
export const samples = [];

/**
 * Returns the answer of `/v1/activity` as a map by name. A gateway can have the name of a node, so its key begins with
 * "gateway ".
 */
export function processesOf(stats) {
  const keyOf = process => (process.kind === 'gateway' ? `gateway ${process.name}` : process.name);
  return new Map(stats?.processes.map(process => [keyOf(process), process]));
}

/** Draws the whole page again. Feeds, actions and drafts live outside of its components. */
export const redraw = () => redrawPage();

export function useRedraw() {
  const [, setCount] = useState(0);
  redrawPage = () => setCount(count => count + 1);
}

/**
 * Reads something again and again while the tab is visible. After a failed read it has no value, so that no screen
 * can show an old one as the present one.
 * @param {string | null} name the path to read, unless there is a `load`; null to read nothing
 * @param {number} everyMs
 * @param {(last: any) => Promise<any>} [load]
 * @returns {{value: any, error: any, last: any, knownAt: number | null}} `last` is the last value, read at `knownAt`
 */
export function useFeed(name, everyMs, load = () => getJson(name, { headers: { 'Cache-Control': 'max-age=1' } })) {
  const feed = feeds.get(name) ?? { name, everyMs, load, value: null, users: 0, startedReads: 0, shownRead: 0 };
  feeds.set(name, feed);
  useEffect(() => {
    feed.users++;
    if (name) run(feed);
    return () => feed.users--;
  }, [feed]);
  return feed;
}

export const feedOf = name => feeds.get(name);

/** Reads a feed again at once, if a screen uses it. */
export const refreshFeed = async name => feeds.has(name) && read(feeds.get(name));

async function run(feed) {
  if (feed.isRunning) return;
  feed.isRunning = true;
  while (feed.users > 0) {
    await read(feed);
    // Reads at full seconds, so that a node with many open dashboards wakes up once for all of them.
    const everyMs = feed.error?.isOutage ? retryMs : feed.everyMs;
    await new Promise(resolve => setTimeout(resolve, everyMs - (Date.now() % everyMs)));
    while (document.hidden) {
      await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }));
    }
  }
  feeds.delete(feed.name);
}

async function read(feed) {
  feed.startedReads++;
  const number = feed.startedReads;
  const result = await feed.load(feed.last).then(
    value => ({ value, error: null, last: value, knownAt: now() }),
    error => ({ value: null, error }),
  );
  if (number < feed.shownRead) return; // a later read was faster
  Object.assign(feed, result, { shownRead: number });
  if (feed.name === '/v1/activity' && feed.value) addSample(feed.value);
  redraw();
}

function addSample({ processes }) {
  const sum = name => processes.reduce((total, process) => total + (process[name] ?? 0), 0);
  // Returns null if no process has a value above 0.
  const worst = name => Math.max(0, ...processes.map(process => process[name] ?? 0)) || null;
  const reads = sum('readsPerSecond');
  const redis = processes.map(process => process.redis).filter(Boolean);
  const time = now() / 1000;
  if (time - samples.at(-1)?.time > maxPauseSeconds) {
    samples.push({ time: time - 1, reads: null, readP99Ms: null, writes: null, writeP99Ms: null });
  }
  samples.push({
    time,
    reads,
    hitShare: reads > 0 ? sum('hitsPerSecond') / reads : null,
    readP99Ms: worst('readP99Ms'),
    writes: sum('writesPerSecond'),
    writeP99Ms: worst('writeP99Ms'),
    blocked: redis.length > 0 ? redis.reduce((total, { blockedClients }) => total + blockedClients, 0) : null,
  });
  while (time - samples[0].time > historySeconds) samples.shift();
}
