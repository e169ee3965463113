// The edits that are not saved yet. A draft holds only the fields that the user has changed, so a save changes no
// other. It belongs to a place, like an action, and stays while the user looks at other screens.

import { ApiError, write } from './api.js';
import { jsonErrorOf } from './content.js';
import { conditionOf, isEditable, pathOf, readEntry, replace } from './entry.js';

/**
 * @typedef {import('./entry.js').Entry} Entry
 * @typedef {object} Draft
 * @property {string} [address] the screen of its editor
 * @property {Entry} base the entry at the start of the edit
 * @property {Entry} [newer] what another client has stored since
 * @property {{name?: string, text?: string, contentType?: string, ttl?: string}} changes
 */

/** @type {Map<string, Draft>} */
export const drafts = new Map();

/** @param {Draft} draft */
export const isChanged = draft => Object.keys(draft.changes).length > 0;

/** True if the user has changed at most the expiry, and the value needs no writing. @param {Draft} draft */
export function keepsValue({ base, newer, changes }) {
  const mustReturn = newer && !newer.version && isEditable(base); // another client has deleted it
  return Boolean(base.version) && !mustReturn && changes.text === undefined && changes.contentType === undefined;
}

/** Returns the entry whose text and type stay, unless the user changes them. @param {Draft} draft */
export const keptOf = ({ base, newer }) => (newer?.version && isEditable(newer) ? newer : base);

/**
 * Saves a draft. If another client has changed the key, notes that entry in the draft. The next save replaces it.
 * @type {(key: string, draft: Draft) => Promise<void>}
 */
export async function save(key, draft) {
  await (keepsValue(draft) ? saveExpiry(key, draft) : saveValue(key, draft)).catch(async error => {
    if (error.status !== 412) throw error;
    if (!draft.base.version) throw new ApiError(412, error.type, 'this key exists already');
    draft.newer = await readEntry(key);
    throw new ApiError(412, error.type, 'the key has changed since you began to edit it');
  });
}

/** @type {(key: string, draft: Draft) => Promise<void>} */
async function saveExpiry(key, { base, newer, changes: { ttl } }) {
  // After the user has seen the conflict, there is no condition, because a busy key would never meet one.
  const headers = newer ? {} : conditionOf(base);
  if (ttl) await write(`${pathOf(key)}?${new URLSearchParams({ ttl })}`, { method: 'PATCH', headers });
}

/** @type {(key: string, draft: Draft) => Promise<void>} */
async function saveValue(key, draft) {
  const { base, changes } = draft;
  const kept = keptOf(draft);
  const body = changes.text === undefined ? (kept.text ?? '') : withLineEndsOf(base.text ?? '', changes.text);
  const contentType = changes.contentType ?? kept.contentType;

  // A value that was no valid JSON before, such as one with comments, could otherwise never be saved.
  const problem = jsonErrorOf(body, contentType);
  if (problem && !jsonErrorOf(kept.text ?? '', kept.contentType)) throw problem;
  await replace(key, draft.newer ?? base, { body, contentType, ttl: changes.ttl });
}

/**
 * Restores the line ends of the original, because a text field returns only line feeds. An unchanged line gets the end
 * that it had. A changed line gets the end of the original line with the same number, or else of the last one.
 * @type {(original: string, edited: string) => string}
 */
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
