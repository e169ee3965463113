// The card of one key. It follows the key's changes, and offers its actions.

import { html, useLayoutEffect, useRef } from './vendor.js';
import { act, Button, dismiss, Obstacle, Outcome } from './actions.js';
import { ApiError, write } from './api.js';
import { Content } from './content.js';
import { download } from './download.js';
import { drafts } from './drafts.js';
import { Editor } from './editor.js';
import { Elements } from './elements.js';
import { conditionOf, isEditable, pathOf, readEntryOrCopy } from './entry.js';
import { useFeed } from './feeds.js';
import { collectionOf, describeEntry } from './format.js';
import { History } from './history.js';
import { nameInDatabase } from './names.js';
import { mayWrite, obstacleTo, Unknown } from './present.js';

/** The name of a key's draft, action and feed. */
export const placeOf = key => `Key ${key}`;

export function Value({ name }) {
  const place = placeOf(name);
  const feed = useFeed(place, 1_000, known => readEntryOrCopy(name, known));
  const entry = feed.value;
  const draft = drafts.get(place);
  const card = useRef();
  const focus = () => card.current.focus({ preventScroll: true });
  useLayoutEffect(() => {
    scrollTo(0, 0); // the link to the key can be far down in a list
    if (!draft) focus();
  }, []);

  const body = () => {
    if (draft) return html`<${Editor} place=${place} draft=${draft} name=${name} onClosed=${focus} />`;
    if (!entry) return null;
    if (!entry.version) return html`<p role="status">This key does not exist.</p>`;
    return html`
      <${collectionOf(entry.contentType) ? Elements : Content} name=${name} entry=${entry} />
      <${Actions} place=${place} name=${name} entry=${entry} />`;
  };
  return html`
    <section class="card value" aria-label="Value" tabindex="-1" ref=${card}>
      <h2 class="key">${nameInDatabase(name)}</h2>
      ${!entry && html`<${Unknown} feed=${feed} />`}
      ${entry?.version && html`<p class="hint">${describeEntry(entry)}</p>`}
      ${entry?.isStale && html`<p class="failure" role="status">No master answers. This cached entry may be old.</p>`}
      ${body()}
      <${Outcome} key="outcome" place=${place} />
    </section>
    ${entry && !entry.isStale && html`<${History} place=${place} name=${name} entry=${entry} />`}`;
}

function Actions({ place, name, entry }) {
  const obstacle = entry.isStale ? 'no master answers' : obstacleTo('write');
  const edit = () => {
    drafts.set(place, { base: entry, changes: {} });
    dismiss(place);
  };
  const remove = headers => async report => {
    await write(pathOf(name), { method: 'DELETE', headers }).catch(error => {
      if (error.status !== 412) throw error;
      report({ next: { label: 'Delete anyway', run: () => act(place, 'Deleting', remove({})) } });
      throw new ApiError(412, error.type, 'another client has changed this key meanwhile');
    });
    return 'Deleted.';
  };
  const question = {
    title: `Delete ${nameInDatabase(name)}?`,
    text: 'The value is deleted on all nodes.',
    action: 'Delete',
    isDangerous: true,
  };
  const saveAsFile = async report => {
    await download(pathOf(name), 'GET', nameInDatabase(name), report);
    return 'The browser has the value.';
  };
  const button = (text, props) => html`<${Button} place=${place} ...${props}>${text}<//>`;
  const editText = isEditable(entry) ? 'Edit' : 'Change the expiry';
  const confirmDelete = () => act(place, 'Deleting', remove(conditionOf(entry)), question);
  return html`
    <p class="buttons">
      ${mayWrite(name) && button(editText, { kind: 'main', obstacle, run: edit })}
      ${!collectionOf(entry.contentType) && button('Download', { run: () => act(place, 'Downloading', saveAsFile) })}
      ${mayWrite(name) && button('Delete', { obstacle: obstacleTo('delete'), run: confirmDelete })}
    </p>
    ${mayWrite(name) && html`<${Obstacle} reason=${obstacle} />`}`;
}
