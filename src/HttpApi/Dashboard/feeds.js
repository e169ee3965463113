// Data that the dashboard keeps current. Components that use the same path share one request.

import { useEffect, useRef, useState } from './vendor.js';
import { getJson } from './api.js';

const feeds = new Map();
const maxPauseSeconds = 10; // a longer time without samples is a gap in the charts
const throttleMs = 1_000;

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

/**
 * Reads a path again and again while the tab is visible.
 * @returns {{value: any, error: Error | null}} the last answer, and why there was no newer one
 */
export function useFeed(path, everyMs) {
  const [, refresh] = useState(0);
  const feed = feeds.get(path) ?? { path, everyMs, value: null, error: null, users: new Set(), isRunning: false };
  feeds.set(path, feed);
  useEffect(() => {
    const update = () => refresh(count => count + 1);
    feed.users.add(update);
    run(feed);
    return () => feed.users.delete(update);
  }, [path]);
  return feed;
}

/** Reads everything again at once, with the access token that is in use now. */
export function refreshFeeds() {
  for (const feed of feeds.values()) read(feed);
}

/** Waits while the tab is in the background. */
export async function untilVisible() {
  while (document.hidden) {
    await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }));
  }
}

async function run(feed) {
  if (feed.isRunning) return;
  feed.isRunning = true;
  while (feed.users.size > 0) {
    await read(feed);
    // Reads at full seconds, so that a node with many open dashboards wakes up once for all of them.
    await new Promise(resolve => setTimeout(resolve, feed.everyMs - (Date.now() % feed.everyMs)));
    await untilVisible();
  }
  feed.isRunning = false;
}

async function read(feed) {
  try {
    feed.value = await getJson(feed.path, { headers: { 'Cache-Control': 'max-age=1' } });
    feed.error = null;
    if (feed.path === '/v1/activity') addSample(feed.value);
  } catch (error) {
    feed.error = error;
    if (error.status === 401 || error.status === 403) {
      // Data that was read with an earlier access token must not stay on the screen.
      feed.value = null;
      if (feed.path === '/v1/activity') samples.length = 0;
    }
  }
  for (const update of feed.users) update();
}

function addSample({ processes }) {
  const sum = name => processes.reduce((total, process) => total + (process[name] ?? 0), 0);
  // Returns null if no process has a value above 0.
  const worst = name => Math.max(0, ...processes.map(process => process[name] ?? 0)) || null;
  const reads = sum('readsPerSecond');
  const redis = processes.map(process => process.redis).filter(Boolean);
  const time = Date.now() / 1000;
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

/**
 * Returns a function that requests a call of `call`. Calls happen at most once a second, and one at a time. Each
 * request is followed by a call.
 */
export function useThrottled(call) {
  const timer = useRef(null);
  const isRequested = useRef(false);
  const latest = useRef(call);
  latest.current = call;
  useEffect(() => () => clearTimeout(timer.current), []);
  const start = () => {
    isRequested.current = true;
    if (timer.current !== null) return;
    timer.current = setTimeout(async () => {
      isRequested.current = false;
      await latest.current();
      timer.current = null;
      if (isRequested.current) start();
    }, throttleMs);
  };
  return start;
}
