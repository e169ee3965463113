// The keys that are read or written most, and the nodes that hold them.

import { html } from './vendor.js';
import { useFeed } from './feeds.js';
import { count, rate, typeAndLength } from './format.js';
import { databaseOf, link, nameInDatabase } from './names.js';
import { Unknown } from './present.js';

const maxColumns = 16; // with more nodes, a bar replaces the cells

export const useHotKeys = () => useFeed('/v1/hot?limit=100', 5_000);

/** A link to a key, with its database. */
export const KeyLink = ({ name }) => html`
  <a href=${link({ key: name })} title=${name}>${nameInDatabase(name)}</a>
  ${databaseOf(name) > 0 && html` <small class="soft">db ${databaseOf(name)}</small>`}`;

/** The hottest keys with one cell for each node. An empty queue has no key, and scripts name many such keys. */
export function HotKeys({ cluster, limit, showsMissing }) {
  const feed = useHotKeys();
  if (!feed.value) return html`<${Unknown} feed=${feed} />`;
  const keys = feed.value.keys.filter(key => showsMissing || key.contentType).slice(0, limit);
  if (keys.length === 0) return html`<p class="soft">No key was used in the last minute.</p>`;
  const { masters } = cluster;
  const masterNames = [masters?.primary, masters?.secondary].filter(Boolean);
  const otherNames = cluster.nodes.map(node => node.name).filter(name => !masterNames.includes(name));
  const nodes = [...masterNames, ...otherNames];
  const highest = keys[0].requestsPerSecond;
  return html`
    <table class="hot">
      <thead class="hidden">
        <tr><th>Key</th><th>Type and length</th><th>Requests a second</th><th>Nodes that hold it</th></tr>
      </thead>
      <tbody>
        ${keys.map(
          ({ key, requestsPerSecond, nodes: holders, ...header }) => html`
          <tr key=${key}>
            <td class="key"><${KeyLink} name=${key} /></td>
            <td class="soft type">${header.contentType ? typeAndLength(header) : 'empty or not set'}</td>
            <td class="rate">
              <meter min="0" max=${highest} value=${requestsPerSecond} aria-hidden="true"></meter>
              ${rate(requestsPerSecond)}/s
            </td>
            <td><${Holders} nodes=${nodes} holders=${holders} masters=${masters} /></td>
          </tr>`,
        )}
      </tbody>
    </table>
    <p class="legend">
      <i class="primary"></i>primary <i class="secondary"></i>secondary <i class="cache"></i>cache node
    </p>`;
}

function Holders({ nodes, holders, masters }) {
  const text = `${holders.length} of ${nodes.length} nodes: ${holders.join(', ')}`;
  if (nodes.length > maxColumns) {
    return html`
      <div class="share" title=${text}>
        <meter min="0" max=${nodes.length} value=${holders.length}></meter> ${holders.length} of ${nodes.length}
      </div>`;
  }
  const cellClass = name => {
    if (!holders.includes(name)) return '';
    if (name === masters?.primary) return 'primary';
    if (name === masters?.secondary) return 'secondary';
    return 'cache';
  };
  return html`
    <div class="cells" role="img" aria-label=${text}>
      ${nodes.map(name => html`<i key=${name} class=${cellClass(name)} title=${name}></i>`)}
    </div>`;
}

/** A chart of the number of nodes that hold a key, by the key's rank. */
function Ranks({ cluster }) {
  const { value: hot } = useHotKeys();
  if (!hot?.ranks.length) return null;
  const highest = Math.max(2, cluster.nodes.length);
  const masters = cluster.masters?.inSync.length ?? 0;
  const label = ({ from, to }, index) => {
    if (from === to) return count(from);
    if (index === hot.ranks.length - 1) return 'all others';
    return `${count(from)}–${count(to)}`;
  };
  const barStyle = nodes => ({ height: `${(100 * nodes) / highest}%` });
  return html`
    <section class="card">
      <h2>Nodes per key, by rank</h2>
      <p class="hint">
        How many of the ${cluster.nodes.length} nodes hold a key.
        ${' '}Keys that are read often are near their readers; all others are on the masters.
      </p>
      <ol class="ranks">
        ${hot.ranks.map(
          (rank, index) => html`
          <li key=${rank.from}>
            <b>${rank.nodes.toFixed(Number.isInteger(rank.nodes) ? 0 : 1)}</b>
            <span class="bar">
              <i class="cache" style=${barStyle(Math.max(0, rank.nodes - masters))}></i>
              <i class="second" style=${barStyle(Math.min(masters, rank.nodes))}></i>
            </span>
            <small>${label(rank, index)}</small>
          </li>`,
        )}
      </ol>
      <p class="legend"><i class="second"></i>masters <i class="cache"></i>cache nodes</p>
    </section>`;
}

export const HotPage = ({ cluster }) => html`
  <h1>Hot keys</h1>
  <p class="lead">The reads and writes a second, as the average of the last minute, on all nodes and gateways.</p>
  <${Ranks} cluster=${cluster} />
  <section class="card"><${HotKeys} cluster=${cluster} limit="50" showsMissing /></section>`;
