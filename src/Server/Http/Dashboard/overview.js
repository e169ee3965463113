// The first view: the cluster's status, its map and events, the hot keys, and the main statistics.

import { html } from './vendor.js';
import { processesOf, useFeed } from './feeds.js';
import { NewestEvents } from './events.js';
import { HotKeys, KeyLink } from './hot.js';
import { ClusterMap } from './map.js';
import { Numbers } from './numbers.js';
import { Queues } from './queues.js';
import { bytes, count, exactTime, milliseconds, percent, rate } from './format.js';
import { isSlow, situationOf } from './situation.js';

export function Overview({ cluster, stats }) {
  const events = useFeed('/v1/events?limit=20', 3_000);
  const { level, title, why } = situationOf(cluster, stats, events.value?.events);
  return html`
    <div aria-live="polite">
      <h1><i class="state ${level}"></i>${title}</h1>
      <p class="lead">${why}</p>
    </div>
    ${
      cluster.warnings.length > 0 &&
      html`<ul class="warnings">${cluster.warnings.map(warning => html`<li key=${warning}>${warning}</li>`)}</ul>`
    }
    <${Space} cluster=${cluster} stats=${stats} />
    <div class="row redis"><${Queues} /><${SlowCommands} stats=${stats} /></div>
    <div class="row">
      <section class="card">
        <h2>Cluster</h2>
        <p class="hint">The size of a node shows how many reads it answers itself.</p>
        <${ClusterMap} cluster=${cluster} stats=${stats} />
      </section>
      <section class="card">
        <h2><a href="#/events">Events</a></h2>
        <p class="hint">What changed, and why.</p>
        <${NewestEvents} feed=${events} limit=${6} />
      </section>
    </div>
    <div class="row">
      <section class="card">
        <h2><a href="#/hot">Hot keys</a></h2>
        <p class="hint">The keys with the most reads and writes, and the nodes that hold them.</p>
        <${HotKeys} cluster=${cluster} limit="8" />
      </section>
      <${Numbers} />
    </div>
    <${Nodes} cluster=${cluster} stats=${stats} />`;
}

// The size of the data, the quota, and the free space of the fuller master's disk.
function Space({ cluster, stats }) {
  const { value: data } = useFeed('/v1/databases', 3_000);
  if (!data || !cluster.masters) return null;
  const { primary, secondary, learner } = cluster.masters;
  const processes = processesOf(stats);
  const [fullest] = [primary, secondary ?? learner]
    .map(name => processes.get(name))
    .filter(process => process?.disk?.freeBytes != null)
    .sort((one, other) => one.disk.freeBytes - other.disk.freeBytes);
  const usedShare = Math.floor((100 * data.sizeBytes) / data.maxBytes) / 100; // rounded down, as in the warning
  const figure = (value, text) => html`<div><strong>${value}</strong><small>${text}</small></div>`;
  return html`
    <section class="card space" aria-label="Space">
      ${figure(count(data.keys.reduce((sum, keys) => sum + keys)), 'keys')}
      ${figure(bytes(data.sizeBytes), 'keys and values')}
      ${
        data.maxBytes
          ? figure(percent(usedShare), `of the quota of ${bytes(data.maxBytes)}`)
          : figure('No quota', 'Data:MaxBytes is not set')
      }
      ${fullest && figure(bytes(fullest.disk.freeBytes), `free on the disk of ${fullest.name}`)}
    </section>`;
}

function SlowCommands({ stats }) {
  const commands = (stats?.processes ?? [])
    .flatMap(process => process.redis?.slowCommands ?? [])
    .sort((one, other) => new Date(other.time) - new Date(one.time));
  if (commands.length === 0) return null;
  return html`
    <section class="card" aria-label="Slow commands">
      <h2>Slow commands</h2>
      <p class="hint">The latest of SLOWLOG, from all nodes and gateways.</p>
      <table class="slow">
        <thead><tr><th class="type">Time</th><th>Command</th><th>Key</th><th>Took</th></tr></thead>
        <tbody>
          ${commands.slice(0, 5).map(
            command => html`
            <tr>
              <td class="soft type">${exactTime(command.time)}</td>
              <td>${command.name.toUpperCase()}</td>
              <td class="key">${command.key && html`<${KeyLink} name=${command.key} />`}</td>
              <td>${milliseconds(command.milliseconds)}</td>
            </tr>`,
          )}
        </tbody>
      </table>
    </section>`;
}

// A dashboard with TLS links to no dashboard without it. An access token typed there could be intercepted.
const isSafe = url => location.protocol === 'http:' || url.startsWith('https:');

function Nodes({ cluster, stats }) {
  const processes = processesOf(stats);
  const gateways = [...processes]
    .filter(([, { kind }]) => kind === 'gateway')
    .map(([id, { name }]) => ({ id, name, role: 'gateway', reachable: true }));
  const order = ['primary', 'secondary', 'learner', 'cache', 'down', 'gateway'];
  const down = cluster.down.map(({ name }) => ({ name, role: 'down' }));
  const byRole = (one, other) => order.indexOf(one.role) - order.indexOf(other.role);
  const rows = [...cluster.nodes, ...down, ...gateways].sort(byRole);
  return html`
    <section class="card wide">
      <h2>Nodes and gateways</h2>
      <table class="nodes">
        <thead><tr>
          <th>Name</th><th>Role</th><th>Reads/s</th><th>Writes/s</th><th>Read P99</th><th>Write P99</th>
          <th>Traffic/s</th><th>Connections</th><th>Fsync P99</th><th>Disk free</th><th>Keys</th><th>Version</th>
        </tr></thead>
        <tbody>
          ${rows.map(({ name, id = name, role, reachable, keys, url, version }) => {
            const process = processes.get(id);
            const unreachableText = role === 'down' ? role : 'no answer';
            return html`
              <tr key=${id}>
                <td>${url && isSafe(url) ? html`<a href=${`${url.replace(/\/$/, '')}/ui/`}>${name}</a>` : name}</td>
                <td>${reachable ? role : html`<b class="bad">${unreachableText}</b>`}</td>
                <td>${rate(process?.readsPerSecond)}</td>
                <td>${rate(process?.writesPerSecond)}</td>
                <td>${milliseconds(process?.readP99Ms)}</td>
                <td>${milliseconds(process?.writeP99Ms)}</td>
                <td>${bytes(process?.bytesPerSecond)}</td>
                <td>${count(process?.connections)}</td>
                <td class=${isSlow(process) ? 'warning' : ''}>${milliseconds(process?.disk?.fsyncP99Ms)}</td>
                <td>${bytes(process?.disk?.freeBytes)}</td>
                <td>${count(keys)}</td>
                <td>${version ?? ''}</td>
              </tr>`;
          })}
        </tbody>
      </table>
    </section>`;
}
