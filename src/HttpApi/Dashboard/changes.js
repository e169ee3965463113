// The live changes of a key or of all keys with a prefix.

import { html, useEffect, useState } from './vendor.js';
import { getJson, send, within } from './api.js';
import { untilVisible } from './feeds.js';
import { Failure } from './dialogs.js';
import { exactTime, typeAndLength } from './format.js';

const maxShownChanges = 30;
const pauseMs = 1_000;
const silenceMs = 30_000; // a node sends a heartbeat every 10 s

/**
 * Calls `onChange` for each change after `since`, until `signal` is aborted. Reconnects if the stream ends.
 * If changes were missed, calls `onChange` without an argument.
 * @param {string} filter `key=...` or `prefix=...`, encoded
 */
export async function follow(filter, since, onChange, signal) {
  while (!signal.aborted) {
    // A browser opens only six connections to a node, for all tabs together.
    await untilVisible();
    const hidden = new AbortController();
    const onHidden = () => document.hidden && hidden.abort();
    document.addEventListener('visibilitychange', onHidden);
    try {
      const path = `/v1/changes?values=false&since=${since}&${filter}`;
      const response = await send(path, { signal: AbortSignal.any([signal, hidden.signal]) });
      await readJsonLines(response, change => {
        since = change.id ?? since;
        if (change.key !== undefined) onChange(change);
      });
    } catch (error) {
      if (error.status === 410) {
        // The position is too old. Continues at the current one.
        since = (await getJson('/v1/kv?limit=1')).id;
        onChange();
      } else if (error.status && error.status !== 503) {
        throw error;
      }
    } finally {
      document.removeEventListener('visibilitychange', onHidden);
    }
    await new Promise(resolve => setTimeout(resolve, pauseMs));
  }
}

// Calls `onLine` with each parsed line of a response. Throws if the node sends nothing for too long.
async function readJsonLines(response, onLine) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let unfinishedLine = '';
  for (;;) {
    const { done, value } = await within(silenceMs, reader.read());
    if (done) return;
    const lines = (unfinishedLine + value).split('\n');
    unfinishedLine = lines.pop();
    const parsed = lines.filter(Boolean).map(line => JSON.parse(line));
    for (const line of parsed) onLine(line);
  }
}

/** The last changes below a prefix, as they happen. */
export function LiveChanges({ prefix, since, onChange }) {
  const [changes, setChanges] = useState([]);
  const [error, setError] = useState(null);
  useEffect(() => {
    const ended = new AbortController();
    follow(
      `prefix=${encodeURIComponent(prefix)}`,
      since,
      change => {
        if (change) setChanges(list => [{ ...change, at: Date.now() }, ...list].slice(0, maxShownChanges));
        onChange();
      },
      ended.signal,
    ).catch(setError);
    return () => ended.abort();
  }, [prefix]);
  return html`
    <section class="card" aria-label="Live changes">
      <h2>Live changes</h2>
      <${Failure} error=${error} />
      ${
        changes.length === 0 &&
        html`<p class="soft">Waiting for the next change${prefix && ` below ${prefix}`} …</p>`
      }
      <ol class="events live">
        ${changes.map(
          ({ id, key, deleted, size, contentType, at }) => html`
          <li key=${id}>
            <time>${exactTime(at)}</time>
            <i class=${deleted ? 'warning' : 'good'}></i>
            <p>
              <a class="key" href=${`#/keys?key=${encodeURIComponent(key)}`}>${key}</a>
              ${' '}<span>${deleted ? 'deleted' : typeAndLength({ contentType, size })}</span>
            </p>
          </li>`,
        )}
      </ol>
    </section>`;
}
