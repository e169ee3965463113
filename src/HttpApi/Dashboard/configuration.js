// The cluster-wide settings and the access tokens. Only the command line changes them.

import { html, useEffect, useState } from './vendor.js';
import { getJson } from './api.js';
import { useEvents } from './events.js';
import { exactTime, now } from './format.js';
import { isAdmin } from './present.js';

/** Reads the configuration only at first, after a change, and on request, because each read goes to the audit log. */
export function useConfiguration() {
  const change = useEvents().last?.events.find(event => event.kind === 'configuration');
  const [{ value, time, error }, setState] = useState({});
  const read = () =>
    getJson('/v1/cluster/configuration').then(
      value => setState({ value, time: now() }),
      error => setState({ error }),
    );
  useEffect(() => {
    if (isAdmin()) read();
  }, [change?.id]);
  return { value, time, error, read };
}

export function Configuration({ value, time, error, read }) {
  return html`
    ${error && html`<p class="failure" role="alert">The settings and tokens are unknown: ${error.message}.</p>`}
    ${
      value &&
      html`
      <div class="cards configuration">
        <${Settings} settings=${value.settings} />
        <${Tokens} tokens=${value.tokens} />
      </div>`
    }
    <p class="tools soft"><button onClick=${read}>Read again</button>${time && `As of ${exactTime(time)}`}</p>`;
}

const Settings = ({ settings }) => html`
  <section class="card" aria-label="Settings">
    <h2>Settings</h2>
    <p class="hint">They hold for all nodes and gateways. To change one, run <code>diststore config set</code>.</p>
    <table>
      <thead><tr><th>Name</th><th>Value</th></tr></thead>
      <tbody>
        ${settings.map(
          ({ name, value, isDefault }) => html`
          <tr key=${name}>
            <td><code>${name}</code></td>
            <td>${value || '–'} ${isDefault && html`<small class="soft">default</small>`}</td>
          </tr>`,
        )}
      </tbody>
    </table>
  </section>`;

const Tokens = ({ tokens }) => html`
  <section class="card" aria-label="Access tokens">
    <h2>Access tokens</h2>
    <p class="hint">To create or revoke one, run <code>diststore token</code>.</p>
    ${
      tokens.length === 0
        ? html`<p class="soft">The cluster has no access tokens.</p>`
        : html`
      <table>
        <thead><tr><th>Name</th><th>Role</th><th>Key prefix</th><th>Id</th></tr></thead>
        <tbody>
          ${tokens.map(
            ({ name, role, prefix, rules, id }) => html`
            <tr key=${id}>
              <td>${name}</td>
              <td>${rules?.length > 1 ? rules.map(rule => html`<div>${rule.role}</div>`) : role}</td>
              <td>${rules?.length > 1 ? rules.map(rule => html`<div>${rule.prefix}</div>`) : (prefix ?? '–')}</td>
              <td><code>${id}</code></td>
            </tr>`,
          )}
        </tbody>
      </table>`
    }
  </section>`;
