// The keys as folders, split at slashes and colons, or the keys that match a pattern.

import { html, useEffect, useRef, useState } from './vendor.js';
import { useFeed, useThrottled } from './feeds.js';
import { getJson } from './api.js';
import { LiveChanges } from './changes.js';
import { Failure } from './dialogs.js';
import { count, duration, secondsUntil, typeAndLength } from './format.js';
import { databaseOf, folderBelow, folderOf, link, nameInDatabase, prefixOf } from './names.js';
import { NewKey, Value } from './value.js';

const pageRows = 100;
const maxSearchRequests = 200; // of 1,000 keys each
const lastInFolder = '\u{10FFFF}'; // sorts after the keys of a folder, so the next page begins behind it

export function KeysPage({ parameters, canWrite, tokenPrefix }) {
  const key = parameters.get('key');
  const match = parameters.get('match');
  const prefix = match?.split(/[*?[\\]/)[0] ?? parameters.get('prefix') ?? (key ? folderOf(key) : tokenPrefix);
  const search = match ? { match } : { prefix }; // all listed keys begin with `prefix`
  const database = databaseOf(prefix);
  const [isLive, setLive] = useState(false);
  const [list, refresh, more] = useList(search);
  const refreshSoon = useThrottled(refresh);
  const rows = list.rows?.filter(row => databaseOf(row.key) === database);
  const isEmpty = rows?.length === 0 && !list.error && !list.next;
  const isOpen = key !== null || parameters.has('new');

  // The value appears at the top of the page, but its link can be far down in a list.
  useEffect(() => {
    if (key !== null) scrollTo(0, 0);
  }, [key]);

  const onCreated = created => {
    refresh();
    location.hash = link({ key: created, ...search });
  };
  const onClosed = () => {
    location.hash = link(search);
  };
  const details = () => {
    if (parameters.has('new')) return html`<${NewKey} prefix=${prefix} onSaved=${onCreated} />`;
    if (key === null) return !isLive && html`<p class="soft empty">Choose a key to see its value.</p>`;
    return html`<${Value} key=${key} name=${key} canWrite=${canWrite} onChanged=${refresh} onClosed=${onClosed} />`;
  };
  return html`
    <h1>Keys</h1>
    <${Path} prefix=${prefix} />
    <div class="tools">
      <${Databases} chosen=${database} />
      <label class="search">Search <input type="search" value=${nameInDatabase(match ?? prefix)}
        placeholder="a prefix, or a pattern with *"
        spellcheck=${false} autocapitalize="off"
        onInput=${event => location.replace(link(searchFor(prefixOf(database) + event.target.value)))} /></label>
      <label class="switch"><input type="checkbox" checked=${isLive}
        onChange=${event => setLive(event.target.checked)} /> Live changes</label>
      ${canWrite && html`<a class="button" href=${link({ prefix, new: '' })}>New key</a>`}
    </div>
    <div class="row browser ${isOpen ? 'open' : ''}">
      <section class="card" aria-label="Keys">
        <${Failure} error=${list.error} />
        ${isEmpty && html`<p class="soft">${emptyText(search)}</p>`}
        <ul class="keys">
          ${rows?.map(row => listItem(row, search, key))}
        </ul>
        ${list.next && html`<button onClick=${more}>${match ? 'Search on' : 'Show more'}</button>`}
      </section>
      <div class="column">
        ${details()}
        ${
          isLive &&
          list.id &&
          html`<${LiveChanges} key=${prefix} prefix=${prefix} since=${list.id} onChange=${refreshSoon} />`
        }
      </div>
    </div>`;
}

const searchFor = text => (text.includes('*') ? { match: text } : { prefix: text });

function emptyText({ match, prefix }) {
  if (match) return `No key matches ${nameInDatabase(match)}`;
  return nameInDatabase(prefix) ? `No key begins with ${nameInDatabase(prefix)}` : 'This database has no keys.';
}

// The choice of a database. It is hidden if there is none, or if the access token may not count keys.
function Databases({ chosen }) {
  const { value } = useFeed('/v1/databases', 5_000);
  const databases = [...(value?.keys ?? []).entries()].filter(([number, keys]) => keys > 0 || number === chosen);
  if (databases.every(([number]) => number === 0)) return null;
  return html`
    <label class="choice">Database <select value=${chosen}
      onChange=${event => location.assign(link({ prefix: prefixOf(event.target.value) }))}>
      ${databases.map(
        ([number, keys]) => html`
        <option value=${number}>${number} (${count(keys)} ${keys === 1 ? 'key' : 'keys'})</option>`,
      )}
    </select></label>`;
}

function listItem(row, search, openKey) {
  const { match, prefix = '' } = search; // the folders of the former prefix stay until the matches arrive
  if (row.folder !== undefined) {
    return html`
      <li key=${row.folder}>
        <a class="folder" href=${link({ prefix: row.folder })}>${nameOf(row.folder, prefix)}</a>
      </li>`;
  }
  return html`
    <li key=${row.key}>
      <a aria-current=${row.key === openKey ? 'true' : null} href=${link({ key: row.key, ...search })}>
        ${match ? nameInDatabase(row.key) : nameOf(row.key, prefix)}
      </a>
      <small>${typeAndLength(row)}${row.expiresAt && `, expires in ${duration(secondsUntil(row.expiresAt))}`}</small>
    </li>`;
}

// The folders above the prefix, as links.
function Path({ prefix }) {
  const root = prefixOf(databaseOf(prefix));
  const folders = nameInDatabase(prefix).match(/[^/:]*[/:]/g) ?? [];
  const linkTo = index => link({ prefix: root + folders.slice(0, index + 1).join('') });
  return html`
    <nav class="path" aria-label="Folder">
      <a href=${link({ prefix: root })}>${root ? `Database ${databaseOf(root)}` : 'All keys'}</a>
      ${folders.map((folder, index) => html` › <a href=${linkTo(index)}>${folder}</a>`)}
    </nav>`;
}

const nameOf = (text, prefix) => text.slice(folderOf(prefix).length) || '(empty name)';

// Returns the rows for a prefix or a pattern, a function that reads them again, and a function that reads more.
function useList(search) {
  const [list, setList] = useState({});
  const address = link(search);
  const wanted = useRef(address);
  wanted.current = address;
  const isWanted = () => wanted.current === address;
  const read = async (rows, after) => {
    const { match, prefix } = search;
    const reading = match ? readMatches(match, rows, after, isWanted) : readFolder(prefix, rows, after);
    const next = await reading.catch(error => ({ error }));

    // While the user types, answers for earlier searches still arrive.
    if (!isWanted()) return;
    setList(former => {
      const keepsFormerRows = next.error && former.address === address;
      return keepsFormerRows ? { ...former, ...next } : { ...next, address };
    });
  };
  useEffect(() => {
    read([], null);
  }, [address]);
  return [list, () => read([], null), () => read(list.rows, list.next)];
}

// Returns about pageRows more keys that match. Stops earlier after maxSearchRequests, or if the user has typed on.
async function readMatches(match, rows, after, isWanted) {
  rows = [...rows];
  const end = rows.length + pageRows;
  let id = null;
  let requests = 0;
  do {
    const query = new URLSearchParams({ match, limit: 1000 });
    if (after !== null) query.set('after', after);
    const page = await getJson(`/v1/kv?${query}`);
    id ??= page.id;
    rows.push(...page.keys);
    after = page.next;
    requests++;
  } while (after && rows.length < end && requests < maxSearchRequests && isWanted());
  return { rows, next: after, id };
}

// Returns up to pageRows more folders and keys. Each request skips the rest of a folder, however large that is.
async function readFolder(prefix, rows, after) {
  rows = [...rows];
  const end = rows.length + pageRows;
  let id = null;
  do {
    const query = new URLSearchParams({ prefix, limit: pageRows });
    if (after !== null) query.set('after', after);
    const page = await getJson(`/v1/kv?${query}`);
    id ??= page.id;
    for (const entry of page.keys) {
      const folder = folderBelow(prefix, entry.key);
      if (folder === undefined || rows.at(-1)?.folder !== folder) rows.push({ ...entry, folder });
    }

    const folder = rows.at(-1)?.folder;
    after = page.next;
    const endsInFolder = after && folder !== undefined && after.startsWith(folder);
    if (endsInFolder && !after.startsWith(folder + lastInFolder)) after = folder + lastInFolder;
  } while (after && rows.length < end);
  return { rows, next: after, id };
}
