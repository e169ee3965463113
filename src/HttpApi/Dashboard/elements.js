// The elements of a Redis collection, page by page, and the groups of a stream.

import { html, useEffect, useState } from './vendor.js';
import { Failure } from './dialogs.js';
import { collectionOf, count } from './format.js';
import { ListEnd, useList } from './lists.js';
import { folderOf, link } from './names.js';
import { askPrimary } from './present.js';

const pageRows = 20;
const shownCharacters = 4_000;

const headings = {
  list: ['Element'],
  set: ['Member'],
  hash: ['Field', 'Value'],
  zset: ['Member', 'Score'],
  stream: ['Id', 'Fields'],
};

// These keys of BullMQ have only the ids of jobs. Each job is a hash in the same folder.
const jobIds = /:(wait|paused|active|delayed|prioritized|completed|failed)$/;

const textOf = part => (typeof part === 'string' ? part : `Base64: ${part.base64}`);

const folded = text =>
  text.length > shownCharacters
    ? html`<details><summary>${text.slice(0, 80)} … (${count(text.length)} characters)</summary>${text}</details>`
    : text;

const readElements = (name, offset, limit) =>
  askPrimary(`/v1/elements/${encodeURIComponent(name)}?offset=${offset}&limit=${limit}`);

/** The elements of a collection. They are read again when the entry changes. */
export function Elements({ name, entry: { version, contentType } }) {
  const [text, setText] = useState('');
  const { type, length } = collectionOf(contentType);
  const search = html`
    <label class="search">${headings[type][0]} contains <input type="search" value=${text} spellcheck=${false}
      autocapitalize="off" onInput=${event => setText(event.target.value)} /></label>`;
  return html`
    ${(length > pageRows || text) && search}
    <${text ? Matches : Pages} name=${name} version=${version} type=${type} text=${text} />`;
}

function Matches({ name, version, type, text }) {
  const list = useList(text, version, async ({ rows, next = 0 }) => {
    const page = await readElements(name, next, 1000);
    const end = page.offset + page.elements.length;
    const matches = rowsOf(page).filter(({ parts }) => textOf(parts[0]).includes(text));
    return { rows: [...rows, ...matches], next: end < page.length ? end : null };
  });
  return html`
    <${Table} name=${name} type=${type} rows=${list.rows ?? []} />
    <${ListEnd} list=${list} none="Nothing was found." />`;
}

function Pages({ name, version }) {
  const [offset, setOffset] = useState(0); // a negative one counts from the end
  const [page, setPage] = useState(null);
  const [error, setError] = useState(null);
  useEffect(() => {
    let isWanted = true;
    const show = (answer, failure) => {
      if (!isWanted) return;
      const isBeyondEnd = answer?.elements.length === 0 && answer.length > 0 && offset > 0; // the key has shrunk
      if (isBeyondEnd) setOffset(-pageRows);
      else if (answer) setPage(answer);
      setError(failure);
    };
    readElements(name, offset, pageRows).then(
      answer => show(answer, null),
      failure => show(null, failure),
    );
    return () => {
      isWanted = false;
    };
  }, [offset, version]);
  if (!page) return html`<${Failure} error=${error} />`;

  const end = page.offset + page.elements.length;
  const button = (text, to, isDisabled) =>
    html`<button disabled=${isDisabled} onClick=${() => setOffset(to)}>${text}</button>`;
  return html`
    <${Failure} error=${error} />
    ${page.groups?.length > 0 && html`<${Groups} groups=${page.groups} />`}
    ${
      page.elements.length < page.length &&
      html`
      <p class="buttons pages">
        ${button('First', 0, page.offset === 0)}
        ${button('Previous', Math.max(0, page.offset - pageRows), page.offset === 0)}
        ${button('Next', end, end >= page.length)}
        ${button('Last', -pageRows, end >= page.length)}
        ${page.type === 'list' && html`<small class="soft">Most job queues run the last element next.</small>`}
      </p>`
    }
    <${Table} name=${name} type=${page.type} rows=${rowsOf(page)} />`;
}

const rowsOf = page => page.elements.map((parts, index) => ({ rank: page.offset + index, parts }));

const Table = ({ name, type, rows }) => html`
  <table class="elements" aria-label="Elements">
    <thead><tr><th>#</th>${headings[type].map(heading => html`<th>${heading}</th>`)}</tr></thead>
    <tbody>
      ${rows.map(
        ({ rank, parts }) => html`
        <tr key=${rank}>
          <td>${count(rank)}</td>
          ${cellsOf(name, type, parts.map(textOf)).map(cell => html`<td>${cell}</td>`)}
        </tr>`,
      )}
    </tbody>
  </table>`;

function cellsOf(name, type, [first, ...rest]) {
  if (type === 'stream') {
    return [first, rest.map((part, index) => (index % 2 === 0 ? html`<b>${part}</b> ` : [folded(part), '\n']))];
  }

  const isJobId = type !== 'hash' && jobIds.test(name);
  return [
    isJobId ? html`<a href=${link({ key: folderOf(name) + first })}>${first}</a>` : folded(first),
    ...rest.map(folded),
  ];
}

const Groups = ({ groups }) => html`
  <table class="groups" aria-label="Groups">
    <thead><tr><th>Group</th><th>Consumers</th><th>Pending</th><th>Last delivered</th><th>Lag</th></tr></thead>
    <tbody>
      ${groups.map(parts => html`<tr>${parts.map(part => html`<td>${textOf(part) || '–'}</td>`)}</tr>`)}
    </tbody>
  </table>`;
