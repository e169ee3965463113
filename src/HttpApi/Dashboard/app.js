// The frame of the dashboard: the header, the access token, and the view that the address names.

import { html, render, useEffect, useState } from './vendor.js';
import { isAnyRunning, Notices } from './actions.js';
import { hasToken, restartWith } from './api.js';
import { ask, cancelQuestion } from './dialogs.js';
import { drafts, isChanged } from './drafts.js';
import { redraw, useFeed, useRedraw } from './feeds.js';
import { EventsPage } from './events.js';
import { sentence } from './format.js';
import { HotPage } from './hot.js';
import { KeysPage } from './keys.js';
import { NodeLink } from './nodes.js';
import { OperatePage } from './operate.js';
import { Overview } from './overview.js';
import { rules, unknownSince, useClusterTime } from './present.js';

const views = [
  ['', 'Overview', Overview],
  ['hot', 'Hot keys', HotPage],
  ['keys', 'Keys', KeysPage],
  ['events', 'Events', EventsPage],
  ['operate', 'Operate', OperatePage],
];

// These views show nothing but the present state.
const needState = [Overview, HotPage];

function App() {
  useRedraw();
  const state = useFeed('/v1/cluster', 1_000);
  const { value: cluster, error } = state;
  const { value: stats } = useFeed('/v1/activity', 1_000);
  const { last: access } = useFeed('/v1/access', 30_000);
  useClusterTime();
  const [path, query = ''] = location.hash.replace(/^#\/?/, '').split(/\?(.*)/s); // splits only at the first "?"
  const [isTokenFormOpen, setTokenFormOpen] = useState(false);
  const [name, title, View] = views.find(([name]) => name === path) ?? views[0];
  const needsToken = [401, 403].includes(error?.status);
  const isUnknown = error && !needsToken;
  useEffect(() => {
    const trouble = isUnknown ? 'State unknown' : cluster?.writesRefused && 'Writes refused';
    document.title = `${trouble || title} · Diststore`;
  });

  useEffect(() => {
    if (needsToken) cancelQuestion();
  }, [needsToken]);

  const tokenLabel = access?.name ?? (hasToken() ? 'Token' : 'Use a token');
  const showsView = access && !needsToken && (needState.includes(View) ? cluster : state.last);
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
      ${hasToken() && html`<button class="quiet" onClick=${() => changeToken('')}>Sign out</button>`}
    </header>
    <main id="main" tabindex="-1">
      ${!cluster && !error && html`<p class="soft" role="status">Waiting for the cluster …</p>`}
      ${isUnknown && html`<${UnknownState} state=${state} />`}
      ${(needsToken || isTokenFormOpen) && html`<${TokenForm} access=${access} error=${needsToken && error} />`}
      ${showsView && html`<${View} cluster=${state.last} stats=${stats} parameters=${new URLSearchParams(query)} />`}
    </main>
    ${!needsToken && html`<${Notices} />`}`;
}

const UnknownState = ({ state }) => html`
  <div role="alert">
    <h1><i class="state bad"></i>The state of the cluster is ${unknownSince(state)}</h1>
    <p class="lead">
      ${sentence(state.error.message)} The page tries again every second.
      ${state.last?.nodes.length > 1 && ' The last known nodes:'}
      ${state.last?.nodes.length > 1 && state.last.nodes.map(node => html` <${NodeLink} ...${node} />`)}
    </p>
  </div>`;

const hasUnfinishedWork = () => isAnyRunning() || [...drafts.values()].some(isChanged);
const askBeforeLeaving = event => hasUnfinishedWork() && event.preventDefault();

async function changeToken(text) {
  const question = {
    title: 'Leave your work?',
    text: 'An edit is not saved, or an action still runs.',
    action: 'Leave',
  };
  if (hasUnfinishedWork() && !(await ask(question))) return;
  removeEventListener('beforeunload', askBeforeLeaving);
  render(null, document.body); // the reload can take long
  restartWith(text);
}

function TokenForm({ access, error }) {
  const onSubmit = event => {
    event.preventDefault();
    changeToken(event.target.elements.token.value.trim());
  };
  const refusal = error?.status === 403 ? sentence(error.message) : hasToken() && 'This token is not valid.';
  return html`
    <section class="card token">
      <h2>Access token</h2>
      <p class="hint">${
        access?.name && !error
          ? `You use the token ${access.name}: ${rules()
              .map(rule => `${rule.role} ${rule.prefix}`.trim())
              .join(', ')}.`
          : 'The dashboard keeps it only in this tab, until you close it.'
      }</p>
      ${error && refusal && html`<p class="failure" role="alert">${refusal}</p>`}
      <form onSubmit=${onSubmit}>
        <label>Token <input name="token" type="password" autocomplete="off" autofocus /></label>
        <button class="main">Use it</button>
      </form>
    </section>`;
}

addEventListener('hashchange', redraw);
addEventListener('hashchange', cancelQuestion);
addEventListener('beforeunload', askBeforeLeaving);
render(html`<${App} />`, document.body);
