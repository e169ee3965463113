// The cluster's events: its changes, with their reasons.

import { html, useState } from './vendor.js';
import { useFeed } from './feeds.js';
import { briefTime, dayName, exactTime, moment, withLocalTimes } from './format.js';
import { Unknown } from './present.js';

const Event = ({ event, formatTime }) => html`
  <li>
    <time datetime=${event.time} title=${moment(event.time)}>${formatTime(event.time)}</time>
    <i class=${event.level}></i>
    <p>${event.text}${event.detail && html` <span>${withLocalTimes(event.detail)}</span>`}</p>
  </li>`;

const EventList = ({ events, formatTime }) => html`
  <ol class="events">
    ${events.map(event => html`<${Event} key=${event.id} event=${event} formatTime=${formatTime} />`)}
  </ol>`;

const isProblem = event => event.level === 'warning' || event.level === 'bad';

export const useEvents = () => useFeed('/v1/events?limit=100', 3_000);

/** The newest events, for the overview. */
export function NewestEvents({ feed, limit }) {
  if (!feed.value) return html`<${Unknown} feed=${feed} />`;
  if (feed.value.events.length === 0) return html`<p class="soft">Nothing has changed yet.</p>`;
  return html`<${EventList} events=${feed.value.events.slice(0, limit)} formatTime=${briefTime} />`;
}

/** All events that the cluster keeps, by day. */
export function EventsPage() {
  const feed = useFeed('/v1/events?limit=1000', 3_000);
  const [onlyProblems, setOnlyProblems] = useState(false);
  const events = (feed.last?.events ?? []).filter(event => !onlyProblems || isProblem(event));
  const emptyText = onlyProblems ? 'No problems.' : 'Nothing has changed yet.';
  const days = Map.groupBy(events, event => dayName(event.time));
  return html`
    <h1>Events</h1>
    <p class="lead">What changed in the cluster, and why. The last thousand are kept.</p>
    <label class="switch"><input type="checkbox" checked=${onlyProblems}
      onChange=${event => setOnlyProblems(event.target.checked)} /> Only problems</label>
    ${!feed.value && html`<${Unknown} feed=${feed} />`}
    ${feed.value && events.length === 0 && html`<section class="card"><p class="soft">${emptyText}</p></section>`}
    ${[...days].map(
      ([day, list]) => html`
      <section class="card" key=${day}>
        <h2>${day}</h2>
        <${EventList} events=${list} formatTime=${exactTime} />
      </section>`,
    )}`;
}
