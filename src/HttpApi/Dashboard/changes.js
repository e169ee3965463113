// The live changes of the keys that a search finds. They are polled, because a stream would occupy one of the six
// connections that a browser opens to a node for all tabs together.

import { html, useEffect } from './vendor.js';
import { send, within } from './api.js';
import { useFeed } from './feeds.js';
import { exactTime, moment, now, typeAndLength } from './format.js';
import { link, nameInDatabase } from './names.js';
import { listKeys, scopesOf, Unknown } from './present.js';
import { matcherOf } from './search.js';

const maxShownChanges = 30;
const maxGapMs = 5_000; // a change has the time of its poll, so the changes of a longer pause are left out

const sequenceOf = position => Number(position.split('-')[1]);

async function readChanges(search, known) {
  const scopes = scopesOf(search.prefix);
  const { id } = await listKeys({ prefix: scopes[0], limit: '1' });
  const at = now();
  let found = [];
  if (known && id !== known.id && at - known.at > maxGapMs) {
    found = [{ id, at, gapSince: known.at }];
  } else if (known && id !== known.id) {
    const isFound = matcherOf(search);
    const ofScopes = await Promise.all(scopes.map(prefix => readLines({ prefix, since: known.id })));
    found = ofScopes
      .flat()
      .filter(change => change.key !== undefined && sequenceOf(change.version) <= sequenceOf(id) && isFound(change.key))
      .sort((one, other) => sequenceOf(one.version) - sequenceOf(other.version))
      .slice(-maxShownChanges)
      .map(change => ({ ...change, at }));
  }
  return { id, at, changes: [...found.reverse(), ...(known?.changes ?? [])].slice(0, maxShownChanges) };
}

async function readLines(query) {
  const response = await send(`/v1/changes?${new URLSearchParams({ ...query, live: false, values: false })}`);
  const lines = (await within(maxGapMs, response.text())).split('\n');
  return lines.filter(Boolean).map(line => JSON.parse(line));
}

/** The last changes, as they happen. */
export function LiveChanges({ search, onChange }) {
  const feed = useFeed(`changes ${JSON.stringify(search)}`, 1_000, known => readChanges(search, known));
  const changes = feed.last?.changes ?? [];
  useEffect(onChange, [changes[0]]);
  return html`
    <section class="card" aria-label="Live changes">
      <h2>Live changes</h2>
      ${!feed.value && html`<${Unknown} feed=${feed} />`}
      ${feed.value && changes.length === 0 && html`<p class="soft">Waiting for the next change …</p>`}
      <ol class="events live">${changes.map(row)}</ol>
    </section>`;
}

const row = ({ id, key, deleted, at, gapSince, ...header }) => html`
  <li key=${`${id} ${key}`}>
    <time>${exactTime(at)}</time>
    <i class=${deleted || gapSince ? 'warning' : 'good'}></i>
    ${
      gapSince
        ? html`<p class="soft">Changes since ${moment(gapSince)} are left out.</p>`
        : html`<p><a class="key" href=${link({ key })}>${nameInDatabase(key)}</a>
            ${' '}<span>${deleted ? 'deleted' : typeAndLength(header)}</span></p>`
    }
  </li>`;
