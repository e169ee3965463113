// A search for keys: by a prefix or a pattern, in one database, and within the rules of the access token.

import { pageRows } from './lists.js';
import { databaseOf, encodedOf, folderBelow, prefixOf } from './names.js';
import { listKeys, rules, scopesOf } from './present.js';

/** @typedef {{prefix: string, match?: string}} Search every key that is found begins with `prefix` */

const lastInFolder = '\u{10FFFF}'; // sorts after the keys of a folder, so the next page begins behind it

/** Returns the parameters of the address for the text of the search field. @param {string} text */
export const searchFor = text => (/[*?]|\[.+\]/.test(text) ? { match: text } : { prefix: text });

/** Adds the place of the Redis names that are stored in another form, unless the prefix has it. @param {string} prefix */
function allScopesOf(prefix) {
  const encoded = encodedOf(prefix);
  const isElsewhere = encoded && !encoded.startsWith(prefix) && rules().some(rule => encoded.startsWith(rule.prefix));
  return isElsewhere ? [...scopesOf(prefix), encoded] : scopesOf(prefix);
}

/**
 * Adds the next page of matches, or of the keys and folders below the prefix. It skips the rest of a folder or of
 * another database, however large that is.
 * @type {(search: Search, found: import('./lists.js').Rows) => Promise<import('./lists.js').Rows>}
 */
export async function addKeys({ prefix, match }, { rows, next = { scopes: allScopesOf(prefix), after: '' } }) {
  const [scope, ...others] = next.scopes;
  const isEncoded = scope === encodedOf(prefix);
  const pattern = match && isEncoded ? encodedOf(match) : match;
  const query = { prefix: scope, after: next.after };
  const page = await listKeys(pattern ? { ...query, match: pattern, limit: '1000' } : { ...query, limit: `${pageRows}` });
  rows = [...rows];
  for (const header of page.keys.filter(({ key }) => databaseOf(key) === databaseOf(prefix))) {
    const folder = match || isEncoded ? undefined : folderBelow(prefix, header.key);
    if (folder === undefined || rows.at(-1)?.folder !== folder) rows.push({ ...header, folder, isEncoded });
  }

  if (!page.next) return { rows, next: others.length > 0 ? { scopes: others, after: '' } : null };
  const database = databaseOf(page.next);
  const skipped = database === databaseOf(prefix) ? rows.at(-1)?.folder : prefixOf(database);
  const skips = skipped && page.next.startsWith(skipped) && !page.next.startsWith(skipped + lastInFolder);
  return { rows, next: { scopes: next.scopes, after: skips ? skipped + lastInFolder : page.next } };
}

/** Returns a test for the keys of a search. As in Redis, a pattern matches bytes. @param {Search} search */
export function matcherOf({ prefix, match }) {
  const bytesOf = (/** @type {string} */ text) => String.fromCharCode(...new TextEncoder().encode(text));
  const literal = (/** @type {string} */ byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`;
  /** @type {(all: string, escaped?: string, from?: string, to?: string) => string} */
  const ofMember = (all, escaped, from, to) =>
    from && to ? [from, to].sort().map(literal).join('-') : literal(escaped ?? all);
  /** @type {(all: string, escaped?: string, not?: string, members?: string) => string} */
  const ofPart = (all, escaped, not, members) => {
    if (members !== undefined) return `[${not}${members.replace(/\\(.)|(.)-(.)|./gs, ofMember)}]`;
    return { '*': '.*', '?': '.' }[all] ?? literal(escaped ?? all);
  };
  const pattern = new RegExp(`^${bytesOf(match ?? '*').replace(/\\(.)|\[(\^?)((?:\\.|[^\]])*)\]?|./gs, ofPart)}$`, 's');
  return (/** @type {string} */ key) => databaseOf(key) === databaseOf(prefix) && pattern.test(bytesOf(key));
}
