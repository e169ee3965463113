// The cluster, drawn: the masters in the middle, the cache nodes and the gateways around them.

import { html, useLayoutEffect, useRef, useState } from './vendor.js';
import { processesOf } from './feeds.js';
import { names, percent, rate, since } from './format.js';

const masterRadius = 30;
const labelRoom = 74; // pixels on the ring that a node with its name needs

/** One circle for each node, also for those that are missing or down. */
export function ClusterMap({ cluster, stats }) {
  const [box, width] = useWidth();
  const { masters } = cluster;
  const processes = processesOf(stats);
  const middle = masters ? [masters.primary, masters.secondary ?? masters.missing[0]?.name].filter(Boolean) : [];
  const ring = [
    ...[...cluster.nodes, ...cluster.down].map(node => node.name).filter(name => !middle.includes(name)),
    ...[...processes.keys()].filter(name => processes.get(name).kind === 'gateway'),
  ];
  const isNarrow = width < 560; // then the masters are drawn one above the other
  const height = heightOf(middle.length, ring.length, isNarrow);
  const positions = new Map([
    ...placeMasters(middle, width, height, isNarrow),
    ...placeRing(ring, width, height, isNarrow),
  ]);
  const hitsOf = name => processes.get(name)?.hitsPerSecond ?? 0;
  const mostHits = Math.max(1, ...ring.map(hitsOf));
  const isCrowded = positions.get(ring[0])?.room < labelRoom;

  const dots = [...positions].map(([name, position]) => {
    const isMaster = middle.includes(name);
    const load = Math.sqrt(hitsOf(name) / mostHits);
    const largest = Math.min(23, position.room * 0.4);
    const radius = isMaster ? masterRadius : Math.max(3, largest * (0.45 + 0.55 * load));
    const process = processes.get(name);
    const node = { name: process?.name ?? name, ...describe(name, cluster, process) };
    return html`
      <${Dot} key=${name} name=${node.name} position=${position} radius=${radius} node=${node}
        isNamed=${isMaster || !isCrowded} />`;
  });
  const first = positions.get(middle[0]);
  const second = positions.get(middle[1]);
  const linkToMaster = name => {
    const position = positions.get(name);
    return html`<path key=${name} class="link" d=${curve(position, nearest(position, [first, second]))} />`;
  };
  return html`
    <div ref=${box}>
      ${
        width > 0 &&
        html`
        <svg width=${width} height=${height} role="img" aria-label=${summary(cluster)}>
          ${ring.map(linkToMaster)}
          ${masters?.inSync.length > 1 && lineBetweenMasters(first, second, isNarrow)}
          ${dots}
        </svg>`
      }
    </div>`;
}

function heightOf(masterCount, nodesOnRing, isNarrow) {
  if (masterCount + nodesOnRing <= 1) return 120;
  if (isNarrow) return 440;
  return nodesOnRing <= 2 ? 130 : 330; // two nodes fit to the left and right of the masters
}

function lineBetweenMasters(from, to, isNarrow) {
  if (isNarrow) {
    return html`<path class="pair" d=${`M${from.x} ${from.y + masterRadius + 40}V${to.y - masterRadius - 4}`} />`;
  }
  return html`
    <path class="pair" d=${`M${from.x + masterRadius + 4} ${from.y}H${to.x - masterRadius - 4}`} />
    <text class="soft" x=${(from.x + to.x) / 2} y=${from.y - 9}>in sync</text>`;
}

function Dot({ name, position, radius, node, isNamed }) {
  const circumference = 2 * Math.PI * (radius + 6);
  const side = 2 * radius;
  return html`
    <g style=${{ transform: `translate(${position.x}px, ${position.y}px)` }}>
      <title>${name}: ${node.text}</title>
      ${
        node.kind === 'gateway'
          ? html`<rect class="dot gateway" x=${-radius} y=${-radius} width=${side} height=${side} rx="5" />`
          : html`<circle class="dot ${node.kind}" r=${radius} />`
      }
      ${
        node.done != null &&
        html`
        <circle class="progress" r=${radius + 6} stroke-dasharray="${circumference * node.done} ${circumference}"
          transform="rotate(-90)" />`
      }
      ${isNamed && html`<text y=${radius + 17}>${shorten(name)}</text>`}
      ${isNamed && node.label && html`<text class="soft" y=${radius + 32}>${node.label}</text>`}
    </g>`;
}

function describe(name, cluster, process) {
  const { masters } = cluster;
  const node = cluster.nodes.find(node => node.name === name);
  const missing = masters?.missing.find(missing => missing.name === name);
  const reads = `${rate(process?.readsPerSecond ?? 0)} reads a second`;
  if (missing) {
    const label = `${missing.maintenance ? 'maintenance' : 'away'} for ${since(missing.since)}`;
    return { kind: missing.maintenance ? 'away' : 'lost', label, text: label };
  }
  const down = cluster.down.find(down => down.name === name);
  if (down) return { kind: 'lost', label: `down for ${since(down.since)}`, text: 'is down' };
  if (!node) return { kind: 'gateway', text: `gateway, ${reads}` };
  if (!node.reachable) return { kind: 'lost', label: 'no answer', text: 'does not answer' };
  const isWitness = name === masters?.witness;
  if (node.role === 'learner') {
    const done = process?.sync?.done ?? 0;
    if (masters?.recovering) return { kind: 'learner', label: 'recovering', text: 'recovering' };
    const label = `${isWitness ? 'witness' : 'syncing'}, ${percent(Math.floor(done * 100) / 100)}`;
    return { kind: 'learner', label, text: isWitness ? 'witness, syncing' : 'syncing', done };
  }
  if (isWitness) {
    const role = masters.formerMaster ? `witness for ${masters.formerMaster}` : 'witness';
    return { kind: 'learner', label: 'witness', text: `${role}, ${reads}` };
  }
  const label = node.role === 'cache' ? null : node.role;
  return { kind: node.role, label, text: `${label ?? 'cache node'}, ${reads}` };
}

function summary({ masters, nodes }) {
  if (!masters) return `${nodes.length} nodes without masters`;
  const roles = masters.secondary
    ? `${masters.primary} is the primary, ${masters.secondary} the secondary`
    : `${masters.primary} is the only master in sync`;
  const witness = masters.witness ? `, ${masters.witness} the witness` : '';
  const missing = masters.missing.map(node => node.name);
  const nodeCount = `${nodes.length} ${nodes.length === 1 ? 'node' : 'nodes'}`;
  const missingText = missing.length > 0 ? `; ${names(missing)} missing` : '';
  return `${roles}${witness}. ${nodeCount} in all${missingText}.`;
}

function placeMasters(masters, width, height, isNarrow) {
  const distanceOfPair = isNarrow ? 62 : 82; // from the centre
  const apart = masters.length === 1 ? 0 : distanceOfPair;
  return masters.map((name, index) => {
    const offset = index === 0 ? -apart : apart;
    const x = width / 2 + (isNarrow ? 0 : offset);
    const y = height / 2 - 8 + (isNarrow ? offset - 12 : 0);
    return [name, { x, y, room: 2 * masterRadius }];
  });
}

// Places the nodes at equal distances along an ellipse. At equal angles they would crowd its ends.
function placeRing(ring, width, height, isNarrow) {
  const radiusX = width / 2 - 46;
  const radiusY = height / 2 - 38;
  const steps = 720;
  const points = Array.from({ length: steps }, (_, step) => {
    const angle = (2 * Math.PI * step) / steps + (isNarrow ? -Math.PI / 2 : Math.PI);
    return { x: width / 2 + radiusX * Math.cos(angle), y: height / 2 - 8 + radiusY * Math.sin(angle) };
  });
  const lengths = points.map((point, index) => distance(point, points.at(index - 1)));
  const total = lengths.reduce((sum, length) => sum + length, 0);
  const room = total / ring.length;
  let walked = 0;
  let step = 0;
  return ring.map((name, index) => {
    while (walked < index * room) {
      walked += lengths[step];
      step++;
    }
    return [name, { ...points[step % steps], room }];
  });
}

// Returns the position of the nearest master, or the position itself if there are no masters.
function nearest(position, masters) {
  const byDistance = (one, other) => distance(one, position) - distance(other, position);
  return masters.filter(Boolean).sort(byDistance)[0] ?? position;
}

const distance = (one, other) => Math.hypot(one.x - other.x, one.y - other.y);

const curve = (from, to) => `M${from.x} ${from.y}Q${(from.x + to.x) / 2} ${(from.y + to.y) / 2 - 14} ${to.x} ${to.y}`;

const shorten = name => (name.length > 14 ? `${name.slice(0, 13)}…` : name);

function useWidth() {
  const box = useRef();
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.floor(entry.contentRect.width)));
    observer.observe(box.current);
    return () => observer.disconnect();
  }, []);
  return [box, width];
}
