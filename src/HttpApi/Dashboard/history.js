// The history of a key: who changed it and when, the difference, and a way back to a former value.

import { html, useEffect, useMemo } from './vendor.js';
import { act, Button } from './actions.js';
import { ApiError } from './api.js';
import { pretty, textOf } from './content.js';
import { DeploymentNote, useDeployments } from './deployments.js';
import { drafts } from './drafts.js';
import { isEditable, replace } from './entry.js';
import { refreshFeed, useFeed } from './feeds.js';
import { bytes, moment } from './format.js';
import { nameInDatabase } from './names.js';
import { askPrimary, isNew, mayWrite, obstacleTo, Unknown } from './present.js';

/**
 * @typedef {import('./entry.js').Entry} Entry
 * @typedef {{version: string, contentType: string, size: number, kept: boolean, value?: string,
 *   expiresAt?: string}} Former
 * @typedef {{time: string, token: string | null, version: string, deleted: boolean, former: Former | null,
 *   deployment?: string}} Change
 */

const maxComparedPairs = 1_000_000; // of lines; beyond that, the difference is true but can be longer than needed

/** @param {{place: string, name: string, entry: Entry}} props */
export function History({ place, name, entry }) {
  const read = () => askPrimary(`/v1/history/${encodeURIComponent(name)}`);
  const feed = useFeed(isNew() ? null : `history ${name}`, 60_000, read);
  useEffect(() => {
    refreshFeed(`history ${name}`);
  }, [entry.version]);
  const [history] = feed.value?.keys ?? [];
  /** @type {Change[]} */
  const changes = history?.records ?? [];
  const deployments = useDeployments(changes.some(change => change.deployment) ? name : null, changes[0]?.version);
  if (!feed.value?.completeSince && !feed.error) return null;
  const { completeSince } = history ?? feed.value ?? {};

  /** @param {Former} former */
  const restore = former => {
    const work = async () => {
      const whole = former.value === undefined ? await readFormer(name, former.version) : former;
      const replaced = { ...entry, expiresAt: former.expiresAt ?? null };
      await replace(name, replaced, { body: dataOf(whole), contentType: former.contentType }).catch(error => {
        throw error.status === 412
          ? new ApiError(412, error.type, 'another client has changed this key meanwhile')
          : error;
      });
      return `Restored the value of version ${former.version}.`;
    };
    const title = `Return ${nameInDatabase(name)} to version ${former.version}?`;
    const text = former.expiresAt ? `It expires at ${moment(former.expiresAt)}, as then.` : 'It does not expire.';
    act(place, 'Restoring', work, { title, text, action: 'Restore' });
  };
  const obstacle = drafts.has(place) ? 'the editor is open' : obstacleTo('write');

  /** @type {(change: Change, index: number) => unknown} */
  const row = ({ time, token, version, deleted, former, deployment }, index) => {
    // A record has only the state that it replaced. The state that it wrote is in the next record, or is the entry. A
    // write of the same value in between changes the version without a record, and so does a gap in the history.
    const later = index === 0 ? entry : changes[index - 1].former;
    const isFollowed = later?.version && (later.version === version || new Date(time) >= new Date(completeSince));
    const written = isFollowed && !deleted ? later : null;
    let after = written && written !== entry ? textOfFormer(changes[index - 1].former) : null;
    if (written === entry && isEditable(entry)) {
      after = pretty(entry.text ?? '', entry.contentType);
    }
    const verb = former ? 'changed' : 'created';
    const what = token === '#expiry' ? 'expired' : `${deleted ? 'deleted' : verb}${token ? ` by ${token}` : ''}`;
    const origin = deployment ? `, deployment ${deployment}` : '';
    const note = deployments.find(one => one.id === deployment)?.note;
    return html`
      <li key=${version}>
        <p><time>${moment(time)}</time> <b>${what}</b> <span class="soft">version ${version}${origin}</span></p>
        ${note && html`<${DeploymentNote} note=${note} />`}
        ${former && written && otherChanges(former, written).map(text => html`<p>${text}</p>`)}
        <${Difference} before=${textOfFormer(former)} after=${deleted ? '' : after} former=${former} />
        ${
          former?.kept &&
          mayWrite(name) &&
          html`<${Button} place=${place} obstacle=${obstacle} run=${() => restore(former)}>
            Return to ${former.version}
          <//>`
        }
      </li>`;
  };
  return html`
    <section class="card" aria-label="History">
      <h2>History</h2>
      ${feed.error && html`<${Unknown} feed=${feed} />`}
      ${feed.value && html`<p class="hint">${history ? 'All' : 'No'} changes since ${moment(completeSince)}.</p>`}
      <ol class="history">${changes.map(row)}</ol>
    </section>`;
}

/**
 * Describes the changes of the type and the expiry. A renewed expiry has no record, so its time is not compared.
 * @type {(before: Former, after: {contentType: string, expiresAt?: string | null}) => string[]}
 */
function otherChanges(before, after) {
  const texts = [];
  if (before.contentType !== after.contentType) {
    texts.push(`The type changed from ${before.contentType} to ${after.contentType}.`);
  }
  if (Boolean(before.expiresAt) !== Boolean(after.expiresAt)) {
    texts.push(after.expiresAt ? 'It got an expiry.' : 'Its expiry was removed.');
  }
  return texts;
}

/**
 * Reads one former value, because a history lacks the long ones.
 * @param {string} name
 * @param {string} version
 * @returns {Promise<Former>}
 */
async function readFormer(name, version) {
  const { keys } = await askPrimary(`/v1/history/${encodeURIComponent(name)}?version=${version}`);
  const former = keys[0]?.records[0]?.former;
  if (former?.value === undefined) throw new ApiError(404, '', 'that value has just left the history');
  return former;
}

/** @param {Former} former */
const dataOf = former => Uint8Array.from(atob(former.value ?? ''), character => character.charCodeAt(0));

/** Returns '' for an absent key, and null if the value is no text or was not kept. @param {Former | null} former */
function textOfFormer(former) {
  if (!former) return '';
  const text = former.value === undefined ? null : textOf(dataOf(former), former.contentType, true);
  return text && pretty(text, former.contentType);
}

/** @param {{before: string | null, after: string | null, former: Former | null}} props */
function Difference({ before, after, former }) {
  // The page is redrawn every second, so each difference is computed once.
  const lines = useMemo(() => (before === null || after === null ? null : compare(before, after)), [before, after]);
  if (lines?.length === 0) return html`<p class="soft">The text is the same.</p>`;
  if (lines) return html`<pre tabindex="0">${lines.map(([tag, line]) => html`<${tag}>${line}<//>`)}</pre>`;
  const replaced =
    former && `It replaced ${bytes(former.size)}${former.kept ? '' : '; that value has expired or was not kept'}.`;
  return html`<p class="soft">No difference can be shown. ${replaced}</p>`;
}

/**
 * Returns the lines that were removed ("del") or added ("ins"), by their longest common subsequence.
 * @type {(before: string, after: string) => [string, string][]}
 */
function compare(before, after) {
  const [old, fresh] = [before, after].map(text => (text === '' ? [] : text.split('\n')));
  const isSmall = old.length * fresh.length <= maxComparedPairs;
  const common = Array.from({ length: isSmall ? old.length + 1 : 0 }, () => new Uint16Array(fresh.length + 1));
  for (let i = common.length - 2; i >= 0; i--) {
    for (let j = fresh.length - 1; j >= 0; j--) {
      common[i][j] = old[i] === fresh[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }

  /** @type {[string, string][]} */
  const lines = [];
  let i = 0;
  let j = 0;
  while (i < old.length || j < fresh.length) {
    const isSame = old[i] === fresh[j];
    const isRemoved = i < old.length && (j === fresh.length || !isSmall || common[i + 1][j] >= common[i][j + 1]);
    if (!isSame) lines.push(isRemoved ? ['del', old[i]] : ['ins', fresh[j]]);
    if (isSame || isRemoved) i++;
    if (isSame || !isRemoved) j++;
  }
  return lines;
}
