// The cluster's rates and latencies, each with a chart of up to five minutes.

import { html, Plot, useEffect, useRef, useState } from './vendor.js';
import { historySeconds, samples, useFeed } from './feeds.js';
import { Unknown } from './present.js';
import { compact, duration, exactTime, milliseconds, names, now, rate, secondsSince } from './format.js';

const minRangeSeconds = 60; // the time range of a page that was just opened
const measures = [
  { of: 'reads', text: 'reads a second', format: rate, formatTick: compact },
  { of: 'readP99Ms', text: 'read latency', format: milliseconds, formatTick: milliseconds },
  { of: 'writes', text: 'writes a second', format: rate, formatTick: compact },
  { of: 'writeP99Ms', text: 'write latency', format: milliseconds, formatTick: milliseconds },
];

/** Charts. If the pointer is over one of them, all show their values at that time. */
export function Numbers({ events = [] }) {
  const [pointed, setPointed] = useState(null);
  const feed = useFeed('/v1/activity', 1_000);
  const shown = samples[pointed] ?? (feed.value && samples.at(-1));
  const end = now() / 1000;
  const sampledSeconds = end - (samples[0]?.time ?? end);
  const seconds = Math.min(historySeconds, Math.max(minRangeSeconds, sampledSeconds));
  const failovers = events.filter(event => event.kind === 'took-over' && secondsSince(event.time) < seconds).reverse();
  const marks = failovers.map(event => end - secondsSince(event.time));
  const when = samples[pointed] ? `At ${exactTime(shown.time * 1000)}` : `The last ${duration(seconds)}`;
  return html`
    <section class="card numbers" aria-label="Rates and latencies">
      ${measures.map(
        ({ of, text, format, formatTick }) => html`
        <div class="number" key=${of}>
          <p><strong>${format(shown?.[of])}</strong> <small>${text}</small></p>
          <${Line} of=${of} formatTick=${formatTick} range=${[end - seconds, end]} marks=${marks}
            onPoint=${setPointed} />
        </div>`,
      )}
      <p class="hint">
        <span>${when}. Latency is the 99th percentile at the slowest node or gateway.</span>
        ${
          failovers.length > 0 &&
          html`<span class="mark">Failover at ${names(failovers.map(event => exactTime(event.time)))}</span>`
        }
      </p>
      ${feed.error && html`<${Unknown} feed=${feed} />`}
    </section>`;
}

const color = name => getComputedStyle(document.documentElement).getPropertyValue(name);
const axis = {
  stroke: () => color('--soft'),
  font: '11px Inter, system-ui, sans-serif',
  grid: { stroke: () => color('--line'), width: 1 },
  ticks: { show: false },
};
const timeAxis = {
  ...axis,
  size: 24,
  gap: 9,
  space: 64,
  incrs: [20, 30, 60, 120, 300], // seconds between two labels
  grid: { show: false },
  values: (_, times) => times.map(time => exactTime(time * 1000)),
};

function Line({ of, formatTick, range, marks, onPoint }) {
  const box = useRef();
  const plot = useRef();
  const latest = useRef();
  latest.current = { range, marks };
  useEffect(() => {
    const line = { stroke: () => color('--accent'), fill: () => color('--shade'), width: 1.5, points: { show: false } };
    plot.current = new Plot(
      {
        width: box.current.clientWidth,
        height: box.current.clientHeight,
        padding: [8, 28, 0, 0], // room for half of a label
        legend: { show: false },
        axes: [timeAxis, { ...axis, size: 54, space: 18, values: (_, ticks) => ticks.map(formatTick) }],
        cursor: { y: false, points: { size: 6 }, drag: { x: false }, sync: { key: 'numbers' } },
        scales: {
          x: { time: false, range: () => latest.current.range },
          y: { range: (_, low, high) => [0, (high || 1) * 1.1] },
        },
        series: [{}, line], // the first series is the time
        hooks: {
          setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)],
          draw: [chart => drawMarks(chart, latest.current.marks)],
        },
      },
      [[], []],
      box.current,
    );
    // Uses `target`, because the observer also reports the element's removal, when `box` is already empty.
    const observer = new ResizeObserver(([{ target }]) =>
      plot.current.setSize({ width: target.clientWidth, height: target.clientHeight }),
    );
    observer.observe(box.current);
    return () => {
      observer.disconnect();
      plot.current.destroy();
    };
  }, []);
  useEffect(() => plot.current.setData([samples.map(sample => sample.time), samples.map(sample => sample[of])]));
  return html`<div class="line" ref=${box} aria-hidden="true"></div>`;
}

function drawMarks(chart, times) {
  const { ctx, bbox } = chart;
  ctx.save();
  ctx.fillStyle = color('--warning');
  for (const time of times) {
    ctx.fillRect(Math.round(chart.valToPos(time, 'x', true)), bbox.top, 2 * devicePixelRatio, bbox.height);
  }
  ctx.restore();
}
