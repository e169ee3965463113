// The cluster's main statistics, each with a chart of the last five minutes.

import { html, Plot, useEffect, useRef, useState } from './vendor.js';
import { samples } from './feeds.js';
import { count, exactTime, milliseconds, percent, rate } from './format.js';

// A measure with `applies` is shown only if that is true for some sample.
const isKnown = value => value !== null;
const isSome = share => share >= 0.01;
const measures = [
  { of: 'writes', text: 'writes a second', format: rate },
  { of: 'writeP99Ms', text: '99th percentile of writes, slowest node', format: milliseconds, applies: isKnown },
  { of: 'blocked', text: 'blocked Redis clients', format: count, applies: isKnown },
  { of: 'reads', text: 'reads a second', format: rate },
  { of: 'readP99Ms', text: '99th percentile of reads, slowest node', format: milliseconds, applies: isKnown },
  { of: 'hitShare', text: 'answered by the node that was asked', format: percent, highest: 1, applies: isSome },
];

/** Charts. If the pointer is over one of them, all show their values at that time. */
export function Numbers() {
  const [pointed, setPointed] = useState(null);
  const shown = samples[pointed] ?? samples.at(-1);
  const applying = measures.filter(({ of, applies }) => !applies || samples.some(sample => applies(sample[of])));
  return html`
    <section class="card numbers" aria-label="Numbers">
      ${applying.map(
        ({ of, text, format, highest }) => html`
        <div class="number" key=${of}>
          <div><strong>${format(shown?.[of])}</strong><small>${text}</small></div>
          <${Line} of=${of} highest=${highest} onPoint=${setPointed} />
        </div>`,
      )}
      ${samples[pointed] && html`<p class="when">at ${exactTime(samples[pointed].time * 1000)}</p>`}
    </section>`;
}

function Line({ of, highest, onPoint }) {
  const box = useRef();
  const plot = useRef();
  useEffect(() => {
    const color = name => getComputedStyle(document.documentElement).getPropertyValue(name);
    const range = (_, low, high) => [0, highest ?? Math.max(high ?? 0, 1e-3) * 1.1];
    const line = { stroke: () => color('--accent'), fill: () => color('--shade'), width: 1.5, points: { show: false } };
    plot.current = new Plot(
      {
        width: box.current.clientWidth,
        height: box.current.clientHeight,
        padding: [3, 0, 1, 0],
        legend: { show: false },
        axes: [{ show: false }, { show: false }],
        cursor: { y: false, points: { size: 6 }, drag: { x: false }, sync: { key: 'numbers' } },
        scales: { x: { time: true }, y: { range } },
        series: [{}, line], // the first series is the time
        hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)] },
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
