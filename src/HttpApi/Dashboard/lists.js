// Lists that are read page by page. A page is filtered before its rows are counted, so a list goes on until it has
// found enough. A refresh reads as far as the user had.

import { html, useEffect, useMemo } from './vendor.js';
import { Failure } from './dialogs.js';
import { redraw } from './feeds.js';
import { exactTime, now } from './format.js';

/**
 * @typedef {{rows: any[], next?: any}} Rows `next` is where to go on: undefined at the start, and null at the end
 * @typedef {{rows?: any[], next?: any, error?: any, isReading?: boolean, isDue?: boolean, isLeft?: boolean,
 *   readAt?: number, staleAt?: number}} List
 */

export const pageRows = 100;
const maxRequests = 200; // for one click of the user
const minPauseMs = 500;
const followMs = 5_000; // a list that is read quickly is read again after this time
const maxQuickMs = 250;

/**
 * Returns the rows that were found so far, and the functions `refresh` and `more`.
 * @param {string} search another one begins another list
 * @param {unknown} version another one refreshes the list
 * @param {(found: Rows) => Promise<Rows>} addPage
 */
export function useList(search, version, addPage) {
  /** @type {List & {wanted: number, allowed: number, pauseUntil: number}} */
  const list = useMemo(() => ({ wanted: pageRows, allowed: maxRequests, pauseUntil: 0, isDue: true }), [search]);
  useEffect(() => () => Object.assign(list, { isLeft: true }), [list]);

  /** @type {(found: Rows, requests: number) => Promise<void>} */
  const read = async (found, requests) => {
    const began = Date.now();
    list.isReading = true;
    try {
      for (let i = 0; i < requests && found.next !== null && found.rows.length < list.wanted && !list.isLeft; i++) {
        found = await addPage(found);
      }
      Object.assign(list, found, { error: null, readAt: now() });
    } catch (error) {
      list.error = error;
      list.isDue = list.error.isOutage;
    }
    list.isReading = false;
    list.staleAt = !list.error && Date.now() - began <= maxQuickMs ? Date.now() + followMs : undefined;
    list.pauseUntil = Date.now() + Math.max(minPauseMs, 2 * (Date.now() - began));
    redraw();
  };

  const refresh = () => {
    list.isDue = true;
  };
  useMemo(refresh, [version]);

  // The page is redrawn every second, which starts a refresh that is due. The pause limits the load on the primary.
  useEffect(() => {
    const isDue = list.isDue || Date.now() >= (list.staleAt ?? Infinity);
    if (!isDue || list.isReading || Date.now() < list.pauseUntil) return;
    list.isDue = false;
    read({ rows: [] }, list.allowed);
  });

  const more = () => {
    const rows = list.rows ?? [];
    list.wanted = rows.length + pageRows;
    list.allowed += maxRequests;
    read({ rows, next: list.next }, maxRequests);
    redraw();
  };
  return { ...list, refresh, more };
}

/** Says why a list is empty, or offers more. @param {{list: ReturnType<typeof useList>, none: string}} props */
export function ListEnd({ list, none }) {
  if (!list.error && !list.rows) return html`<p class="soft">Reading …</p>`;
  const refresh = () => {
    list.refresh();
    redraw();
  };
  const isComplete = list.next === null;
  const emptyText = isComplete ? none : 'Nothing was found so far.';
  return html`
    <${Failure} error=${list.error} />
    ${!list.error && list.rows?.length === 0 && html`<p class="soft">${emptyText}</p>`}
    ${!list.error && !isComplete && html`<button disabled=${list.isReading} onClick=${list.more}>Show more</button>`}
    <p class="soft read-at">
      ${list.readAt && `Read at ${exactTime(list.readAt)} `}<button class="quiet" onClick=${refresh}>Refresh</button>
    </p>`;
}
