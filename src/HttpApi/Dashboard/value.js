// One value: shown as text, JSON, image or bytes, and edited without overwriting another client's change.

import { html, useEffect, useRef, useState } from './vendor.js';
import { ApiError, send, write } from './api.js';
import { follow } from './changes.js';
import { ask, Failure } from './dialogs.js';
import { Elements } from './elements.js';
import { useThrottled } from './feeds.js';
import { bytes, collectionOf, duration, typeAndLength } from './format.js';
import { nameInDatabase } from './names.js';

const shownBytes = 256 * 1024; // longer values are shown in part, and cannot be edited here
const hexBytes = 1024;
const retryMs = 3_000;
const types = ['text/plain; charset=utf-8', 'application/json'];

function pathOf(key) {
  // Browsers remove these from every address, also if they are percent-encoded.
  if (key === '.' || key === '..') {
    throw new ApiError(400, 'bad-request', 'a browser cannot request this key; use diststore get');
  }
  return `/v1/kv/${encodeURIComponent(key)}`;
}

async function read(key) {
  const get = headers =>
    send(pathOf(key), { headers }).catch(error => {
      if (error.type !== 'paged-key') throw error;
      return send(pathOf(key), { method: 'HEAD', headers }); // its media type has its type and length
    });
  const range = { Range: `bytes=0-${shownBytes - 1}` };
  let isStale = false;
  const response = await get(range).catch(error => {
    if (error.status === 416) return get({}); // an empty value has no byte to ask for
    if (error.status !== 503) throw error;
    isStale = true;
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
    isStale,
    size,
    text,
    etag: response.headers.get('ETag')?.replace('W/', '') ?? null, // a proxy that compresses makes it weak
    expiresIn: expiresIn === null ? null : Math.ceil(Number(expiresIn)),
  };
}

// Returns the type for the preview of an image, or undefined. The address of a preview has the dashboard's origin, so
// a type that can carry a script, such as SVG, could read the access token.
function rasterTypeOf(type) {
  const essence = type.split(';')[0].trim().toLowerCase();
  return ['image/png', 'image/jpeg', 'image/gif', 'image/webp', 'image/avif'].find(raster => raster === essence);
}

// Returns the bytes as text, or null if they are not text.
function textOf(data, type, isWhole) {
  if (rasterTypeOf(type)) return null;
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(data, { stream: !isWhole });
    return /[\0-\x08\x0e-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

// Restores the line ends of the original, because a text field returns only line feeds. An unchanged line gets the end
// that it had. A changed line gets the end of the original line with the same number, or else of the last one.
function withLineEndsOf(original, edited) {
  const originalLines = [...original.matchAll(/([^\r\n]*)(\r\n?|\n|$)/g)]
    .map(([, text, end]) => ({ text, end }))
    .filter(line => line.end !== '');
  const unusedByText = Map.groupBy(originalLines.toReversed(), line => line.text); // reversed, so pop gives the first
  const editedLines = edited.split(/\r\n?|\n/);
  const lastLine = editedLines.pop(); // it has no end
  let result = '';
  for (const [index, text] of editedLines.entries()) {
    const unchanged = unusedByText.get(text)?.pop();
    const source = unchanged ?? originalLines[index] ?? originalLines.at(-1);
    result += text + (source?.end ?? '\n');
  }
  return result + lastLine;
}

// Returns an error if the type is JSON and the text is not valid JSON, otherwise null.
function jsonErrorOf(text, type) {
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
  const [newer, setNewer] = useState(null); // the value that another client wrote while the user was editing
  const latestLoad = useRef(0); // only the latest load may show its result

  // Returns the value, { isDeleted: true }, or { failed: STATUS } if it is not known.
  const load = async () => {
    latestLoad.current++;
    const thisLoad = latestLoad.current;
    try {
      const found = await read(name);
      if (thisLoad === latestLoad.current) {
        setError(null);
        setValue(found);
      }
      return found;
    } catch (failure) {
      if (thisLoad === latestLoad.current) setError(failure);
      return failure.status === 404 ? { isDeleted: true } : { failed: failure.status };
    }
  };
  const loadSoon = useThrottled(load);
  useEffect(() => {
    const ended = new AbortController();
    const start = async () => {
      // During a failover there may be only an old cached entry, or no answer at all.
      let found = await load();
      while (found?.isStale || [0, 503].includes(found?.failed)) {
        await new Promise(resolve => setTimeout(resolve, retryMs));
        if (ended.signal.aborted) return;
        found = await load();
      }
      if (!found.etag) return;
      const version = found.etag.replaceAll('"', '');
      await follow(`key=${encodeURIComponent(name)}`, version, loadSoon, ended.signal);
    };
    start().catch(setError);
    return () => ended.abort();
  }, []);

  // Runs a write. If another client has changed the key meanwhile, loads and shows that change.
  const attempt = async action => {
    try {
      setError(null);
      await action();
      onChanged();
    } catch (failure) {
      if (failure.status !== 412) {
        setError(failure);
        return;
      }
      const found = await load();
      if (found.failed !== undefined) return; // load has shown its error
      if (draft) setNewer(found);
      else setError(new ApiError(412, failure.type, 'another client has just changed this key'));
    }
  };
  const closeDraft = () => {
    setDraft(null);
    setNewer(null);
  };
  const store = etag =>
    attempt(async () => {
      const problem = jsonErrorOf(draft.text, draft.type);
      if (problem) throw problem;
      const text = withLineEndsOf(value.text ?? '', draft.text);
      await save(name, { ...draft, text }, etag ? { 'If-Match': etag } : { 'If-None-Match': '*' });
      closeDraft();
      await load();
    });
  const remove = async () => {
    const isConfirmed = await ask({
      title: `Delete ${name}?`,
      text: 'The value is deleted on all nodes. This cannot be undone.',
      action: 'Delete',
      isDangerous: true,
    });
    if (!isConfirmed) return;
    await attempt(async () => {
      await write(pathOf(name), { method: 'DELETE', headers: { 'If-Match': value.etag } });
      onClosed();
    });
  };

  const edit = () => setDraft({ text: value.text, type: value.type, ttl: value.expiresIn ?? '', etag: value.etag });
  const cancel = () => {
    closeDraft();
    setError(null);
  };
  const isGone = error?.status === 404;
  const exists = value && !isGone;
  const body = () => {
    if (draft) {
      return html`
        <${Editor} draft=${draft} onInput=${setDraft} onSave=${() => store(draft.etag)} onCancel=${cancel} />`;
    }
    if (!exists) return null;
    return html`
      <${collectionOf(value.type) ? Elements : Content} name=${name} version=${value.etag} value=${value} />
      <p class="buttons">
        ${canWrite && isEditable(value) && html`<button class="main" onClick=${edit}>Edit</button>`}
        ${canWrite && html` <button onClick=${remove}>Delete</button>`}
      </p>`;
  };
  return html`
    <section class="card value" aria-label="Value">
      <h2 class="key">${nameInDatabase(name)}</h2>
      ${exists && html`<p class="hint">${describe(value)}</p>`}
      ${isGone ? html`<p role="alert">This key does not exist.</p>` : html`<${Failure} error=${error} />`}
      ${value?.isStale && html`<p class="failure" role="status">No master answers. This cached entry may be old.</p>`}
      ${newer && html`<${Conflict} newer=${newer} onTake=${closeDraft} onKeep=${() => store(newer.etag)} />`}
      ${body()}
    </section>`;
}

function isEditable({ text, size, type }) {
  return text !== null && size <= shownBytes && !collectionOf(type);
}

function describe({ type, size, etag, expiresIn }) {
  const version = etag?.replaceAll('"', '') ?? 'none';
  const expiry = expiresIn === null ? '' : `, expires in ${duration(expiresIn)}`;
  const content = collectionOf(type) ? typeAndLength({ contentType: type }) : `${type || 'no type'}, ${bytes(size)}`;
  return `${content}, version ${version}${expiry}`;
}

const Conflict = ({ newer, onTake, onKeep }) => html`
  <div class="conflict" role="alert">
    <p>
      <b>Another client has ${newer.isDeleted ? 'deleted' : 'changed'} this key</b>
      ${' '}since you began to edit it. Nothing of yours was saved yet.
    </p>
    ${!newer.isDeleted && html`<${Content} value=${newer} />`}
    <p class="buttons">
      <button onClick=${onTake}>Take theirs</button>
      ${' '}<button class="danger" onClick=${onKeep}>Replace it with mine</button>
    </p>
  </div>`;

function Editor({ draft, onInput, onSave, onCancel }) {
  const set = change => onInput({ ...draft, ...change });
  return html`
    <form onSubmit=${event => {
      event.preventDefault();
      onSave();
    }}>
      <label>Value <textarea rows="12" spellcheck=${false} value=${draft.text}
        onInput=${event => set({ text: event.target.value })}></textarea></label>
      <div class="fields">
        <label>Type <input list="types" value=${draft.type}
          onInput=${event => set({ type: event.target.value })} /></label>
        <label>Expires after seconds <input type="number" min="1" value=${draft.ttl} placeholder="never"
          onInput=${event => set({ ttl: event.target.value })} /></label>
        <datalist id="types">${types.map(type => html`<option value=${type} />`)}</datalist>
      </div>
      <p class="buttons">
        <button type="button" onClick=${onCancel}>Cancel</button> <button class="main">Save</button>
      </p>
    </form>`;
}

/** A form for a key that does not exist yet. */
export function NewKey({ prefix, onSaved }) {
  const [key, setKey] = useState(prefix);
  const [draft, setDraft] = useState({ text: '', type: types[0], ttl: '' });
  const [error, setError] = useState(null);
  const create = async () => {
    try {
      if (key === '') throw new ApiError(400, 'bad-request', 'the key has no name');
      const problem = jsonErrorOf(draft.text, draft.type);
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
      <label>Key <input class="key" value=${key} spellcheck=${false} autocapitalize="off"
        onInput=${event => setKey(event.target.value)} /></label>
      <${Failure} error=${error} />
      <${Editor} draft=${draft} onInput=${setDraft} onSave=${create} onCancel=${() => history.back()} />
    </section>`;
}

function Content({ value: { data, text, type, size } }) {
  const [image, setImage] = useState(null);
  const rasterType = rasterTypeOf(type);
  const isImage = rasterType !== undefined && size <= data.length;
  useEffect(() => {
    if (!isImage) return undefined;
    const url = URL.createObjectURL(new Blob([data], { type: rasterType }));
    setImage(url);
    return () => URL.revokeObjectURL(url);
  }, [data]);
  const noteIfCut = shown => size > shown && html`<p class="soft">The first ${bytes(shown)} of ${bytes(size)}.</p>`;
  if (isImage) return image && html`<img src=${image} alt="The value" />`;
  if (text === null) return html`<pre class="hex">${hex(data)}</pre>${noteIfCut(hexBytes)}`;
  return html`<pre tabindex="0">${size === 0 ? '(empty)' : pretty(text, type)}</pre>${noteIfCut(data.length)}`;
}

// Indents JSON by its tokens. JSON.parse would change long numbers.
function pretty(text, type) {
  if (jsonErrorOf(text, type) || !/\bjson\b/.test(type)) return text;
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(depth)}`;
  const format = token => {
    switch (token) {
      case '{':
      case '[':
        depth++;
        return token + newLine();
      case '}':
      case ']':
        depth--;
        return newLine() + token;
      case ',':
        return token + newLine();
      case ':':
        return ': ';
      default:
        return token;
    }
  };

  // A token is a string, an empty object or array, a punctuation mark, or a number or literal.
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g);
  return tokens.map(format).join('');
}

function hex(data) {
  const lines = [];
  for (let at = 0; at < Math.min(data.length, hexBytes); at += 16) {
    const row = [...data.subarray(at, at + 16)];
    const digits = row
      .map(byte => byte.toString(16).padStart(2, '0'))
      .join(' ')
      .padEnd(47);
    const characters = row.map(byte => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : '·')).join('');
    const offset = at.toString(16).padStart(4, '0');
    lines.push(`${offset}  ${digits}  ${characters}`);
  }
  return lines.join('\n');
}
