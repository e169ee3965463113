// The live changes of a key or of all keys with a prefix.

import { html, useEffect, useState } from './vendor.js';
import { getJson, send, within } from './api.js';
import { untilVisible } from './feeds.js';
import { Failure } from './dialogs.js';
import { bytes, exactTime } from './format.js';

const shown = 30;
const pauseMs = 1_000;
const silenceMs = 30_000; // a node sends a heartbeat every 10 s

/**
 * Calls `onChange` for each change after `since`, until `signal` is aborted. Continues at another node if one is lost. If
 * changes were missed, calls it without one.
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
      const response = await send(`/v1/changes?values=false&since=${since}&${filter}`, { signal: AbortSignal.any([signal, hidden.signal]) });
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      for (let rest = '', part; !(part = await within(silenceMs, reader.read())).done;) {
        const lines = (rest + part.value).split('\n');
        rest = lines.pop();
        for (const change of lines.filter(Boolean).map(line => JSON.parse(line))) {
          since = change.id ?? since;
          if (change.key !== undefined) onChange(change);
        }
      }
    } catch (error) {
      if (error.status === 410) {
        since = (await getJson('/v1/kv?limit=1')).id;
        onChange();
      } else if (error.status && error.status !== 503) throw error;
    } finally {
      document.removeEventListener('visibilitychange', onHidden);
    }
    await new Promise(resolve => setTimeout(resolve, pauseMs));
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
        if (change) setChanges(list => [{ ...change, at: Date.now() }, ...list].slice(0, shown));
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
      ${changes.length === 0 && html`<p class="soft">Waiting for the next change${prefix && ` below ${prefix}`} …</p>`}
      <ol class="events live">
        ${changes.map(
          ({ id, key, deleted, size, at }) => html`
          <li key=${id}>
            <time>${exactTime(at)}</time>
            <i class=${deleted ? 'warning' : 'good'}></i>
            <p><a class="key" href=${`#/keys?key=${encodeURIComponent(key)}`}>${key}</a> <span>${deleted ? 'deleted' : bytes(size)}</span></p>
          </li>`,
        )}
      </ol>
    </section>`;
}
