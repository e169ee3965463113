// Reads and writes the entry of one key.

import { ApiError, send, write } from './api.js';
import { textOf } from './content.js';
import { collectionOf, now } from './format.js';
import { listKeys } from './present.js';

/**
 * @typedef {object} Entry
 * @property {string | null} version null if the key does not exist
 * @property {string} contentType
 * @property {string | null} expiresAt
 * @property {number} size
 * @property {Uint8Array<ArrayBuffer>} data the first bytes of the value
 * @property {string | null} text these bytes, if they are text
 * @property {boolean} [isStale] true if no master has answered, and this is a cached entry
 */

const shownBytes = 256 * 1024; // longer values are shown in part
const copyMs = 1_000; // if no node has a cached entry, the read waits for a primary

export const plainText = 'text/plain; charset=utf-8';

/** @type {Entry} */
export const absent = {
  version: null,
  contentType: plainText,
  expiresAt: null,
  size: 0,
  data: Uint8Array.of(),
  text: '',
};

/** @param {Entry} entry */
export const isEditable = ({ text, size, data }) => text !== null && size === data.length;

/** @param {string} key */
export function pathOf(key) {
  if (key === '') throw new ApiError(400, 'bad-request', 'the key has no name');
  // Browsers remove these from every address, also if they are percent-encoded.
  if (key === '.' || key === '..') {
    throw new ApiError(400, 'bad-request', 'a browser cannot request this key; use diststore get');
  }
  return `/v1/kv/${encodeURIComponent(key)}`;
}

/**
 * Reads an entry. Only a listing has its exact expiry, and a listing does not make the key a hot key. If the key
 * changes between the listing and the read, the entry has the older version, so a conditional write fails.
 * @type {(key: string, known?: Entry | null) => Promise<Entry>}
 */
export async function readEntry(key, known) {
  const { keys } = await listKeys({ prefix: key, limit: '1' });
  const [header] = keys;
  if (header?.key !== key) return absent;
  if (header.version === known?.version && !known.isStale) return known;
  if (collectionOf(header.contentType)) return { ...absent, ...header, text: null };
  if (header.size === 0) return { ...absent, ...header }; // it has no byte to ask for
  return { ...(await readStart(key, {})), ...header };
}

/** Like {@link readEntry}, but in an outage it returns a cached entry if there is one. @type {typeof readEntry} */
export const readEntryOrCopy = (key, known) =>
  readEntry(key, known).catch(async error => {
    if (!error.isOutage) throw error;
    const copy = await readStart(key, { 'Cache-Control': 'max-stale' }, copyMs).catch(() => Promise.reject(error));
    return { ...copy, isStale: true };
  });

/** @type {(key: string, headers: Record<string, string>, timeout?: number) => Promise<Entry>} */
async function readStart(key, headers, timeout) {
  const response = await send(pathOf(key), { headers: { ...headers, Range: `bytes=0-${shownBytes - 1}` }, timeout });
  const data = new Uint8Array(await response.arrayBuffer());
  const contentType = response.headers.get('Content-Type') ?? '';
  const size = Number(response.headers.get('Content-Range')?.split('/')[1] ?? data.length);
  const expiresIn = response.headers.get('Diststore-Expires-In');
  const expiresAt = expiresIn && new Date(now() + 1000 * Number(expiresIn)).toISOString();
  const version = response.headers.get('ETag')?.split('"')[1] ?? 'none';
  return { version, contentType, expiresAt, size, data, text: textOf(data, contentType, size === data.length) };
}

/** The header that lets a write succeed only while the key is as in `entry`. @param {Entry} entry */
export const conditionOf = ({ version }) => (version ? { 'If-Match': `"${version}"` } : { 'If-None-Match': '*' });

/**
 * Stores a value in place of `replaced`. Its expiry stays, unless `ttl` has seconds or "none".
 * @type {(key: string, replaced: Entry, value: {body: BodyInit, contentType: string, ttl?: string}) => Promise<void>}
 */
export function replace(key, replaced, { body, contentType, ttl }) {
  const query = new URLSearchParams();
  if (!ttl && replaced.expiresAt) query.set('expiresAt', replaced.expiresAt);
  if (ttl && ttl !== 'none') query.set('ttl', ttl);
  const headers = { 'Content-Type': contentType, ...conditionOf(replaced) };
  return write(`${pathOf(key)}?${query}`, { method: 'PUT', body, headers });
}
