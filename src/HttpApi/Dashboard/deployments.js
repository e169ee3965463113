// The deployments of a folder, and the description of one in a key's history.

import { html, useEffect } from './vendor.js';
import { refreshFeed, useFeed } from './feeds.js';
import { count, moment } from './format.js';
import { askPrimary, isNew, rules } from './present.js';

/**
 * @typedef {{message?: string, commit?: string, author?: string, subject?: string, uncommitted?: boolean}} Note
 * @typedef {{id: string, prefix: string, time: string, token: string | null, changes: number, complete: boolean,
 *   note: Note}} Deployment
 */

const shownCommitLength = 10;

/**
 * Returns the newest deployments that can have changed keys with a prefix.
 * @param {string | null} prefix null to read none
 * @param {unknown} version another value reads them again
 * @returns {Deployment[]}
 */
export function useDeployments(prefix, version) {
  const mayRead = prefix !== null && rules().some(rule => prefix.startsWith(rule.prefix));
  const name = mayRead && !isNew() ? `deployments ${prefix}` : null;
  const feed = useFeed(name, 10_000, () => askPrimary(`/v1/deployments?prefix=${encodeURIComponent(prefix ?? '')}`));
  useEffect(() => {
    if (name) refreshFeed(name);
  }, [version]);
  return feed.value?.deployments ?? [];
}

/** Shows what the client has said about a deployment. @param {{note: Note}} props */
export function DeploymentNote({ note }) {
  const { message, commit, author, subject, uncommitted } = note;
  const parts = [
    message,
    commit && `commit ${commit.slice(0, shownCommitLength)}${uncommitted ? ' with uncommitted changes' : ''}`,
    author,
    subject,
  ].filter(Boolean);

  // Each text is isolated, so that its direction of writing cannot reorder the others.
  const texts = parts.map((part, index) => html`${index > 0 && ' · '}<bdi>${part}</bdi>`);
  return parts.length > 0 ? html`<p class="note">As reported by its client: ${texts}</p>` : null;
}

/** @param {{prefix: string}} props */
export function Deployments({ prefix }) {
  const deployments = useDeployments(prefix, null);
  if (deployments.length === 0) return null;

  /** @param {Deployment} deployment */
  const row = ({ id, prefix, time, token, changes, complete, note }) => html`
    <li key=${id}>
      <p>
        <time>${moment(time)}</time> <b>${count(changes)} ${changes === 1 ? 'change' : 'changes'}${token && ` by ${token}`}</b>
        ${' '}<span class="soft">deployment ${id} of ${prefix || 'all keys'}</span>${!complete && html` <b>incomplete</b>`}
      </p>
      <${DeploymentNote} note=${note} />
    </li>`;
  return html`
    <section class="card" aria-label="Deployments">
      <h2>Deployments</h2>
      <ol class="history">${deployments.map(row)}</ol>
    </section>`;
}
