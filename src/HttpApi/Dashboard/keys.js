// The keys as folders, split at slashes and colons, or the keys that match a pattern.

import { html, useState } from './vendor.js';
import { writesDone } from './api.js';
import { LiveChanges } from './changes.js';
import { Deployments } from './deployments.js';
import { drafts, isChanged } from './drafts.js';
import { NewKey } from './editor.js';
import { feedOf } from './feeds.js';
import { count, expiry, secondsUntil, typeAndLength } from './format.js';
import { ListEnd, useList } from './lists.js';
import { databaseOf, folderOf, link, nameInDatabase, prefixOf } from './names.js';
import { isNew, mayWrite, rules, useDatabases } from './present.js';
import { addKeys, searchFor } from './search.js';
import { placeOf, Value } from './value.js';

export function KeysPage({ parameters }) {
  const key = parameters.get('key');
  const match = parameters.get('match');
  const start = rules().length === 1 ? rules()[0].prefix : prefixOf(databaseOf(rules()[0].prefix));
  const prefix = match?.split(/[*?[\\]/)[0] ?? parameters.get('prefix') ?? (key ? folderOf(key) : start);
  const search = match ? { match } : { prefix }; // all listed keys begin with `prefix`
  const database = databaseOf(prefix);
  const [isLive, setLive] = useState(false);
  const version = `${writesDone} ${isNew()} ${feedOf(placeOf(key))?.last?.version}`;
  const list = useList(link(search), version, found => addKeys({ prefix, match }, found));

  // An expiry may have been extended, and the folder of an expired key may have others.
  if (!list.isReading && list.rows?.some(row => row.expiresAt && secondsUntil(row.expiresAt) === 0)) list.refresh();

  const isOpen = key !== null || parameters.has('new');
  const writable = [prefix, ...rules().map(rule => rule.prefix)].find(one => one.startsWith(prefix) && mayWrite(one));
  const unsaved = [...drafts].filter(([, draft]) => isChanged(draft) && draft.address !== location.hash);
  const details = () => {
    if (parameters.has('new')) return html`<${NewKey} key=${prefix} prefix=${prefix} />`;
    if (key === null) return !isLive && html`<p class="soft empty">Choose a key to see its value.</p>`;
    return html`<${Value} key=${key} name=${key} />`;
  };
  return html`
    <h1>Keys</h1>
    <${Path} prefix=${prefix} />
    <div class="tools">
      <${Databases} chosen=${database} />
      <label class="search">Search <input type="search" value=${nameInDatabase(match ?? prefix)}
        placeholder="a prefix, or a pattern with * or ?"
        spellcheck=${false} autocapitalize="off"
        onInput=${event => location.replace(link(searchFor(prefixOf(database) + event.target.value)))} /></label>
      <label class="switch"><input type="checkbox" checked=${isLive}
        onChange=${event => setLive(event.target.checked)} /> Live changes</label>
      ${writable !== undefined && html`<a class="button" href=${link({ prefix: writable, new: '' })}>New key</a>`}
      ${unsaved.map(([place, { address }]) => html`<a class="unsaved" href=${address}>Not saved: ${place}</a>`)}
    </div>
    <div class="row browser ${isOpen ? 'open' : ''}">
      <section class="card" aria-label="Keys">
        <ul class="keys">
          ${list.rows?.map(row => listItem(row, search, key))}
        </ul>
        <${ListEnd} list=${list} none=${emptyText(search)} />
      </section>
      <div class="column">
        ${details()}
        ${!isOpen && !match && html`<${Deployments} key=${`deployments ${prefix}`} prefix=${prefix} />`}
        ${isLive && html`<${LiveChanges} key="live" search=${{ prefix, match }} onChange=${list.refresh} />`}
      </div>
    </div>`;
}

function emptyText({ match, prefix }) {
  if (match) return `No key matches ${nameInDatabase(match)}`;
  return nameInDatabase(prefix) ? `No key begins with ${nameInDatabase(prefix)}` : 'This database has no keys.';
}

// The choice of a database. It is hidden if there is none. A token with a prefix may not count keys.
function Databases({ chosen }) {
  const counts = useDatabases().value?.keys ?? [];
  const used = [...counts.keys()].filter(number => counts[number] > 0);
  const databases = [...new Set([chosen, ...used, ...rules().map(rule => databaseOf(rule.prefix))])].sort(
    (a, b) => a - b,
  );
  if (databases.every(number => number === 0)) return null;
  const size = keys => keys !== undefined && ` (${count(keys)} ${keys === 1 ? 'key' : 'keys'})`;
  return html`
    <label class="choice">Database <select value=${chosen}
      onChange=${event => location.assign(link({ prefix: prefixOf(event.target.value) }))}>
      ${databases.map(number => html`<option value=${number}>${number}${size(counts[number])}</option>`)}
    </select></label>`;
}

function listItem(row, search, openKey) {
  const { match, prefix } = search;
  if (row.folder !== undefined) {
    return html`
      <li key=${row.folder}>
        <a class="folder" href=${link({ prefix: row.folder })}>${nameOf(row.folder, prefix)}</a>
      </li>`;
  }
  return html`
    <li key=${row.key}>
      <a aria-current=${row.key === openKey ? 'true' : null} href=${link({ key: row.key, ...search })}>
        ${match || row.isEncoded ? nameInDatabase(row.key) : nameOf(row.key, prefix)}
      </a>
      <small>${typeAndLength(row)}${expiry(row.expiresAt)}</small>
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
