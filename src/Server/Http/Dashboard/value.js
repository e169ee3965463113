// One value: shown as text, JSON, image or bytes, and edited so that nobody's change is overwritten.

import { html, useEffect, useRef, useState } from './vendor.js';
import { ApiError, send, write } from './api.js';
import { follow } from './changes.js';
import { ask, Failure } from './dialogs.js';
import { useThrottled } from './feeds.js';
import { bytes, duration } from './format.js';

const shownBytes = 256 * 1024; // longer values are shown in part, and cannot be edited here
const hexBytes = 1024;
const retryMs = 3_000;
const types = ['text/plain; charset=utf-8', 'application/json'];

function pathOf(key) {
  // Browsers remove these from every address, also if they are percent-encoded.
  if (key === '.' || key === '..') throw new ApiError(400, 'bad-request', 'a browser cannot request this key; use diststore get');
  return `/v1/kv/${encodeURIComponent(key)}`;
}

async function read(key) {
  const get = headers => send(pathOf(key), { headers: { Accept: 'application/json, */*', ...headers } }); // a hash comes as JSON
  const range = { Range: `bytes=0-${shownBytes - 1}` };
  let isOld = false;
  const response = await get(range).catch(error => {
    if (error.status === 416) return get({}); // an empty value has no byte to ask for
    if (error.status !== 503) throw error;
    isOld = true;
    return get({ ...range, 'Cache-Control': 'max-stale' });
  });
  const data = new Uint8Array(await response.arrayBuffer());
  const type = response.headers.get('Content-Type') ?? '';
  const expiresIn = response.headers.get('Diststore-Expires-In');
  const size = Number(response.headers.get('Content-Range')?.split('/')[1] ?? data.length);
  const text = textOf(data, type, size === data.length);
  return {
    data,
    type,
    isOld,
    size,
    text,
    etag: response.headers.get('ETag'),
    expiresIn: expiresIn === null ? null : Math.ceil(Number(expiresIn)),
  };
}

// The text, or null if the bytes are none.
function textOf(data, type, isWhole) {
  if (type.startsWith('image/') && !type.startsWith('image/svg')) return null;
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(data, { stream: !isWhole });
    return /[\0-\x08\x0e-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

// A text field returns only line feeds. A line gets the end that it had, and a changed one the end of the line at its place.
function withLineEndsOf(original, edited) {
  const lines = [...original.matchAll(/([^\r\n]*)(\r\n?|\n|$)/g)].filter(([, , end]) => end);
  const ends = Map.groupBy(lines.toReversed(), ([, line]) => line);
  const parts = edited.split(/\r\n?|\n/);
  const endOf = (line, index) => (ends.get(line)?.pop() ?? lines[index] ?? lines.at(-1))?.[2] ?? '\n';
  return parts.map((line, index) => (index < parts.length - 1 ? line + endOf(line, index) : line)).join('');
}

function problemWith(text, type) {
  if (!/\bjson\b/.test(type)) return null;
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return new ApiError(400, 'bad-request', `this is no valid JSON (${error.message})`);
  }
}

const save = (key, { text, type, ttl }, condition) =>
  write(pathOf(key) + (ttl ? `?ttl=${encodeURIComponent(ttl)}` : ''), {
    method: 'PUT',
    body: text,
    headers: { 'Content-Type': type, ...condition },
  });

/** A key with its value. It follows the key's changes. */
export function Value({ name, canWrite, onChanged, onClosed }) {
  const [value, setValue] = useState(null);
  const [error, setError] = useState(null);
  const [draft, setDraft] = useState(null);
  const [newer, setNewer] = useState(null); // what another client wrote while this page was editing
  const loads = useRef(0);

  // Returns the value, { isDeleted: true }, or { failed: STATUS } if it is not known.
  const load = async () => {
    const load = ++loads.current;
    try {
      const found = await read(name);
      if (load === loads.current) {
        setError(null);
        setValue(found);
      }
      return found;
    } catch (failure) {
      if (load === loads.current) setError(failure);
      return failure.status === 404 ? { isDeleted: true } : { failed: failure.status };
    }
  };
  const loadSoon = useThrottled(load);
  useEffect(() => {
    const ended = new AbortController();
    const start = async () => {
      // During a failover there may be only an old copy, or no answer at all.
      let found = await load();
      while (found?.isOld || [0, 503].includes(found?.failed)) {
        await new Promise(resolve => setTimeout(resolve, retryMs));
        if (ended.signal.aborted) return;
        found = await load();
      }
      if (found.etag) await follow(`key=${encodeURIComponent(name)}`, found.etag.replaceAll('"', ''), loadSoon, ended.signal);
    };
    start().catch(setError);
    return () => ended.abort();
  }, []);

  const attempt = async action => {
    try {
      setError(null);
      await action();
      onChanged();
    } catch (failure) {
      const found = failure.status === 412 && (await load());
      if (found?.failed !== undefined) return; // its error is shown
      if (found && draft) setNewer(found);
      else setError(found ? new ApiError(412, failure.type, 'another client has just changed this key') : failure);
    }
  };
  const store = etag =>
    attempt(async () => {
      const problem = problemWith(draft.text, draft.type);
      if (problem) throw problem;
      const text = withLineEndsOf(value.text ?? '', draft.text);
      await save(name, { ...draft, text }, etag ? { 'If-Match': etag } : { 'If-None-Match': '*' });
      setDraft(null);
      setNewer(null);
      await load();
    });
  const remove = async () => {
    if (
      await ask({
        title: `Delete ${name}?`,
        text: 'The value is deleted on all nodes. This cannot be undone.',
        action: 'Delete',
        isDangerous: true,
      })
    ) {
      await attempt(async () => {
        await write(pathOf(name), { method: 'DELETE', headers: { 'If-Match': value.etag } });
        onClosed();
      });
    }
  };

  const edit = () => setDraft({ text: value.text, type: value.type, ttl: value.expiresIn ?? '', etag: value.etag });
  const canEdit = canWrite && value && value.text !== null && value.size <= shownBytes && !value.type.startsWith('application/vnd.diststore.');
  const isGone = error?.status === 404;
  return html`
    <section class="card value" aria-label="Value">
      <h2 class="key">${name}</h2>
      ${
        value &&
        !isGone &&
        html`<p class="hint">
        ${value.type || 'no type'}, ${bytes(value.size)}, version ${value.etag?.replaceAll('"', '') ?? 'none'}${
          value.expiresIn !== null && `, expires in ${duration(value.expiresIn)}`
        }
      </p>`
      }
      ${isGone ? html`<p role="alert">This key does not exist.</p>` : html`<${Failure} error=${error} />`}
      ${value?.isOld && html`<p class="failure" role="status">No master answers. This copy may be old.</p>`}
      ${
        newer &&
        html`<${Conflict} newer=${newer} onTake=${() => {
          setDraft(null);
          setNewer(null);
        }} onKeep=${() => store(newer.etag)} />`
      }
      ${
        draft
          ? html`<${Editor} draft=${draft} onInput=${setDraft} onSave=${() => store(draft.etag)} onCancel=${() => {
              setDraft(null);
              setNewer(null);
              setError(null);
            }} />`
          : value &&
            !isGone &&
            html`
          <${Content} value=${value} />
          <p class="buttons">
            ${canEdit && html`<button class="main" onClick=${edit}>Edit</button>`}
            ${canWrite && html` <button onClick=${remove}>Delete</button>`}
          </p>`
      }
    </section>`;
}

const Conflict = ({ newer, onTake, onKeep }) => html`
  <div class="conflict" role="alert">
    <p><b>Another client has ${newer.isDeleted ? 'deleted' : 'changed'} this key</b> since you began to edit it. Nothing of yours was saved yet.</p>
    ${!newer.isDeleted && html`<${Content} value=${newer} />`}
    <p class="buttons"><button onClick=${onTake}>Take theirs</button> <button class="danger" onClick=${onKeep}>Replace it with mine</button></p>
  </div>`;

function Editor({ draft, onInput, onSave, onCancel }) {
  const set = change => onInput({ ...draft, ...change });
  return html`
    <form onSubmit=${event => {
      event.preventDefault();
      onSave();
    }}>
      <label>Value <textarea rows="12" spellcheck=${false} value=${draft.text} onInput=${event => set({ text: event.target.value })}></textarea></label>
      <div class="fields">
        <label>Type <input list="types" value=${draft.type} onInput=${event => set({ type: event.target.value })} /></label>
        <label>Expires after seconds <input type="number" min="1" value=${draft.ttl} placeholder="never"
          onInput=${event => set({ ttl: event.target.value })} /></label>
        <datalist id="types">${types.map(type => html`<option value=${type} />`)}</datalist>
      </div>
      <p class="buttons"><button type="button" onClick=${onCancel}>Cancel</button> <button class="main">Save</button></p>
    </form>`;
}

/** A form for a key that does not exist yet. */
export function NewKey({ prefix, onSaved }) {
  const [key, setKey] = useState(prefix);
  const [draft, setDraft] = useState({ text: '', type: types[0], ttl: '' });
  const [error, setError] = useState(null);
  const create = async () => {
    try {
      const problem = key === '' ? new ApiError(400, 'bad-request', 'the key has no name') : problemWith(draft.text, draft.type);
      if (problem) throw problem;
      await save(key, draft, { 'If-None-Match': '*' });
      onSaved(key);
    } catch (failure) {
      setError(failure.status === 412 ? new ApiError(412, failure.type, 'this key exists already') : failure);
    }
  };
  return html`
    <section class="card value" aria-label="New key">
      <h2>New key</h2>
      <label>Key <input class="key" value=${key} spellcheck=${false} autocapitalize="off" onInput=${event => setKey(event.target.value)} /></label>
      <${Failure} error=${error} />
      <${Editor} draft=${draft} onInput=${setDraft} onSave=${create} onCancel=${() => history.back()} />
    </section>`;
}

function Content({ value: { data, text, type, size } }) {
  const [image, setImage] = useState(null);
  const isImage = type.startsWith('image/') && size <= data.length;
  useEffect(() => {
    if (!isImage) return undefined;
    const url = URL.createObjectURL(new Blob([data], { type }));
    setImage(url);
    return () => URL.revokeObjectURL(url);
  }, [data]);
  const rest = size > data.length && html`<p class="soft">The first ${bytes(data.length)} of ${bytes(size)}.</p>`;
  if (isImage) return image && html`<img src=${image} alt="The value" />`;
  if (text === null)
    return html`<pre class="hex">${hex(data)}</pre>${size > hexBytes && html`<p class="soft">The first ${bytes(hexBytes)} of ${bytes(size)}.</p>`}`;
  return html`<pre tabindex="0">${size === 0 ? '(empty)' : pretty(text, type)}</pre>${rest}`;
}

// Indents JSON by its tokens. JSON.parse would change long numbers.
function pretty(text, type) {
  if (problemWith(text, type) || !/\bjson\b/.test(type)) return text;
  let depth = 0;
  const line = () => `\n${'  '.repeat(depth)}`;
  return text
    .match(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g)
    .map(token => {
      if (token === '{' || token === '[') return (depth++, token + line());
      if (token === '}' || token === ']') return (depth--, line() + token);
      return token === ',' ? token + line() : token === ':' ? ': ' : token;
    })
    .join('');
}

function hex(data) {
  const lines = [];
  for (let at = 0; at < Math.min(data.length, hexBytes); at += 16) {
    const row = [...data.subarray(at, at + 16)];
    const digits = row
      .map(byte => byte.toString(16).padStart(2, '0'))
      .join(' ')
      .padEnd(47);
    lines.push(
      `${at.toString(16).padStart(4, '0')}  ${digits}  ${row.map(byte => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : '·')).join('')}`,
    );
  }
  return lines.join('\n');
}
