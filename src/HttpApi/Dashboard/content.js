// Shows the bytes of a value: as text, JSON, an image, or in hexadecimal.

import { html, useEffect, useState } from './vendor.js';
import { ApiError } from './api.js';
import { bytes, collectionOf } from './format.js';

const hexBytes = 1024;

/**
 * Returns the type for the preview of an image, or undefined. The address of a preview has the dashboard's origin, so
 * a type that can carry a script, such as SVG, could read the access token.
 * @param {string} type
 */
function rasterTypeOf(type) {
  const essence = type.split(';')[0].trim().toLowerCase();
  return ['image/png', 'image/jpeg', 'image/gif', 'image/webp', 'image/avif'].find(raster => raster === essence);
}

/** Returns null unless it is text. @type {(data: Uint8Array, type: string, isWhole: boolean) => string | null} */
export function textOf(data, type, isWhole) {
  if (rasterTypeOf(type)) return null;
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(data, { stream: !isWhole });
    // eslint-disable-next-line no-control-regex
    return /[\0-\x08\x0e-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** True for a type of one JSON value. Others, such as application/stream+json, have one in each line. */
const isJson = (/** @type {string} */ type) => /[/+]json\s*(;|$)/i.test(type) && !/\/stream\+json/i.test(type);

/** Returns an error if the type is JSON and the text is not. @type {(text: string, type: string) => ApiError | null} */
export function jsonErrorOf(text, type) {
  if (!isJson(type)) return null;
  try {
    JSON.parse(text.replace(/^\uFEFF/, ''));
    return null;
  } catch (error) {
    return new ApiError(400, 'bad-request', `this is no valid JSON (${/** @type {Error} */ (error).message})`);
  }
}

/** @param {{entry: import('./entry.js').Entry}} props */
export function Content({ entry: { data, text, contentType: type, size } }) {
  const [image, setImage] = useState('');
  const rasterType = rasterTypeOf(type);
  const isImage = rasterType !== undefined && size <= data.length;
  useEffect(() => {
    if (!isImage) return undefined;
    const url = URL.createObjectURL(new Blob([data], { type: rasterType }));
    setImage(url);
    return () => URL.revokeObjectURL(url);
  }, [data]);
  if (collectionOf(type)) return null;
  /** @param {number} shown */
  const noteIfCut = shown => size > shown && html`<p class="soft">The first ${bytes(shown)} of ${bytes(size)}.</p>`;
  if (isImage) return image && html`<img src=${image} alt="The value" />`;
  if (text === null) return html`<pre class="hex" tabindex="0">${hex(data)}</pre>${noteIfCut(hexBytes)}`;
  return html`<pre tabindex="0">${size === 0 ? '(empty)' : pretty(text, type)}</pre>${noteIfCut(data.length)}`;
}

/** Indents JSON by its tokens. JSON.parse would change long numbers. @type {(text: string, type: string) => string} */
export function pretty(text, type) {
  if (jsonErrorOf(text, type) || !isJson(type)) return text;
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(depth)}`;
  /** @param {string} token */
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
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
  return tokens.map(format).join('');
}

/** @param {Uint8Array} data */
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
