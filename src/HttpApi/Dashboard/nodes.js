// The table of nodes and gateways.

import { html, useState } from './vendor.js';
import { processesOf } from './feeds.js';
import { bytes, count, milliseconds, percent, rate } from './format.js';
import { isSlow } from './situation.js';

const shownAtFirst = 8;

// Cache nodes that work come last, so that many of them cannot push a problem out of sight.
const order = ['primary', 'secondary', 'learner', 'witness', 'no answer', 'down', 'not ready', 'gateway', 'cache'];
const problems = ['no answer', 'down', 'not ready'];

// During these refusals, a former master reports the keys on its disk, because an operator may have to choose it.
const choicesOfData = ['split-brain-detected', 'masters-missing', 'view-lost', 'store-is-older', 'clusters-differ'];

const byRoleAndName = (one, other) =>
  order.indexOf(one.role) - order.indexOf(other.role) || one.name.localeCompare(other.name, 'en', { numeric: true });

// A dashboard with TLS links to no dashboard without it. An access token typed there could be intercepted.
const isSafe = url => location.protocol === 'http:' || url.startsWith('https:');

export const NodeLink = ({ name, url }) =>
  url && isSafe(url) ? html`<a href=${`${url.replace(/\/$/, '')}/ui/`}>${name}</a>` : name;

export function Nodes({ cluster, stats }) {
  const [showsAll, setShowsAll] = useState(false);
  const processes = processesOf(stats);
  const roleOf = ({ name, role }) => (role === 'cache' && name === cluster.masters?.witness ? 'witness' : role);
  const isUnserved = ({ role, applied }) =>
    role === 'cache' && applied !== '0-0' && choicesOfData.includes(cluster.writesRefused);
  const nodes = cluster.nodes.map(node =>
    node.reachable
      ? { ...node, role: roleOf(node), isUnserved: isUnserved(node), process: processes.get(node.name) }
      : { name: node.name, role: 'no answer' },
  );
  const down = cluster.down.map(({ name }) => ({ name, role: 'down' }));
  const gateways = cluster.gateways.map(({ name, version, ready }) => ({
    name,
    version,
    role: ready ? 'gateway' : 'not ready',
    process: processes.get(`gateway ${name}`),
  }));
  const rows = [...nodes, ...down, ...gateways].sort(byRoleAndName);
  return html`
    <section class="card">
      <h2>Nodes and gateways</h2>
      <div class="wide" role="region" aria-label="Nodes and gateways" tabindex="0">
        <table class="nodes">
          <thead><tr>
            <th>Name</th><th>Role</th><th>Memory</th><th title="100 % is one busy core">Processor</th>
            <th>Reads/s</th><th>Read P99</th><th>Writes/s</th><th>Write P99</th><th>Traffic/s</th><th>Connections</th>
            <th>Fsync P99</th><th>Disk free</th><th>Keys</th><th>Version</th>
          </tr></thead>
          <tbody>${(showsAll ? rows : rows.slice(0, shownAtFirst)).map(row)}</tbody>
        </table>
      </div>
      ${
        rows.length > shownAtFirst &&
        html`<button class="quiet more" onClick=${() => setShowsAll(!showsAll)}>
          ${showsAll ? 'Show fewer' : `Show all ${rows.length}`}
        </button>`
      }
    </section>`;
}

const row = ({ name, role, keys, isUnserved, url, version, process }) => html`
  <tr>
    <td><${NodeLink} name=${name} url=${url} /></td>
    <td>${problems.includes(role) ? html`<b class="bad">${role}</b>` : role}</td>
    <td>${bytes(process?.memoryBytes)}</td>
    <td>${percent(process?.processorCores)}</td>
    <td>${rate(process?.readsPerSecond)}</td>
    <td>${milliseconds(process?.readP99Ms)}</td>
    <td>${rate(process?.writesPerSecond)}</td>
    <td>${milliseconds(process?.writeP99Ms)}</td>
    <td>${bytes(process?.bytesPerSecond)}</td>
    <td>${count(process?.connections)}</td>
    <td class=${isSlow(process) ? 'warning' : ''}>${milliseconds(process?.disk?.fsyncP99Ms)}</td>
    <td>${bytes(process?.disk?.freeBytes)}</td>
    <td>${count(keys)}${isUnserved && html`<small class="group">on disk, not served</small>`}</td>
    <td>${version ?? ''}</td>
  </tr>`;
