// Calls the API of the node that served this page. If that node stops answering, calls go to another live node.

import { setClock } from './format.js';

const timeoutMs = 5_000;
const repeatMs = 15_000; // how long a write is repeated while a failover may be under way

const introductionMs = 60_000;
const maxAttempts = 3;

let introducedAt = 0;
let isOfNode = false;
let origins = ['']; // the first one is used; '' is the one that served the page
let token = null; // only in memory, so closing the tab removes it

/** An answer that is no success. */
export class ApiError extends Error {
  /** @param {number} status the HTTP status; 0 if no node answered
   * @param {string} type the word after `urn:diststore:problem:`
   * @param {string} detail a sentence for people */
  constructor(status, type, detail) {
    super(detail);
    this.status = status;
    this.type = type;
  }
}

/**
 * Sets the origins to try after the one in use, from the URLs that the nodes report. The next ones get a request now and
 * then: a node accepts this page only if it has seen the page's own node alive.
 */
export function setNodeUrls(urls) {
  const all = urls.filter(Boolean).map(url => new URL(url).origin);

  // Nodes refuse the pages of gateways and tunnels, and may not even be reachable from here.
  isOfNode ||= all.includes(location.origin);
  if (!isOfNode) return;
  const others = all.filter(origin => origin !== location.origin);
  origins = [origins[0], ...['', ...others].filter(origin => origin !== origins[0])];
  if (Date.now() - introducedAt < introductionMs) return;
  introducedAt = Date.now();
  for (const origin of origins.slice(1, 3)) fetch(`${origin}/health/live`, { credentials: 'omit' }).catch(() => {});
}

export const hasToken = () => token !== null;

export function setToken(text) {
  token = text || null;
}

/** Where `path` is now, for links that the browser opens itself. */
export const urlOf = path => origins[0] + path;

/**
 * Sends a request and returns the response if it is a success; otherwise throws an {@link ApiError}. If the node does not
 * answer, sends the request to the next one, unless `once` is set.
 */
export async function send(path, { method = 'GET', headers = {}, body, signal, once = false, timeout = timeoutMs } = {}) {
  const options = { method, headers: { ...headers, ...(token && { Authorization: `Bearer ${token}` }) }, body, credentials: 'omit' };
  let unknown = null; // an earlier attempt that may have been done
  for (let attempts = 1; ; attempts++) {
    const origin = origins[0];
    try {
      return await request(origin + path, options, timeout, signal);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.type === 'outcome-unknown') unknown = error;

      // A node that cannot tell the state of the cluster has failed too. Of requests that fail together, only one moves on.
      const isLost = error.status === 0 || (error.status === 503 && path === '/v1/cluster');
      if (isLost && origins[0] === origin) origins = [...origins.slice(1), origin];
      if (!isLost || once || attempts >= Math.min(maxAttempts, origins.length)) throw (isLost && unknown) || error;
    }
  }
}

/** Returns the JSON that a path gives. */
export async function getJson(path, options) {
  const response = await send(path, options);
  setClock(response.headers.get('Date'));
  return within(timeoutMs, response.json());
}

/**
 * Sends a write until a node has done it or refused it. The idempotency key makes repeating safe: the write is done
 * once, however often it is sent. The first attempt has no position, so it only fetches one.
 */
export async function write(path, options) {
  const headers = { ...options.headers, 'Idempotency-Key': randomKey(), 'Idempotency-Position': 'none' };
  const end = Date.now() + repeatMs;
  let unknown = null;
  for (;;) {
    try {
      return await send(path, { ...options, headers });
    } catch (error) {
      const isOutdated = error.type === 'outdated-position';
      if (!isOutdated && ![0, 503].includes(error.status)) throw error;
      if (error.type === 'outcome-unknown' && headers['Idempotency-Position'] !== 'none') {
        unknown = error;
        headers['Idempotency-Repeat'] = 'true';
      }

      if (Date.now() > end || (isOutdated && unknown)) throw unknown ?? error;
      if (isOutdated) {
        headers['Idempotency-Position'] = error.position;
      } else {
        await new Promise(resolve => setTimeout(resolve, 300));
      }
    }
  }
}

/** Waits for a result, and throws an {@link ApiError} if it does not come in time. */
export async function within(ms, result) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new ApiError(0, 'not-known', 'the node stopped answering')), ms);
  });
  try {
    return await Promise.race([result, late]);
  } finally {
    clearTimeout(timer);
  }
}

// The time limit covers the headers. A body may take longer, such as a stream of changes or a backup.
async function request(url, options, timeout, signal) {
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), timeout);
  let response;
  try {
    // Without the browser's cache, reads are strong: what was just changed is shown.
    response = await fetch(url, { ...options, cache: 'no-store', signal: AbortSignal.any([limit.signal, ...(signal ? [signal] : [])]) });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new ApiError(0, options.method === 'GET' ? 'not-known' : 'outcome-unknown', 'no node answers'); // the request may have arrived
  } finally {
    clearTimeout(timer);
  }

  if (response.ok) return response;
  throw await problemOf(response);
}

async function problemOf(response) {
  const problem = await response.json().catch(() => ({}));
  const error = new ApiError(response.status, (problem.type ?? '').split(':').at(-1), problem.detail ?? `status ${response.status}`);
  error.position = response.headers.get('Idempotency-Position');
  return error;
}

// crypto.randomUUID is missing on pages that came by plain HTTP.
const randomKey = () => [...crypto.getRandomValues(new Uint8Array(16))].map(byte => byte.toString(16).padStart(2, '0')).join('');
