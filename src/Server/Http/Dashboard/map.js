// The cluster, drawn: the masters in the middle, the nodes with copies and the gateways around them.

import { html, useLayoutEffect, useRef, useState } from './vendor.js';
import { processesOf } from './feeds.js';
import { names, percent, rate, since } from './format.js';

const masterRadius = 30;
const labelRoom = 74; // pixels on the ring that a node with its name needs

/** One circle for each node, also for those that are missing or down. */
export function ClusterMap({ cluster, activity }) {
  const [box, width] = useWidth();
  const { masters } = cluster;
  const processes = processesOf(activity);
  const middle = masters ? [masters.primary, masters.secondary ?? masters.missing[0]?.name].filter(Boolean) : [];
  const ring = [
    ...[...cluster.nodes, ...cluster.down].map(node => node.name).filter(name => !middle.includes(name)),
    ...[...processes.keys()].filter(name => processes.get(name).kind === 'gateway'),
  ];
  const isNarrow = width < 560; // then the masters stand one above the other
  const height = isNarrow ? 440 : ring.length <= 2 ? 170 : 330; // two nodes stand left and right of the masters
  const places = new Map([...placeMasters(middle, width, height, isNarrow), ...placeRing(ring, width, height, isNarrow)]);
  const loudest = Math.max(1, ...ring.map(name => processes.get(name)?.hitsPerSecond ?? 0));
  const isCrowded = places.get(ring[0])?.room < labelRoom;

  const dots = [...places].map(([name, place]) => {
    const load = Math.sqrt((processes.get(name)?.hitsPerSecond ?? 0) / loudest);
    const largest = Math.min(23, place.room * 0.4);
    const radius = middle.includes(name) ? masterRadius : Math.max(3, largest * (0.45 + 0.55 * load));
    const node = { name: processes.get(name)?.name ?? name, ...describe(name, cluster, processes.get(name)) };
    const isNamed = middle.includes(name) || !isCrowded;
    return html`<${Dot} key=${name} name=${node.name} place=${place} radius=${radius} node=${node} isNamed=${isNamed} />`;
  });
  const from = places.get(middle[0]);
  const to = places.get(middle[1]);
  return html`
    <div ref=${box}>
      ${
        width > 0 &&
        html`
        <svg width=${width} height=${height} role="img" aria-label=${summary(cluster)}>
          ${ring.map(name => html`<path key=${name} class="link" d=${curve(places.get(name), nearest(places.get(name), [from, to]))} />`)}
          ${
            masters?.inSync.length > 1 &&
            html`
            <path class="pair" d=${
              isNarrow
                ? `M${from.x} ${from.y + masterRadius + 40}V${to.y - masterRadius - 4}`
                : `M${from.x + masterRadius + 4} ${from.y}H${to.x - masterRadius - 4}`
            } />
            ${!isNarrow && html`<text class="soft" x=${(from.x + to.x) / 2} y=${from.y - 9}>in sync</text>`}`
          }
          ${dots}
        </svg>`
      }
    </div>`;
}

function Dot({ name, place, radius, node, isNamed }) {
  const around = 2 * Math.PI * (radius + 6);
  return html`
    <g style=${{ transform: `translate(${place.x}px, ${place.y}px)` }}>
      <title>${name}: ${node.text}</title>
      ${
        node.kind === 'gateway'
          ? html`<rect class="dot gateway" x=${-radius} y=${-radius} width=${2 * radius} height=${2 * radius} rx="5" />`
          : html`<circle class="dot ${node.kind}" r=${radius} />`
      }
      ${
        node.done != null &&
        html`
        <circle class="progress" r=${radius + 6} stroke-dasharray="${around * node.done} ${around}" transform="rotate(-90)" />`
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
  if (node.role === 'learner') {
    const done = process?.sync?.done ?? 0;
    return { kind: 'learner', label: `syncing, ${percent(Math.floor(done * 100) / 100)}`, text: 'syncing', done };
  }
  const label = node.role === 'copies' ? null : node.role;
  return { kind: node.role, label, text: `${label ?? 'keeps copies'}, ${reads}` };
}

function summary({ masters, nodes }) {
  if (!masters) return `${nodes.length} nodes without masters`;
  const roles = masters.secondary
    ? `${masters.primary} is the primary, ${masters.secondary} the secondary`
    : `${masters.primary} is the only master in sync`;
  const missing = masters.missing.map(node => node.name);
  return `${roles}. ${nodes.length} ${nodes.length === 1 ? 'node' : 'nodes'} in all${missing.length ? `; ${names(missing)} missing` : ''}.`;
}

function placeMasters(masters, width, height, isNarrow) {
  const apart = masters.length === 1 ? 0 : isNarrow ? 62 : 82;
  return masters.map((name, index) => {
    const offset = index === 0 ? -apart : apart;
    return [name, { x: width / 2 + (isNarrow ? 0 : offset), y: height / 2 - 8 + (isNarrow ? offset - 12 : 0), room: 2 * masterRadius }];
  });
}

// Equal angles of an ellipse would crowd its ends, so equal distances are walked along it.
function placeRing(ring, width, height, isNarrow) {
  const a = width / 2 - 46;
  const b = height / 2 - 38;
  const steps = 720;
  const points = Array.from({ length: steps }, (_, step) => {
    const angle = (2 * Math.PI * step) / steps + (isNarrow ? -Math.PI / 2 : Math.PI);
    return { x: width / 2 + a * Math.cos(angle), y: height / 2 - 8 + b * Math.sin(angle) };
  });
  const lengths = points.map((point, index) => distance(point, points.at(index - 1)));
  const total = lengths.reduce((sum, length) => sum + length, 0);
  const room = total / ring.length;
  let walked = 0;
  let step = 0;
  return ring.map((name, index) => {
    for (; walked < index * room; step++) walked += lengths[step];
    return [name, { ...points[step % steps], room }];
  });
}

const nearest = (place, masters) => masters.filter(Boolean).sort((one, other) => distance(one, place) - distance(other, place))[0] ?? place;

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
