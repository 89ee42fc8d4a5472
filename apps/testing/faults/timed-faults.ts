/**
 * Faults at the worst moment: a leader returns when its successor has failed, a process ends while
 * it writes, requests arrive when nobody waits for them any more.
 */

import type { SimulatedCluster } from '../cluster/cluster.js';
import type { Host } from '../cluster/host.js';
import type { Random } from '../random.js';

export const TIMED_FAULT_KINDS = [
  'old-leader-returns',
  'crash-writing',
  'crash-writing-leader',
  'stalled-connections',
] as const;

export type TimedFaultKind = (typeof TIMED_FAULT_KINDS)[number];

export function isTimedFault(kind: string): kind is TimedFaultKind {
  return TIMED_FAULT_KINDS.some((known) => known === kind);
}

/** More than the longest election takes. */
const ELECTED_MS_MAX = 700;

export interface TimedFaultParts {
  readonly victim: Host;
  readonly durationMs: number;
  readonly random: Random;
  /** Runs a task when the fault ends. */
  readonly later: (task: () => void) => void;
}

export function injectTimedFault(
  cluster: SimulatedCluster,
  kind: TimedFaultKind,
  parts: TimedFaultParts,
): void {
  const { victim, durationMs, random, later } = parts;
  switch (kind) {
    case 'old-leader-returns':
      returnOfLeader(cluster, parts);
      return;
    case 'crash-writing':
    case 'crash-writing-leader':
      victim.disk.whenWriting(random.pick(['log', 'state', 'state']), random.integer(1, 6), () => {
        cluster.crash(victim);
        later(() => cluster.restart(victim));
      });
      return;
    case 'stalled-connections':
      // The client may have given up by then, and retried on another node.
      cluster.network.stalls = { share: random.between(0.1, 0.6), delayMs: [20, 20 + durationMs] };
      later(() => cluster.network.heal());
      return;
  }
}

/**
 * The isolated leader keeps accepting writes, so its log grows long but stale. It returns just when
 * its successor fails, whose entries have reached only a few nodes (§5.4.1). Or the successor
 * lives, and has a snapshot that ends among the pending proposals of the old leader.
 */
function returnOfLeader(cluster: SimulatedCluster, { durationMs, random }: TimedFaultParts): void {
  const { network, world, hostList } = cluster;
  const old = cluster.leader();
  if (old === undefined) return;
  for (const { id } of hostList) {
    if (id === old.id) continue;
    network.cut(id, old.id);
    network.cut(old.id, id);
  }
  cluster.whenElected((next) => {
    if (random.chance(0.3)) {
      world.after(random.between(2, 10), () => next.takeSnapshot());
      world.after(random.between(15, 30), () => network.heal());
      return;
    }
    world.after(random.chance(0.5) ? random.between(0, 4) : random.between(0, 40), () => {
      network.heal();
      if (next === old) return;
      if (random.chance(0.3)) {
        next.pause(durationMs);
        return;
      }
      cluster.crash(next);
      world.after(durationMs, () => cluster.restart(next));
    });
  });
  world.after(ELECTED_MS_MAX, () => network.heal());
}
