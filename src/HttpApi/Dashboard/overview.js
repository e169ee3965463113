// The first view: the cluster's status, rates and nodes, and below them its map, events and keys.

import { html } from './vendor.js';
import { processesOf, samples } from './feeds.js';
import { NewestEvents, useEvents } from './events.js';
import { HotKeys } from './hot.js';
import { ClusterMap } from './map.js';
import { Nodes } from './nodes.js';
import { Numbers } from './numbers.js';
import { Queues } from './queues.js';
import { bytes, count, percent, since, withLocalTimes } from './format.js';
import { mayReadAll, useDatabases } from './present.js';
import { findingsOf, situationOf, withAbsent } from './situation.js';
import { Slow } from './slow.js';

export function Overview({ cluster: reported, stats }) {
  const events = useEvents();
  const cluster = withAbsent(reported, events.last?.events);
  const { level, title, why } = situationOf(cluster, stats, events.value?.events);
  return html`
    <div aria-live="polite">
      <h1><i class="state ${level}"></i>${title}</h1>
      <p class="lead">${why}</p>
    </div>
    <${Findings} findings=${findingsOf(cluster)} />
    <${mayReadAll() ? Details : ForPrefixToken} cluster=${cluster} stats=${stats} events=${events} />`;
}

const ForPrefixToken = ({ cluster }) => html`
  <${Nodes} cluster=${cluster} />
  <${Queues} />
  <p class="soft">Rates, events, hot keys and slow commands need a token that may read all keys.</p>`;

function Details({ cluster, stats, events }) {
  return html`
    <${Numbers} events=${events.value?.events} />
    <${Nodes} cluster=${cluster} stats=${stats} />
    <${Figures} cluster=${cluster} stats=${stats} events=${events.value} />
    <div class="row">
      <div class="column">
        <${Slow} />
        <section class="card">
          <h2>Cluster</h2>
          <p class="hint">The size of a node shows how many reads it answers itself.</p>
          <${ClusterMap} cluster=${cluster} stats=${stats} />
        </section>
        <${Queues} />
        <section class="card">
          <h2><a href="#/hot">Hot keys</a></h2>
          <p class="hint">The keys with the most reads and writes, and the nodes that hold them.</p>
          <${HotKeys} cluster=${cluster} limit="8" />
        </section>
      </div>
      <div class="column">
        <section class="card">
          <h2><a href="#/events">Events</a></h2>
          <p class="hint">What changed, and why.</p>
          <${NewestEvents} feed=${events} limit=${6} />
        </section>
      </div>
    </div>`;
}

function Findings({ findings }) {
  if (findings.length === 0) return null;
  return html`
    <section class="card findings ${findings[0].critical ? 'bad' : 'warning'}" aria-label="Findings">
      <h2><code>diststore check</code> reports</h2>
      <ul tabindex="0">${findings.map(({ text }) => html`<li>${withLocalTimes(text)}</li>`)}</ul>
    </section>`;
}

const figure = (value, text) => html`<div><strong>${value}</strong><small>${text}</small></div>`;

function Figures({ cluster, stats, events }) {
  const { hitShare, blocked } = (stats && samples.at(-1)) ?? {};
  return html`
    <section class="card figures" aria-label="Data and clients">
      <${Space} cluster=${cluster} stats=${stats} />
      ${events && backupFigure(events.lastBackup)}
      ${figure(percent(hitShare), 'of reads answered locally')}
      ${blocked != null && figure(count(blocked), 'blocked Redis clients')}
    </section>`;
}

// The nodes know a backup only by its event, which they can forget. So the text does not say "never".
const backupFigure = time =>
  time ? figure(since(time), 'since the last backup') : figure('No backup', 'in the recorded events');

// The size of the data, the quota, and the free space of the fuller master's disk.
function Space({ cluster, stats }) {
  const { value: data } = useDatabases();
  if (!data || !cluster.masters) return null;
  const { primary, secondary, learner } = cluster.masters;
  const processes = processesOf(stats);
  const [fullest] = [primary, secondary ?? learner]
    .map(name => processes.get(name))
    .filter(process => process?.disk?.freeBytes != null)
    .sort((one, other) => one.disk.freeBytes - other.disk.freeBytes);
  const usedShare = Math.floor((100 * data.sizeBytes) / data.maxBytes) / 100; // rounded down, as in the warning
  return html`
    ${figure(count(data.keys.reduce((sum, keys) => sum + keys)), 'keys')}
    ${figure(bytes(data.sizeBytes), 'keys and values')}
    ${
      data.maxBytes
        ? figure(percent(usedShare), `of the quota of ${bytes(data.maxBytes)}`)
        : figure('No quota', 'Data:MaxBytes is not set')
    }
    ${fullest && figure(bytes(fullest.disk.freeBytes), `free on the disk of ${fullest.name}`)}`;
}
