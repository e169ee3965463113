// Why the cluster is slow: the parts of the time of recent writes, and the commands that cost the primary most.

import { html } from './vendor.js';
import { useFeed } from './feeds.js';
import { count, exactTime, milliseconds } from './format.js';
import { KeyLink } from './hot.js';
import { askPrimary, isNew } from './present.js';

/**
 * @typedef {'queue' | 'evaluation' | 'disk' | 'otherMaster'} Part
 * @typedef {Record<Part, number> & {largest: Part, busiestStep: Part}} Times
 * @typedef {{time: string, name: string, key: string | null, token: string | null, client: string | null,
 *   process: string | null, runs: number, milliseconds: number, waited: number, running: boolean}} Command
 * @typedef {{primary: string, otherMaster: string | null, writes: Times | null, commands: Command[]}} Report
 */

const shownCommands = 5;

export function Slow() {
  /** @type {Report | null} */
  const report = useFeed(isNew() ? null : 'slow', 2_000, () => askPrimary('/v1/slow')).value;
  if (!report || (!report.writes && report.commands.length === 0)) return null;
  return html`
    ${report.writes && html`<${WriteTimes} report=${report} times=${report.writes} />`}
    ${
      report.commands.length > 0 &&
      html`
      <section class="card" aria-label="Slow commands">
        <h2>Slow commands</h2>
        <p class="hint">They have cost the primary most in the last hour.</p>
        <ol class="history">${report.commands.slice(0, shownCommands).map(commandItem)}</ol>
      </section>`
    }`;
}

/** @param {{report: Report, times: Times}} props */
function WriteTimes({ report, times }) {
  /** @type {Record<Part, string>} */
  const names = {
    queue: 'the queue',
    evaluation: 'the evaluation',
    disk: `the disk of ${report.primary}`,
    otherMaster: `the other master ${report.otherMaster ?? ''}`.trim(),
  };
  const cause = times.largest === 'queue' ? `, which waits mostly for ${names[times.busiestStep]}` : '';
  const parts = /** @type {Part[]} */ (Object.keys(names));
  return html`
    <section class="card" aria-label="Time of a write">
      <h2>Time of a write</h2>
      <p class="hint">At the primary, in the last minute. The largest part is ${names[times.largest]}${cause}.</p>
      <div class="figures">
        ${parts.map(part => html`<div><strong>${milliseconds(times[part])}</strong><small>${names[part]}</small></div>`)}
      </div>
    </section>`;
}

/** @param {Command} command */
function commandItem(command) {
  const { time, name, key, token, client, process, runs, waited, running } = command;
  const details = [
    running ? 'still running' : exactTime(time),
    runs > 1 && `${count(runs)} runs`,
    waited > 0 && `${count(waited)} ${waited === 1 ? 'write' : 'writes'} waited`,
    token && `token ${token}`,
    client && `from ${client} at ${process}`,
  ];
  return html`
    <li>
      <p class="note"><b>${milliseconds(command.milliseconds)}</b> ${name} ${key && html`<${KeyLink} name=${key} />`}</p>
      <p class="note soft">${details.filter(Boolean).join(' · ')}</p>
    </li>`;
}
