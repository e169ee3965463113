// The form that edits a draft: of a key that exists, or of a new one.

import { html, useLayoutEffect, useRef } from './vendor.js';
import { act, Button, dismiss, isRunning, Obstacle, Outcome } from './actions.js';
import { Content } from './content.js';
import { drafts, isChanged, keepsValue, keptOf, save } from './drafts.js';
import { absent, isEditable, plainText } from './entry.js';
import { redraw } from './feeds.js';
import { describeEntry, duration, secondsUntil } from './format.js';
import { databaseOf, link, nameInDatabase, prefixOf } from './names.js';
import { mayWrite, obstacleTo } from './present.js';

/**
 * @typedef {import('./drafts.js').Draft} Draft
 * @param {{place: string, draft: Draft, name: string, isNew?: boolean, onClosed: (savedKey?: string) => void}} props
 * `name` is the key; of a new one, its beginning. `onClosed` is called only while the editor is on the screen.
 */
export function Editor({ place, draft, name, isNew, onClosed }) {
  const { changes, newer } = draft;
  const form = useRef(/** @type {HTMLFormElement | null} */ (null));
  useLayoutEffect(() => {
    drafts.set(place, Object.assign(draft, { address: location.hash }));
    /** @type {HTMLElement | undefined} */ (form.current?.elements[1])?.focus(); // the first after the fieldset
    return () => {
      if (!isChanged(draft)) drafts.delete(place);
    };
  }, []);

  const { text, contentType } = keptOf(draft);
  const unchanged = { name: nameInDatabase(name), text: text?.replace(/\r\n?/g, '\n'), contentType, ttl: '' };
  /** @type {(field: keyof Draft['changes'], value: string) => void} */
  const set = (field, value) => {
    changes[field] = value;
    if (value === unchanged[field]) delete changes[field];
    redraw();
  };
  /** @param {keyof Draft['changes']} field */
  const bind = field => ({
    spellcheck: false,
    value: changes[field] ?? unchanged[field],
    onInput: (/** @type {{target: HTMLInputElement}} */ event) => set(field, event.target.value),
  });

  const key = prefixOf(databaseOf(name)) + (changes.name ?? unchanged.name);
  const obstacle = mayWrite(key) ? obstacleTo('write') : 'this token may not write this key';
  /** @param {string} [savedKey] */
  const close = savedKey => {
    drafts.delete(place);
    dismiss(place);
    if (form.current) onClosed(savedKey);
  };
  const store = async () => {
    await save(key, draft);
    close(key);
    return isNew || isChanged(draft) ? 'Saved.' : 'Nothing was changed.';
  };
  const submit = () => !obstacle && form.current?.reportValidity() && act(place, 'Saving', store);
  /** @param {KeyboardEvent} event */
  const onKeyDown = event => event.key === 'Enter' && event.target instanceof HTMLInputElement && submit();
  const { expiresAt } = newer ?? draft.base;
  const insistence = keepsValue(draft) ? 'Save anyway' : 'Replace it with mine';
  const staysForever = changes.ttl === 'none';
  const remaining = expiresAt && !staysForever ? `unchanged: ${duration(secondsUntil(expiresAt))}` : 'never';
  return html`
    ${newer && html`<${Conflict} newer=${newer} />`}
    <form ref=${form} onKeyDown=${onKeyDown} onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
      <fieldset disabled=${isRunning(place)}>
        ${isNew && html`<label>Key <input class="key" autocapitalize="off" ...${bind('name')} /></label>`}
        ${isEditable(draft.base) && html`<label>Value <textarea rows="12" ...${bind('text')} /></label>`}
        <div class="fields">
          ${isEditable(draft.base) && html`<label>Type <input list="types" ...${bind('contentType')} /></label>`}
          <label>Expires after seconds <input type="number" min="1" disabled=${staysForever} ...${bind('ttl')}
            value=${staysForever ? '' : (changes.ttl ?? '')} placeholder=${remaining} /></label>
          <datalist id="types"><option value=${plainText} /><option value="application/json" /></datalist>
        </div>
        ${
          (expiresAt || staysForever) &&
          html`<label class="switch"><input type="checkbox" checked=${staysForever}
            onChange=${() => set('ttl', staysForever ? '' : 'none')} /> Remove the expiry</label>`
        }
      </fieldset>
      <p class="buttons">
        <${Button} place=${place} run=${close}>${newer ? 'Take theirs' : 'Cancel'}<//>
        <${Button} place=${place} obstacle=${obstacle} kind=${newer ? 'danger' : 'main'} run=${submit}>
          ${newer ? insistence : 'Save'}
        <//>
      </p>
      <${Obstacle} reason=${obstacle} />
    </form>`;
}

/** @param {{newer: import('./entry.js').Entry}} props */
const Conflict = ({ newer }) => html`
  <div class="conflict">
    <p><b>${newer.version ? 'Another client has changed this key' : 'This key was deleted, or has expired'}.</b></p>
    ${newer.version && html`<p class="hint">${describeEntry(newer)}</p><${Content} entry=${newer} />`}
  </div>`;

/** A form for a key that does not exist yet. @param {{prefix: string}} props */
export function NewKey({ prefix }) {
  const place = `New key ${prefix}`.trim();
  const { current: draft } = useRef(drafts.get(place) ?? { base: absent, changes: {} });
  /** @param {string} [key] */
  const onClosed = key => location.assign(link(key ? { key } : { prefix }));
  return html`
    <section class="card value" aria-label="New key">
      <h2>New key${databaseOf(prefix) > 0 && ` in database ${databaseOf(prefix)}`}</h2>
      <${Editor} place=${place} draft=${draft} name=${prefix} isNew onClosed=${onClosed} />
      <${Outcome} place=${place} />
    </section>`;
}
