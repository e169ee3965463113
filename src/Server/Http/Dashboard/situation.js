// How things stand, in one sentence, and why.

import { duration, milliseconds, names, percent, secondsSince, sentence, since } from './format.js';

const recentSeconds = 60; // a takeover is news for this long
const slowFsyncMs = 100;

/** Whether writes wait for the disk of a node. */
export const isSlow = process => process?.disk?.fsyncP99Ms > slowFsyncMs;

/**
 * @param cluster the answer of `/v1/cluster`
 * @param activity the answer of `/v1/activity`, or null
 * @param events the newest events, or none
 * @returns {{level: 'good' | 'warning' | 'bad' | 'info', title: string, why: string}}
 */
export function situationOf(cluster, activity, events = []) {
  const { masters } = cluster;
  if (cluster.writesRefused && masters) {
    return { level: 'bad', title: 'Writes are refused', why: sentence(cluster.writesRefusedBecause) };
  }

  if (!masters) {
    return cluster.writesRefused
      ? { level: 'bad', title: 'There are no masters', why: sentence(cluster.writesRefusedBecause) }
      : { level: 'info', title: 'Ready for the first key', why: 'The first write elects the masters.' };
  }

  const { primary, secondary, learner } = masters;
  const maintained = masters.missing.find(missing => missing.maintenance);
  const takeover = events.find(event => event.kind === 'took-over' && secondsSince(event.time) < recentSeconds);
  const alone = `Until then, new writes are on ${primary} alone.`;
  const news = takeover ? `${takeover.text} ${since(takeover.time)} ago. ` : '';
  const down = cluster.down.length > 0 && `${names(cluster.down.map(node => node.name))} ${cluster.down.length > 1 ? 'are' : 'is'} down`;
  const twice = down ? `${down}, and every write is still on two nodes` : 'Every write is on two nodes';
  if (secondary && cluster.failoverPossible) {
    const others = cluster.nodes.length - 2;
    const copies = others > 0 ? ` ${others === 1 ? 'One more node keeps' : `${others} more nodes keep`} copies of the keys that clients read.` : '';
    const slow = activity?.processes.filter(process => isSlow(process) && [primary, secondary].includes(process.name)) ?? [];
    const disks = slow.map(({ name, disk }) => ` The disk of ${name} is slow: fsyncs take up to ${milliseconds(disk.fsyncP99Ms)}.`).join('');
    return {
      level: disks || down ? 'warning' : 'good',
      title: twice,
      why: `${news}${primary} is the primary, ${secondary} is in sync. If one of them is lost, the other goes on.${disks}${copies}`,
    };
  }

  if (maintained) {
    return {
      level: 'warning',
      title: `${maintained.name} is away for maintenance`,
      why: `It left ${since(maintained.since)} ago, and its place is kept. Until it is back, new writes are on ${primary} alone.`,
    };
  }

  if (masters.inSync.length > 1) {
    return { level: 'warning', title: twice, why: `${news}But no failover is possible: ${cluster.noFailoverBecause}.` };
  }

  const title = takeover ? `${takeover.text}, and writes go on` : null;
  const lost = takeover?.detail ? `${sentence(takeover.detail)} ` : '';
  if (learner) {
    const sync = activity?.processes.find(process => process.kind === 'node' && process.name === learner)?.sync;
    const left = sync?.secondsLeft ? `, about ${duration(sync.secondsLeft)} left` : '';
    const progress = sync ? ` (${percent(Math.floor(sync.done * 100) / 100)}${left})` : '';
    return {
      level: 'warning',
      title: title ?? `${learner} is syncing`,
      why: `${lost}${learner} becomes the secondary${progress}. ${alone}`,
    };
  }

  if (cluster.nodes.length === 1 && masters.missing.length === 0) {
    return { level: 'info', title: 'Writes are on one node', why: 'Start a second node, and it becomes the other master.' };
  }

  const missing = masters.missing.map(node => node.name);
  const because = missing.length ? `${names(missing)} ${missing.length > 1 ? 'are' : 'is'} missing` : cluster.noFailoverBecause;
  return { level: 'warning', title: title ?? 'Writes go on, but no failover is possible', why: lost + sentence(because) };
}
