// Calls the API of the node that served the dashboard.

import { setClock } from './format.js';

const timeoutMs = 5_000;
const repeatMs = 15_000; // how long a write is repeated while a failover may be under way

// The tab's session storage keeps the token through a reload. Closing the tab removes it.
const tokenItem = 'diststore-token';
const token = sessionStorage.getItem(tokenItem);

export let writesDone = 0;

/** A failed request: the node refused it, or did not answer. */
export class ApiError extends Error {
  /** @param {number} status the HTTP status; 0 if the node did not answer
   * @param {string} type the word after `urn:diststore:problem:`
   * @param {string} detail a sentence for people */
  constructor(status, type, detail) {
    super(detail);
    this.status = status;
    this.type = type;
    this.isOutage = [0, 502, 503, 504].includes(status); // a proxy answers 502 or 504 for a node that is down
  }
}

export const hasToken = () => token !== null;

/** Loads the page again with another token, so that nothing stays that was read with this one. */
export function restartWith(text) {
  if (text) {
    sessionStorage.setItem(tokenItem, text);
  } else {
    sessionStorage.removeItem(tokenItem);
  }
  location.reload();
}

/**
 * Sends a request and returns the response if it is a success; otherwise throws an {@link ApiError}.
 * The time limit covers the headers. A body may take longer, such as a backup.
 * @param {string} path
 * @param {{method?: string, headers?: object, body?: BodyInit, timeout?: number}} [options]
 */
export async function send(path, { method = 'GET', headers = {}, body, timeout = timeoutMs } = {}) {
  if (/[^ -~]/.test(token ?? '')) throw new ApiError(401, 'unauthorized', 'a token has only ASCII characters');
  // By this header, the node recognizes its own page behind a proxy, and notices if the proxy has changed a key.
  const allHeaders = { ...headers, 'Diststore-Path-Length': decodeURIComponent(path.split('?')[0]).length };
  if (token) allHeaders.Authorization = `Bearer ${token}`;
  // Otherwise fetch would fail like a request without an answer.
  const foreign = Object.keys(headers).find(name => /[^ -~]/.test(headers[name]));
  if (foreign) throw new ApiError(400, 'bad-request', `the ${foreign} can have only ASCII characters`);
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), timeout);
  // Without an answer, the request may have arrived, so a write may have been done.
  const unansweredType = method === 'GET' ? 'not-known' : 'outcome-unknown';
  let response;
  try {
    // The address is relative to the folder "ui", because a proxy may serve the node below a path.
    response = await fetch(`..${path}`, {
      method,
      headers: allHeaders,
      body,
      credentials: 'omit',
      cache: 'no-store', // makes reads strong, so the dashboard shows a change that it has just made
      signal: limit.signal,
    });
  } catch {
    throw new ApiError(0, unansweredType, 'the node does not answer');
  } finally {
    clearTimeout(timer);
  }

  if (response.ok) return response;
  throw await problemOf(response, unansweredType);
}

/** Reads a path, and returns the parsed JSON. */
export async function getJson(path, options) {
  const response = await send(path, options);
  setClock(response.headers.get('Date'));
  return within(timeoutMs, response.json());
}

/**
 * Sends a write until the node has done it or refused it. The idempotency key makes repeating safe: the write is done
 * once, however often it is sent. The first attempt has no position, so the node refuses it and sends one.
 */
export async function write(path, options) {
  const headers = { ...options.headers, 'Idempotency-Key': randomKey(), 'Idempotency-Position': 'none' };
  const end = Date.now() + repeatMs;
  let unknownOutcome = null; // the error of an attempt that may have been done
  for (;;) {
    try {
      await send(path, { ...options, headers });
      writesDone++;
      return;
    } catch (error) {
      const isPositionExpired = error.type === 'position-expired';
      if (!isPositionExpired && !error.isOutage) throw error;
      if (error.type === 'outcome-unknown' && headers['Idempotency-Position'] !== 'none') {
        unknownOutcome = error;
        headers['Idempotency-Repeat'] = 'true';
      }

      // With a new position, the node could do the write a second time.
      if (isPositionExpired && unknownOutcome) throw unknownOutcome;
      if (Date.now() > end) throw unknownOutcome ?? error;
      if (isPositionExpired) {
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

async function problemOf(response, unansweredType) {
  const problem = await response.json().catch(() => ({}));
  // An error without a type comes from a proxy, which may have passed a write on.
  const type = problem.type?.split(':').at(-1) ?? (response.status >= 502 ? unansweredType : '');
  const error = new ApiError(response.status, type, problem.detail ?? `the answer has the status ${response.status}`);
  error.position = response.headers.get('Idempotency-Position');
  return error;
}

// crypto.randomUUID is missing on pages that came by plain HTTP.
function randomKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return [...bytes].map(byte => byte.toString(16).padStart(2, '0')).join('');
}
