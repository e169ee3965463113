// The longest lists, sorted sets and streams, with their growth and the lag of their consumer groups.

import { html, useState } from './vendor.js';
import { useFeed } from './feeds.js';
import { KeyLink, useHotKeys } from './hot.js';
import { collectionOf, count, rate } from './format.js';
import { askPrimary, isNew, Unknown } from './present.js';

const queueTypes = ['list', 'zset', 'stream'];
const shownAtFirst = 6;
const growthMs = 60_000; // the growth is the average over this time

// The answers of the last minute, the oldest first: { answer, time, lengths }.
const history = [];

export function Queues() {
  const feed = useFeed(isNew() ? null : '/v1/queues', 3_000, () => askPrimary('/v1/queues'));
  const { value: hot } = useHotKeys();
  const [showsAll, setShowsAll] = useState(false);
  remember(feed.value);
  const queues = merge(feed.last?.queues ?? [], hot?.keys ?? []);
  if (queues.length === 0) return null;
  const hasSortedSets = queues.some(queue => queue.type === 'zset');
  const title = hasSortedSets ? 'Queues and sorted sets' : 'Queues';
  return html`
    <section class="card" aria-label=${title}>
      <h2>${title}</h2>
      <p class="hint">
        The longest lists, sorted sets and streams, and the busy ones.
        ${hasSortedSets && ' A sorted set can hold delayed jobs, or be no queue at all, such as a leaderboard.'}
      </p>
      ${feed.error && html`<${Unknown} feed=${feed} />`}
      <table class="queues" hidden=${Boolean(feed.error)}>
        <thead><tr>
          <th>Key</th><th>Type</th><th>Length</th><th>Growth/s</th><th class="type">Requests/s</th>
        </tr></thead>
        <tbody>${(showsAll ? queues : queues.slice(0, shownAtFirst)).map(row)}</tbody>
      </table>
      ${
        queues.length > shownAtFirst &&
        html`<button class="quiet more" onClick=${() => setShowsAll(!showsAll)}>
          ${showsAll ? 'Show fewer' : `Show all ${queues.length}`}
        </button>`
      }
    </section>`;
}

const row = ({ key, type, length, groups = [], requestsPerSecond }) => html`
  <tr key=${key}>
    <td class="key">
      <${KeyLink} name=${key} />
      ${groups.map(group => html`<small class="group">${describeGroup(group)}</small>`)}
    </td>
    <td>${type === 'zset' ? 'sorted set' : type}</td>
    <td>${count(length)}</td>
    <td>${growthOf(key)}</td>
    <td class="type">${rate(requestsPerSecond)}</td>
  </tr>`;

const describeGroup = ({ name, lag, pending }) => `group ${name} lags by ${count(lag)}, ${count(pending)} pending`;

// Adds the hot queues that are too short for `/v1/queues`. The first two of each type come first, so that long sorted
// sets, such as those of finished jobs, cannot push a list out of sight.
function merge(longest, hotKeys) {
  const byKey = new Map(longest.map(queue => [queue.key, queue]));
  for (const { key, contentType, requestsPerSecond } of hotKeys) {
    const queue = byKey.get(key) ?? collectionOf(contentType);
    if (queueTypes.includes(queue?.type)) byKey.set(key, { ...queue, key, requestsPerSecond });
  }

  const sorted = [...byKey.values()].sort((one, other) => other.length - one.length);
  const ofType = type => sorted.filter(queue => queue.type === type);
  const leading = queueTypes.flatMap(type => ofType(type).slice(0, shownAtFirst / queueTypes.length));
  return [...leading, ...sorted.filter(queue => !leading.includes(queue))];
}

function remember(answer) {
  if (!answer || answer === history.at(-1)?.answer) return;
  const time = Date.now();
  history.push({ answer, time, lengths: new Map(answer.queues.map(queue => [queue.key, queue.length])) });
  while (time - history[0].time > growthMs) history.shift();
}

function growthOf(key) {
  const newest = history.at(-1);
  const oldest = history.find(sample => sample.lengths.has(key));
  if (!newest?.lengths.has(key) || newest.time - oldest.time < 1_000) return rate(null);
  const perSecond = (1000 * (newest.lengths.get(key) - oldest.lengths.get(key))) / (newest.time - oldest.time);
  if (perSecond === 0) return '0';
  return `${perSecond > 0 ? '+' : '−'}${rate(Math.abs(perSecond))}`;
}
