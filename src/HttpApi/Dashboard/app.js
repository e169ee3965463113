// The frame of the dashboard: the header, the access token, and the view that the address names.

import { html, render, useEffect, useState } from './vendor.js';
import { hasToken, isTokenRefused, setToken } from './api.js';
import { refreshFeeds, useFeed } from './feeds.js';
import { EventsPage } from './events.js';
import { HotPage } from './hot.js';
import { KeysPage } from './keys.js';
import { OperatePage } from './operate.js';
import { Overview } from './overview.js';

const views = [
  ['', 'Overview', Overview],
  ['hot', 'Hot keys', HotPage],
  ['keys', 'Keys', KeysPage],
  ['events', 'Events', EventsPage],
  ['operate', 'Operate', OperatePage],
];

function App() {
  const { value: cluster, error } = useFeed('/v1/cluster', 1_000);
  const { value: stats } = useFeed('/v1/activity', 1_000);
  const { value: access } = useFeed('/v1/access', 30_000);
  const [path, parameters] = useAddress();
  const [isTokenFormOpen, setTokenFormOpen] = useState(false);
  const [name, title, View] = views.find(([name]) => name === path) ?? views[0];
  useEffect(() => {
    document.title = `${cluster?.writesRefused ? 'Writes refused' : title} · Diststore`;
  });

  // During an outage, the answer to a new token can take seconds. The earlier refusal then says nothing about it.
  const tokenError = isTokenRefused(error) ? error : null;
  const isCheckingToken = error?.status === 401 && hasToken() && !tokenError;
  const needsToken = error?.status === 401 && !isCheckingToken;
  const tokenLabel = access?.name ?? (hasToken() ? 'Token' : 'Use a token');
  const isAdmin = access?.role === 'admin';
  const canWrite = isAdmin || access?.role === 'write';
  const failure = cluster ? 'The dashboard shows the last known state' : 'The state of the cluster is unknown';
  const viewLink = ([view, text]) =>
    html`<a key=${view} href=${`#/${view}`} aria-current=${view === name ? 'page' : null}>${text}</a>`;
  return html`
    <a class="skip" href="#main" onClick=${event => {
      event.preventDefault();
      document.getElementById('main').focus();
    }}>Skip to the content</a>
    <header>
      <b><img src="icon.svg" alt="" width="20" height="20" /> Diststore</b>
      <nav aria-label="Pages">
        ${views.map(viewLink)}
      </nav>
      <span class="seen">${stats && `seen from ${stats.node}`}</span>
      <button class="quiet" onClick=${() => setTokenFormOpen(!isTokenFormOpen)}>${tokenLabel}</button>
    </header>
    <main id="main" tabindex="-1">
      ${isCheckingToken && html`<p class="soft" role="status">Waiting for the cluster …</p>`}
      ${
        error &&
        error.status !== 401 &&
        html`
        <p class="failure" role="alert">
          ${failure}: ${error.message}. Trying again …
        </p>`
      }
      ${
        (needsToken || isTokenFormOpen) &&
        html`<${TokenForm} access=${access} error=${tokenError} onDone=${() => setTokenFormOpen(false)} />`
      }
      ${
        cluster &&
        !needsToken &&
        html`
        <${View} cluster=${cluster} stats=${stats} parameters=${parameters}
          canWrite=${canWrite} isAdmin=${isAdmin} tokenPrefix=${access?.prefix ?? ''} />`
      }
    </main>`;
}

function TokenForm({ access, error, onDone }) {
  const onSubmit = event => {
    event.preventDefault();
    setToken(event.target.elements.token.value.trim());
    refreshFeeds();
    onDone();
  };
  return html`
    <section class="card token">
      <h2>Access token</h2>
      <p class="hint">${
        access?.name
          ? `You use the token ${access.name} with the role ${access.role}.`
          : 'The dashboard keeps it only in this tab, until you close it.'
      }</p>
      ${error && html`<p class="failure" role="alert">This token is not valid.</p>`}
      <form onSubmit=${onSubmit}>
        <label>Token <input name="token" type="password" autocomplete="off" autofocus /></label>
        <button class="main">Use it</button>
      </form>
    </section>`;
}

// Returns the view and its parameters, from the part of the address after "#/".
function useAddress() {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = () => setHash(location.hash);
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  const address = hash.replace(/^#\/?/, '');
  const [path, query = ''] = address.split(/\?(.*)/s); // splits only at the first "?"
  return [path, new URLSearchParams(query)];
}

render(html`<${App} />`, document.body);
