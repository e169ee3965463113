// The tasks of administrators. Each explains its consequences before it runs.

import { html, useState } from './vendor.js';
import { act, Button, Obstacle, Outcome } from './actions.js';
import { ApiError, getJson, send } from './api.js';
import { Configuration, useConfiguration } from './configuration.js';
import { download } from './download.js';
import { duration, moment, now } from './format.js';
import { isAdmin, obstacleTo } from './present.js';

const maintenanceMinutes = [5, 10, 30, 60];
const taskTimeoutMs = 30_000; // a step-down answers after the other master has taken the role

/** Backup, maintenance, step-down, and the configuration. */
export function OperatePage({ cluster }) {
  const { masters, registryReachable, noFailoverBecause } = cluster;
  const configuration = useConfiguration();
  const needsTwo = configuration.value?.settings.some(
    ({ name, value }) => name === 'Masters:MinInSync' && value === '2',
  );
  const ofAll = obstacleTo('operate') ?? (masters?.inSync.length === 0 ? 'no master in sync answers' : null);
  const ofRoles = ofAll ?? (registryReachable ? null : noFailoverBecause);
  const ofGrace = ofRoles ?? (needsTwo ? 'with Masters:MinInSync 2, writes need another master at once' : null);
  const ofStepDown = ofRoles ?? (masters?.inSync.length > 1 ? null : 'this needs two masters that are in sync');
  const lead = isAdmin()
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
        <${Backup} obstacle=${ofAll} />
        <${Maintenance} masters=${masters} obstacle=${ofGrace} />
        <${StepDown} masters=${masters} obstacle=${ofStepDown} />
      </div>`
    }
    ${isAdmin() && html`<${Configuration} ...${configuration} />`}`;
}

// The title of a task is the place of its action.
function Task({ title, text, button, obstacle, run, children }) {
  return html`
    <section class="card task" aria-label=${title}>
      <h2>${title}</h2>
      <p>${text}</p>
      ${children}
      <p class="buttons"><${Button} place=${title} obstacle=${obstacle} run=${run}>${button}<//></p>
      <${Obstacle} reason=${obstacle} />
      <${Outcome} place=${title} />
    </section>`;
}

const post = (task, query) =>
  send(`/v1/cluster/${task}?${new URLSearchParams(query)}`, { method: 'POST', timeout: taskTimeoutMs });

function Backup({ obstacle }) {
  const title = 'Back up';
  const record = async () => {
    await post('backup/stored').catch(error => {
      throw new ApiError(0, 'broken', `the backup is stored, but the cluster has not noted it: ${error.message}`);
    });
    return 'The backup is stored.';
  };
  const work = async report => {
    const suggestedName = `diststore-${new Date(now()).toISOString().slice(0, 19).replaceAll(':', '')}Z.backup`;
    // Only some browsers let a page write a file, and only with TLS or on loopback.
    const file = await window.showSaveFilePicker?.({ suggestedName }).catch(error => {
      throw error.name === 'AbortError' ? new Error('no file was chosen') : error;
    });
    await download('/v1/cluster/backup', 'POST', file ?? suggestedName, report);
    if (file) return record();
    report({ next: { label: 'It is saved', run: () => act(title, 'Noting the backup', record) } });
    return 'The browser has the backup. It counts when you confirm that the file is saved.';
  };
  const text =
    'Downloads all keys as they are at one moment, without holding up writes. ' +
    'The command diststore backup does the same and verifies the file.';
  return html`
    <${Task} title=${title} text=${text} button="Download a backup" obstacle=${obstacle}
      run=${() => act(title, 'Downloading', work)} />`;
}

function Maintenance({ masters, obstacle }) {
  const title = 'Restart a master';
  const choices = [masters.secondary, masters.primary].filter(Boolean);
  const [chosen, setChosen] = useState(null);
  const node = choices.includes(chosen) ? chosen : choices[0];
  const [minutes, setMinutes] = useState(10);
  const other = choices.find(name => name !== node);
  const question = {
    title: `Keep the place of ${node} for ${duration(minutes * 60)}?`,
    text: other
      ? `You can stop ${node} afterwards. New writes are then on ${other}, and on a third node if there is one.`
      : `${node} is the only master. While it is away, nothing can be written.`,
    action: 'Keep its place',
  };
  const work = async () => {
    await post('maintenance', { node, for: minutes * 60 });
    return `${node} got a restart grace until ${moment(now() + minutes * 60_000)}.`;
  };
  const text =
    'Gives a restart grace to a master that stops for a while, so that it copies only what it missed. ' +
    'Otherwise another node becomes a master and copies all.';
  return html`
    <${Task} title=${title} text=${text} button="Keep its place" obstacle=${obstacle}
      run=${() => act(title, 'Asking for the restart grace', work, question)}>
      <div class="fields">
        <label>Node <select value=${node} onChange=${event => setChosen(event.target.value)}>
          ${choices.map(name => html`<option key=${name}>${name}</option>`)}
        </select></label>
        <label>For <select value=${minutes} onChange=${event => setMinutes(Number(event.target.value))}>
          ${maintenanceMinutes.map(value => html`<option key=${value} value=${value}>${duration(value * 60)}</option>`)}
        </select></label>
      </div>
    <//>`;
}

function StepDown({ masters: { primary, secondary }, obstacle }) {
  const title = 'Change the primary';
  const question = {
    title: `Make ${secondary} the primary?`,
    text: `${primary} gives its role to ${secondary}. Writes wait for a moment; none is lost.`,
    action: title,
  };
  const work = async () => {
    // The masters may have changed while the dialog was open.
    const { masters } = await getJson('/v1/cluster');
    if (masters?.primary !== primary || masters.secondary !== secondary) {
      throw new ApiError(409, 'conflict', 'the masters have changed meanwhile');
    }
    await post('step-down', { node: primary });
    return `${primary} gave its role to ${secondary}.`;
  };
  const text = `Makes ${secondary ?? 'the secondary'} the primary, for example before ${primary} is removed.`;
  return html`
    <${Task} title=${title} text=${text} button=${title} obstacle=${obstacle}
      run=${() => act(title, 'Changing the primary', work, question)} />`;
}
