// Calls the API of the node that served this page.

import { setClock } from './format.js';

const timeoutMs = 5_000;
const repeatMs = 15_000; // how long a write is repeated while a failover may be under way

let token = null; // only in memory, so closing the tab removes it

/** An answer that is no success. */
export class ApiError extends Error {
  /** @param {number} status the HTTP status; 0 if the node did not answer
   * @param {string} type the word after `urn:diststore:problem:`
   * @param {string} detail a sentence for people */
  constructor(status, type, detail) {
    super(detail);
    this.status = status;
    this.type = type;
  }
}

export const hasToken = () => token !== null;

export function setToken(text) {
  token = text || null;
}

/**
 * Sends a request and returns the response if it is a success; otherwise throws an {@link ApiError}.
 * The time limit covers the headers. A body may take longer, such as a stream of changes or a backup.
 */
export async function send(path, { method = 'GET', headers = {}, body, signal, timeout = timeoutMs } = {}) {
  const options = { method, headers: { ...headers, ...(token && { Authorization: `Bearer ${token}` }) }, body, credentials: 'omit' };
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), timeout);
  let response;
  try {
    // Without the browser's cache, reads are strong: what was just changed is shown.
    response = await fetch(path, { ...options, cache: 'no-store', signal: AbortSignal.any([limit.signal, ...(signal ? [signal] : [])]) });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new ApiError(0, method === 'GET' ? 'not-known' : 'outcome-unknown', 'the node does not answer'); // the request may have arrived
  } finally {
    clearTimeout(timer);
  }

  if (response.ok) return response;
  throw await problemOf(response);
}

/** Returns the JSON that a path gives. */
export async function getJson(path, options) {
  const response = await send(path, options);
  setClock(response.headers.get('Date'));
  return within(timeoutMs, response.json());
}

/**
 * Sends a write until the node has done it or refused it. The idempotency key makes repeating safe: the write is done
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

async function problemOf(response) {
  const problem = await response.json().catch(() => ({}));
  const error = new ApiError(response.status, (problem.type ?? '').split(':').at(-1), problem.detail ?? `status ${response.status}`);
  error.position = response.headers.get('Idempotency-Position');
  return error;
}

// crypto.randomUUID is missing on pages that came by plain HTTP.
const randomKey = () => [...crypto.getRandomValues(new Uint8Array(16))].map(byte => byte.toString(16).padStart(2, '0')).join('');
