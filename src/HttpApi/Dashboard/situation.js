// The cluster's status in one sentence, with its reason.

import { duration, milliseconds, names, percent, secondsSince, sentence, since } from './format.js';

const recentSeconds = 60; // the status mentions a takeover for this long
const slowFsyncMs = 100;

// How long a process counts as down after these events. One that has left may have been removed for good.
const downSeconds = { left: 3_600, 'gateway-lost': 86_400 };

/** True if the disk of a node is so slow that it delays writes. */
export const isSlow = process => process?.disk?.fsyncP99Ms > slowFsyncMs;

/** Returns the findings that `diststore check` prints without options, when it expects two masters. */
export const findingsOf = cluster => cluster.findings.filter(finding => finding.expectedMasters !== 1);

/** Adds to `down` what the cluster does not list there: missing masters, nodes that have left, and lost gateways. */
export function withAbsent(cluster, events = []) {
  const ended = events
    .filter(({ kind, time }) => secondsSince(time) < downSeconds[kind])
    .map(({ kind, node, time }) => ({ name: kind === 'left' ? node : `gateway ${node}`, since: time }));
  const running = [...cluster.nodes.map(node => node.name), ...cluster.gateways.map(({ name }) => `gateway ${name}`)];
  const absent = [...cluster.down, ...(cluster.masters?.missing ?? []), ...ended].filter(
    ({ name }) => !running.includes(name),
  );
  return { ...cluster, down: [...Map.groupBy(absent, ({ name }) => name).values()].map(([first]) => first) };
}

/**
 * @param cluster the answer of `/v1/cluster`
 * @param stats the answer of `/v1/activity`, or null
 * @param events the newest events, or none
 * @returns {{level: 'good' | 'warning' | 'bad' | 'info', title: string, why: string}}
 */
export function situationOf(cluster, stats, events = []) {
  const situation = describe(cluster, stats, events);
  const [worst] = findingsOf(cluster);
  if (!worst) return situation;
  return { ...situation, level: worst.critical ? 'bad' : 'warning' };
}

function describe(cluster, stats, events) {
  const { masters } = cluster;
  if (cluster.writesRefused && masters) {
    return { level: 'bad', title: 'Writes are refused', why: sentence(cluster.writesRefusedBecause) };
  }

  if (!masters) {
    const [worst] = findingsOf(cluster);
    return worst?.critical
      ? { level: 'bad', title: 'There are no masters', why: sentence(cluster.writesRefusedBecause ?? worst.text) }
      : { level: 'info', title: 'Ready for the first key', why: 'The first write elects the masters.' };
  }

  const { primary, secondary, learner } = masters;
  const maintained = masters.missing.find(missing => missing.maintenance);
  const takeover = events.find(event => event.kind === 'took-over' && secondsSince(event.time) < recentSeconds);
  const takeoverText = takeover ? `${takeover.text}, ${since(takeover.time)} ago. ` : '';
  const down = cluster.down.map(node => node.name);
  const twoNodesTitle =
    down.length > 0 ? `${namesAre(down)} down, and every write is still on two nodes` : 'Every write is on two nodes';
  if (secondary && cluster.failoverPossible) {
    const roles = `${primary} is the primary, ${secondary} is in sync. If one of them is lost, the other goes on.`;
    const slowDisks = describeSlowDisks(stats, [primary, secondary]);
    const cacheNodes = describeCacheNodes(cluster.nodes.length - 2);
    return {
      level: slowDisks !== '' || down.length > 0 ? 'warning' : 'good',
      title: twoNodesTitle,
      why: takeoverText + roles + slowDisks + cacheNodes,
    };
  }

  if (maintained) {
    return {
      level: 'warning',
      title: `${maintained.name} is away for maintenance`,
      why: `It left ${since(maintained.since)} ago, and is in its restart grace.${describeDisks(masters)}`,
    };
  }

  if (masters.inSync.length > 1) {
    const why = `${takeoverText}But no failover is possible: ${cluster.noFailoverBecause}.`;
    return { level: 'warning', title: twoNodesTitle, why };
  }

  const takeoverTitle = takeover ? `${takeover.text}, and writes go on` : null;
  const takeoverReason = takeover?.detail ? `${sentence(takeover.detail)} ` : '';
  if (learner) {
    return {
      level: 'warning',
      title: takeoverTitle ?? `${learner} is syncing`,
      why: `${takeoverReason}${learner} becomes the secondary${describeSync(stats, learner)}.${describeDisks(masters)}`,
    };
  }

  if (cluster.nodes.length === 1 && masters.missing.length === 0) {
    return {
      level: 'warning',
      title: 'Writes are on one node',
      why: 'Start a second node, and it becomes the other master.',
    };
  }

  const missing = masters.missing.map(node => node.name);
  const reason = missing.length > 0 ? `${namesAre(missing)} missing` : cluster.noFailoverBecause;
  return {
    level: 'warning',
    title: takeoverTitle ?? 'Writes go on, but no failover is possible',
    why: takeoverReason + sentence(reason) + describeDisks(masters),
  };
}

// Returns "a is" or "a and b are".
const namesAre = list => `${names(list)} ${list.length > 1 ? 'are' : 'is'}`;

// This function and the next three return text that begins with a space, or no text.
function describeDisks({ primary, secondary, witness, formerMaster }) {
  if (secondary) return '';
  if (!witness) return ` Writes are on one disk, that of ${primary}.`;
  const role = formerMaster ? `the witness for ${formerMaster}.` : `the witness. Only ${primary} has the older data.`;
  return ` Each write is on two disks: that of ${primary}, and that of ${witness}, ${role}`;
}

function describeSlowDisks(stats, masterNames) {
  const slow = stats?.processes.filter(process => isSlow(process) && masterNames.includes(process.name)) ?? [];
  return slow
    .map(({ name, disk }) => ` The disk of ${name} is slow: fsyncs take up to ${milliseconds(disk.fsyncP99Ms)}.`)
    .join('');
}

function describeCacheNodes(otherNodes) {
  if (otherNodes <= 0) return '';
  const nodesCache = otherNodes === 1 ? 'One more node caches' : `${otherNodes} more nodes cache`;
  return ` ${nodesCache} the keys that clients read.`;
}

function describeSync(stats, learner) {
  const sync = stats?.processes.find(process => process.kind === 'node' && process.name === learner)?.sync;
  if (!sync) return '';
  const left = sync.secondsLeft ? `, about ${duration(sync.secondsLeft)} left` : '';
  return ` (${percent(Math.floor(sync.done * 100) / 100)}${left})`;
}
