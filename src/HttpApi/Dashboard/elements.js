// The elements of a Redis collection, page by page, and the groups of a stream.

import { html, useEffect, useState } from './vendor.js';
import { getJson } from './api.js';
import { Failure } from './dialogs.js';
import { count } from './format.js';
import { folderOf, link } from './names.js';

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

function textOf(part) {
  const text = typeof part === 'string' ? part : `Base64: ${part.base64}`;
  return text.length > shownCharacters ? `${text.slice(0, shownCharacters)} …` : text;
}

/** A page of elements. It is read again when `version` changes. */
export function Elements({ name, version }) {
  const [offset, setOffset] = useState(0); // a negative one counts from the end
  const [page, setPage] = useState(null);
  const [error, setError] = useState(null);
  useEffect(() => {
    let isWanted = true;
    const show = (answer, failure) => {
      if (!isWanted) return;
      if (answer) setPage(answer);
      setError(failure);
    };
    getJson(`/v1/elements/${encodeURIComponent(name)}?offset=${offset}&limit=${pageRows}`).then(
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
    <table class="elements" aria-label="Elements">
      <thead><tr><th>#</th>${headings[page.type].map(heading => html`<th>${heading}</th>`)}</tr></thead>
      <tbody>
        ${page.elements.map(
          (parts, index) => html`
          <tr key=${index}>
            <td>${count(page.offset + index)}</td>
            ${cellsOf(name, page.type, parts.map(textOf)).map(cell => html`<td>${cell}</td>`)}
          </tr>`,
        )}
      </tbody>
    </table>`;
}

function cellsOf(name, type, [first, ...rest]) {
  if (type === 'stream') {
    return [first, rest.map((part, index) => (index % 2 === 0 ? html`<b>${part}</b> ` : `${part}\n`))];
  }

  const isJobId = type !== 'hash' && jobIds.test(name);
  return [isJobId ? html`<a href=${link({ key: folderOf(name) + first })}>${first}</a>` : first, ...rest];
}

const Groups = ({ groups }) => html`
  <table class="groups" aria-label="Groups">
    <thead><tr><th>Group</th><th>Consumers</th><th>Pending</th><th>Last delivered</th><th>Lag</th></tr></thead>
    <tbody>
      ${groups.map(parts => html`<tr>${parts.map(part => html`<td>${textOf(part) || '–'}</td>`)}</tr>`)}
    </tbody>
  </table>`;
