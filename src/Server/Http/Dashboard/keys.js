// The keys as folders, split at slashes.

import { html, useEffect, useRef, useState } from './vendor.js';
import { useThrottled } from './feeds.js';
import { getJson } from './api.js';
import { LiveChanges } from './changes.js';
import { Failure } from './dialogs.js';
import { bytes } from './format.js';
import { NewKey, Value } from './value.js';

const pageRows = 100;
const lastInFolder = '\u{10FFFF}'; // sorts after the keys of a folder, so the next page begins behind it

const link = parameters => `#/keys?${new URLSearchParams(parameters)}`;

export function KeysPage({ parameters, canWrite }) {
  const key = parameters.get('key');
  const prefix = parameters.get('prefix') ?? (key ? key.slice(0, key.lastIndexOf('/') + 1) : '');
  const [isLive, setLive] = useState(false);
  const [list, refresh, more] = useList(prefix);
  const refreshSoon = useThrottled(refresh);
  return html`
    <h1>Keys</h1>
    <${Path} prefix=${prefix} />
    <div class="tools">
      <label class="search">Prefix <input type="search" value=${prefix} placeholder="all keys" spellcheck=${false} autocapitalize="off"
        onInput=${event => location.replace(link({ prefix: event.target.value }))} /></label>
      <label class="switch"><input type="checkbox" checked=${isLive} onChange=${event => setLive(event.target.checked)} /> Live changes</label>
      ${canWrite && html`<a class="button" href=${link({ prefix, new: '' })}>New key</a>`}
    </div>
    <div class="row browser ${key !== null || parameters.has('new') ? 'open' : ''}">
      <section class="card" aria-label="Keys">
        <${Failure} error=${list.error} />
        ${list.rows?.length === 0 && !list.error && html`<p class="soft">${prefix ? `No key begins with ${prefix}` : 'There are no keys yet.'}</p>`}
        <ul class="keys">
          ${list.rows?.map(
            row => html`
            <li key=${row.folder ?? row.key}>
              ${
                row.folder !== undefined
                  ? html`<a class="folder" href=${link({ prefix: row.folder })}>${nameOf(row.folder, prefix)}</a>`
                  : html`
                  <a aria-current=${row.key === key ? 'true' : null} href=${link({ key: row.key, prefix })}>${nameOf(row.key, prefix)}</a>
                  <small>${bytes(row.size)}</small>`
              }
            </li>`,
          )}
        </ul>
        ${list.next && html`<button onClick=${more}>Show more</button>`}
      </section>
      <div class="column">
        ${
          parameters.has('new')
            ? html`<${NewKey} prefix=${prefix} onSaved=${created => {
                refresh();
                location.hash = link({ key: created, prefix });
              }} />`
            : key !== null
              ? html`<${Value} key=${key} name=${key} canWrite=${canWrite} onChanged=${refresh} onClosed=${() => {
                  location.hash = link({ prefix });
                }} />`
              : !isLive && html`<p class="soft empty">Choose a key to see its value.</p>`
        }
        ${isLive && list.id && html`<${LiveChanges} key=${prefix} prefix=${prefix} since=${list.id} onChange=${refreshSoon} />`}
      </div>
    </div>`;
}

// The folders above the prefix, as links.
function Path({ prefix }) {
  const folders = prefix.split('/').slice(0, -1);
  return html`
    <nav class="path" aria-label="Folder">
      <a href="#/keys">All keys</a>
      ${folders.map((folder, index) => html` / <a href=${link({ prefix: `${folders.slice(0, index + 1).join('/')}/` })}>${folder || '(empty name)'}</a>`)}
    </nav>`;
}

const nameOf = (text, prefix) => text.slice(prefix.lastIndexOf('/') + 1) || '(empty name)';

function useList(prefix) {
  const [list, setList] = useState({});
  const wanted = useRef(prefix);
  wanted.current = prefix;
  const read = async (rows, after) => {
    const next = await readFolder(prefix, rows, after).catch(error => ({ error }));

    // While somebody types, answers for earlier prefixes still arrive. After a failure, the former rows stay.
    if (wanted.current === prefix) setList(former => (next.error && former.prefix === prefix ? { ...former, ...next } : { ...next, prefix }));
  };
  useEffect(() => {
    read([], null);
  }, [prefix]);
  return [list, () => read([], null), () => read(list.rows, list.next)];
}

// Returns up to pageRows more folders and keys. Each request skips the rest of a folder, however large that is.
async function readFolder(prefix, rows, after) {
  rows = [...rows];
  const end = rows.length + pageRows;
  let id = null;
  do {
    const page = await getJson(`/v1/kv?${new URLSearchParams({ prefix, limit: pageRows, ...(after !== null && { after }) })}`);
    id ??= page.id;
    for (const entry of page.keys) {
      const slash = entry.key.indexOf('/', prefix.length);
      const folder = slash < 0 ? undefined : entry.key.slice(0, slash + 1);
      if (folder === undefined || rows.at(-1)?.folder !== folder) rows.push({ ...entry, folder });
    }

    const folder = rows.at(-1)?.folder;
    after = page.next;
    if (after && folder !== undefined && after.startsWith(folder) && !after.startsWith(folder + lastInFolder)) after = folder + lastInFolder;
  } while (after && rows.length < end);
  return { rows, next: after, id };
}
