// Runs what the user has asked for. An action belongs to a place, such as "Key a/b", and outlives the screen. It shows
// that it runs, runs once, and reports to its place with the time. If the user has left that place, a notice reports.

import { html, useLayoutEffect } from './vendor.js';
import { ask, explain } from './dialogs.js';
import { redraw, refreshFeed } from './feeds.js';
import { moment, now, sentence } from './format.js';

/**
 * @typedef {{text?: string, next?: {label: string, run: () => void}}} Progress `next` is offered after the end
 * @typedef {Progress & {endedAt?: number, error?: unknown}} Action
 * @typedef {(progress: Progress) => void} Report
 */

/** @type {Map<string, Action>} */
const actions = new Map();
const shownPlaces = new Set();

/** @param {string} place */
export const isRunning = place => actions.has(place) && !actions.get(place)?.endedAt;

export const isAnyRunning = () => [...actions.keys()].some(isRunning);

/**
 * @param {string} place also the name of the feed that the action outdates
 * @param {string} text such as "Saving"
 * @param {(report: Report) => Promise<string>} work returns the outcome as a sentence
 * @param {Parameters<typeof ask>[0]} [question] asked first
 */
export async function act(place, text, work, question) {
  if (question && !(await ask(question))) return;
  if (isRunning(place)) return;
  /** @type {Action} */
  const action = {};
  actions.set(place, action);
  /** @param {Action} change */
  const report = change => {
    Object.assign(action, change);
    redraw();
  };
  report({ text });
  const outcome = await work(report).then(
    done => ({ text: done }),
    error => ({ error }),
  );
  await refreshFeed(place);
  report({ ...outcome, endedAt: now() });
}

/** @param {string} place */
export function dismiss(place) {
  if (!isRunning(place)) actions.delete(place);
  redraw();
}

/** @param {Action} action */
function describe({ text, next, endedAt, error }) {
  if (!endedAt) return html`<p class="running" role="status">${text} …</p>`;
  return html`
    <p class=${error ? 'failure' : 'done'} role=${error ? 'alert' : 'status'}>
      <time>${moment(endedAt)}</time> ${error ? explain(error) : text}
      ${next && html` <button onClick=${next.run}>${next.label}</button>`}
    </p>`;
}

/** The progress or the outcome of the last action of a place. @param {{place: string}} props */
export function Outcome({ place }) {
  useLayoutEffect(() => {
    shownPlaces.add(place);
    redraw();
    return () => {
      shownPlaces.delete(place);
      dismiss(place);
    };
  }, [place]);
  const action = actions.get(place);
  return action && describe(action);
}

/** The actions whose places are not on the screen. */
export const Notices = () => html`
  <aside class="notices" aria-label="Notices">
    ${[...actions].map(
      ([place, action]) =>
        !shownPlaces.has(place) &&
        html`
        <div class="card" key=${place}>
          <h2>${place}</h2>
          ${describe(action)}
          ${action.endedAt && html`<button onClick=${() => dismiss(place)}>Close</button>`}
        </div>`,
    )}
  </aside>`;

/**
 * A button that is disabled while an action of its place runs, or if there is an obstacle. It ignores the second click
 * of a double click, which may have been meant for the button that was here before.
 * @param {{place: string, obstacle?: string | null, kind?: string, run: () => void, children: unknown}} props
 */
export const Button = ({ place, obstacle, kind, run, children }) => html`
  <button type="button" class=${kind} disabled=${Boolean(obstacle) || isRunning(place)}
    onClick=${(/** @type {MouseEvent} */ event) => event.detail < 2 && run()}>${children}</button>`;

/** Says why buttons are disabled. @param {{reason: string | null}} props */
export const Obstacle = ({ reason }) => reason && html`<p class="obstacle">${sentence(reason)}</p>`;
