// Data that the page keeps current. Components that use the same path share one request.

import { useEffect, useRef, useState } from './vendor.js';
import { getJson } from './api.js';

const feeds = new Map();
const maxSamples = 300; // five minutes
const throttleMs = 1_000;

/** The last five minutes of the cluster, one sample for each answer of `/v1/activity`. */
export const samples = [];

/** The answer of `/v1/activity` as a map. A gateway can have the name of a node, so its key begins with "gateway ". */
export const processesOf = activity =>
  new Map(activity?.processes.map(process => [process.kind === 'gateway' ? `gateway ${process.name}` : process.name, process]));

/**
 * Reads a path again and again while the page is visible.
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

/** Reads everything again at once, with the token that is in use now. */
export function refreshFeeds() {
  for (const feed of feeds.values()) read(feed);
}

/** Waits while the page is in the background. */
export async function untilVisible() {
  while (document.hidden) await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }));
}

async function run(feed) {
  if (feed.isRunning) return;
  feed.isRunning = true;
  while (feed.users.size > 0) {
    await read(feed);
    // At full seconds, so that a node with many open pages wakes up once for all of them.
    await new Promise(resolve => setTimeout(resolve, feed.everyMs - (Date.now() % feed.everyMs)));
    await untilVisible();
  }
  feed.isRunning = false;
}

async function read(feed) {
  try {
    feed.value = await getJson(feed.path, { headers: { 'Cache-Control': 'max-age=1' } });
    feed.error = null;
    if (feed.path === '/v1/activity') record(feed.value);
  } catch (error) {
    feed.error = error;
    if (error.status === 401 || error.status === 403) {
      // What an earlier token allowed must not stay on the screen.
      feed.value = null;
      if (feed.path === '/v1/activity') samples.length = 0;
    }
  }
  for (const update of feed.users) update();
}

function record({ processes }) {
  const sum = name => processes.reduce((total, process) => total + (process[name] ?? 0), 0);
  const worst = name => processes.reduce((slowest, process) => Math.max(slowest ?? 0, process[name] ?? 0) || null, null);
  const reads = sum('readsPerSecond');
  samples.push({
    time: Date.now() / 1000,
    reads,
    hitShare: reads > 0 ? sum('hitsPerSecond') / reads : null,
    readP99Ms: worst('readP99Ms'),
    writes: sum('writesPerSecond'),
    writeP99Ms: worst('writeP99Ms'),
    bytes: sum('bytesPerSecond'),
  });
  samples.splice(0, samples.length - maxSamples);
}

/** Returns a function that calls `call` at most once a second, one call at a time, and once more after the last time. */
export function useThrottled(call) {
  const timer = useRef(null);
  const isWanted = useRef(false);
  const latest = useRef(call);
  latest.current = call;
  useEffect(() => () => clearTimeout(timer.current), []);
  const start = () => {
    isWanted.current = true;
    timer.current ??= setTimeout(async () => {
      isWanted.current = false;
      await latest.current();
      timer.current = null;
      if (isWanted.current) start();
    }, throttleMs);
  };
  return start;
}
