// The tasks of administrators. Each explains its consequences before it runs.

import { html, useState } from './vendor.js';
import { ApiError, getJson, send } from './api.js';
import { Configuration } from './configuration.js';
import { ask, Failure } from './dialogs.js';
import { refreshFeeds } from './feeds.js';
import { duration } from './format.js';

const maintenanceMinutes = [5, 10, 30, 60];
const taskTimeoutMs = 30_000; // a step-down answers after the other master has taken the role

/** Backup, maintenance, step-down, and the configuration. */
export function OperatePage({ cluster, isAdmin }) {
  const { masters } = cluster;
  const lead = isAdmin
    ? 'Each step says first what it does to the cluster.'
    : 'These steps need an access token with the role admin. With one, this page also shows the settings and tokens.';
  return html`
    <h1>Operate</h1>
    <p class="lead">${lead}</p>
    ${
      !masters
        ? html`<section class="card"><p class="soft">There are no masters yet.</p></section>`
        : html`
      <div class="cards">
        <${Backup} masters=${masters} isAdmin=${isAdmin} />
        <${Maintenance} masters=${masters} isAdmin=${isAdmin} />
        <${StepDown} masters=${masters} isAdmin=${isAdmin} />
      </div>`
    }
    ${isAdmin && html`<${Configuration} />`}`;
}

function Task({ title, text, state, children }) {
  return html`
    <section class="card task">
      <h2>${title}</h2>
      <p>${text}</p>
      ${children}
      <${Failure} error=${state.error} />
      ${state.done && html`<p role="status" class="done">${state.done}</p>`}
    </section>`;
}

// Returns the state of a task, and a function that runs the task after an optional confirmation.
function useTask() {
  const [state, setState] = useState({});
  const run = async (question, work) => {
    if (question) {
      const isConfirmed = await ask(question);
      if (!isConfirmed) return;
    }
    setState({ isRunning: true });
    try {
      setState({ done: await work() });
    } catch (error) {
      setState({ error });
    }
    refreshFeeds();
  };
  return [state, run];
}

function Backup({ masters, isAdmin }) {
  const [state, run] = useTask();
  const source = masters.secondary ?? masters.primary;
  const download = () =>
    run(null, async () => {
      const response = await send('/v1/cluster/backup', { method: 'POST', timeout: taskTimeoutMs });
      const link = document.createElement('a');
      link.href = URL.createObjectURL(await response.blob());
      link.download = `diststore-${new Date().toISOString().slice(0, 19).replaceAll(':', '')}.backup`;
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
      return 'The backup was downloaded.';
    });
  const text =
    `Downloads all keys as they are at one moment, from ${source}. Writes go on. ` +
    'The command diststore backup does the same and verifies the file.';
  return html`
    <${Task} title="Back up" state=${state} text=${text}>
      <p class="buttons">
        <button class="main" disabled=${!isAdmin || state.isRunning} onClick=${download}>
          ${state.isRunning ? 'Reading …' : 'Download a backup'}
        </button>
      </p>
    <//>`;
}

function Maintenance({ masters, isAdmin }) {
  const [state, run] = useTask();
  const choices = [masters.secondary, masters.primary].filter(Boolean);
  const [chosen, setChosen] = useState(null);
  const node = choices.includes(chosen) ? chosen : choices[0];
  const [minutes, setMinutes] = useState(10);
  const other = choices.find(name => name !== node);
  const time = duration(minutes * 60);
  const start = () =>
    run(
      {
        title: `Keep the place of ${node} for ${time}?`,
        text: other
          ? `You can stop ${node} afterwards. New writes are then on ${other}, and on a third node if there is one.`
          : `${node} is the only master. While it is away, nothing can be written.`,
        action: 'Keep its place',
      },
      async () => {
        await send(`/v1/cluster/maintenance?${new URLSearchParams({ node, for: minutes * 60 })}`, {
          method: 'POST',
          timeout: taskTimeoutMs,
        });
        return `${node} has a restart grace of ${time}. Stop it now.`;
      },
    );
  const text =
    'Gives a restart grace to a master that stops for a while, so that it copies only what it missed. ' +
    'Otherwise another node becomes a master and copies all.';
  return html`
    <${Task} title="Restart a master" state=${state} text=${text}>
      <div class="fields">
        <label>Node <select value=${node} onChange=${event => setChosen(event.target.value)}>
          ${choices.map(name => html`<option key=${name}>${name}</option>`)}
        </select></label>
        <label>For <select value=${minutes} onChange=${event => setMinutes(Number(event.target.value))}>
          ${maintenanceMinutes.map(value => html`<option key=${value} value=${value}>${duration(value * 60)}</option>`)}
        </select></label>
      </div>
      <p class="buttons"><button disabled=${!isAdmin || state.isRunning} onClick=${start}>Keep its place</button></p>
    <//>`;
}

function StepDown({ masters: { primary, secondary }, isAdmin }) {
  const [state, run] = useTask();
  const start = () =>
    run(
      {
        title: `Make ${secondary} the primary?`,
        text: `${primary} gives its role to ${secondary}. Writes wait for a moment; none is lost.`,
        action: 'Change the primary',
      },
      async () => {
        // The masters may have changed while the dialog was open.
        const now = (await getJson('/v1/cluster')).masters;
        if (now?.primary !== primary || now.secondary !== secondary) {
          throw new ApiError(409, 'conflict', 'the masters have changed meanwhile, so nothing was done');
        }
        const query = new URLSearchParams({ node: primary });
        await send(`/v1/cluster/step-down?${query}`, { method: 'POST', timeout: taskTimeoutMs });
        return `${secondary} is the primary now.`;
      },
    );
  return html`
    <${Task} title="Change the primary" state=${state}
      text=${
        secondary
          ? `Makes ${secondary} the primary and ${primary} the secondary, for example before ${primary} is removed.`
          : 'This needs a secondary that is in sync.'
      }>
      <p class="buttons">
        <button disabled=${!isAdmin || !secondary || state.isRunning} onClick=${start}>Change the primary</button>
      </p>
    <//>`;
}
