// The rights of the present access token, and the present state of the cluster. Every screen asks here what it may
// read and offer.

import { html } from './vendor.js';
import { ApiError, getJson, writesDone } from './api.js';
import { feedOf, useFeed } from './feeds.js';
import { moment, sentence, setClusterTime } from './format.js';

/** @typedef {{key: string, version: string, size: number, contentType: string, expiresAt: string | null}} Header */

const deletesGoOn = ['quota-reached', 'disk-low'];

/** @returns {{role: string, prefix: string}[]} the rules of the token; at least one */
export function rules() {
  const access = feedOf('/v1/access').last;
  return access.rules?.length > 0 ? access.rules : [{ role: access.role, prefix: access.prefix ?? '' }];
}

export const isAdmin = () => rules()[0].role === 'admin';

/** False for a token with prefixes, which may not see what describes the whole cluster. */
export const mayReadAll = () => rules().some(rule => rule.prefix === '');

/** @param {string} key */
export const mayWrite = key => rules().some(rule => rule.role !== 'read' && key.startsWith(rule.prefix));

/** Splits a prefix into those that the token may list, one at a time. @param {string} prefix */
export function scopesOf(prefix) {
  const all = [...new Set(rules().map(rule => rule.prefix))].sort();
  const outermost = all.filter(one => !all.some(other => other !== one && one.startsWith(other)));
  const inside = outermost.filter(one => one.startsWith(prefix));
  return inside.length > 0 ? inside : [prefix];
}

/**
 * @param {'write' | 'delete' | 'operate'} kind
 * @returns {string | null} why an action of this kind is impossible now
 */
export function obstacleTo(kind) {
  const cluster = feedOf('/v1/cluster').value;
  if (!cluster) return 'the state of the cluster is unknown';
  if (kind === 'operate') return isAdmin() ? null : 'this needs an access token with the role admin';
  const isRefused = cluster.writesRefused && !(kind === 'delete' && deletesGoOn.includes(cluster.writesRefused));
  return isRefused ? `writes are refused: ${cluster.writesRefusedBecause}` : null;
}

/** True until the first write. A read at the primary would elect the masters, which that write should decide. */
export function isNew() {
  const { masters, writesRefused } = feedOf('/v1/cluster').last;
  return !masters && !writesRefused && writesDone === 0;
}

/**
 * Reads from the primary. Fails at once if there is none, because waiting requests use up the browser's connections.
 * @param {string} path
 */
export async function askPrimary(path) {
  const { masters, writesRefusedBecause } = feedOf('/v1/cluster').value ?? {};
  const hasNone = writesRefusedBecause && !masters?.inSync.includes(masters.primary);
  if (hasNone) throw new ApiError(503, 'not-known', writesRefusedBecause);
  return getJson(path);
}

/** @type {(query: Record<string, string>) => Promise<{keys: Header[], next: string | null, id: string}>} */
export async function listKeys(query) {
  if (isNew()) return { keys: [], next: null, id: '0' };
  return askPrimary(`/v1/kv?${new URLSearchParams({ ...query, consistency: 'strong' })}`);
}

/** Keeps the clock of the page with the cluster's time. */
export function useClusterTime() {
  const hasMasters = feedOf('/v1/cluster').last?.masters;
  useFeed(hasMasters ? 'time' : null, 10_000, async () => setClusterTime((await askPrimary('/v1/time')).time));
}

/** The number of keys in each database, and the size of the data. */
export const useDatabases = () => useFeed(isNew() ? null : 'databases', 3_000, () => askPrimary('/v1/databases'));

/** @param {{knownAt: number | null}} feed */
export const unknownSince = ({ knownAt }) => (knownAt ? `unknown since ${moment(knownAt)}` : 'unknown');

/** Stands in for a feed without a value. @param {{feed: {error: ApiError | null, knownAt: number | null}}} props */
export function Unknown({ feed }) {
  if (!feed.error) return html`<p class="soft">Reading …</p>`;
  const state = feed.error.status === 403 ? 'not allowed' : unknownSince(feed);
  return html`<p class="failure" role="status">${sentence(`This is ${state}: ${feed.error.message}`)}</p>`;
}
