/** What the clients of the history workload share. */

import type { StoredEntry } from '../../../../store/queries.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import { indexOfRevision } from '../../../../state-machine/kv/layout/etcd-revision.js';
import { invariant } from '../../../../raft/invariant.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import type { Random } from '../../../../apps/testing/random.js';
import type { Answer } from '../workload/exchange.js';
import type { Change, HistoryModel } from './model.js';

/** Some extend others, and the upgrade moves the last one, which has a byte that is no UTF-8. */
export const KEYS = ['h/a', 'h/a\0', 'h/a/1', 'h/a/2', 'h/b', 'h/b/1', 'h/c', 'h/\u{10FEFF}'];
export const COUNTER = 'h/n';
/** The range that is filled until its deletion takes continuations. */
export const BULK = { prefix: 'm/', end: 'm0', keys: 1700 };

export function bulkKey(number: number): string {
  return BULK.prefix + String(number).padStart(4, '0');
}

/** What the runs must reach, or their checks would prove nothing. */
export const CASES = [
  'past key',
  'past page',
  'later page',
  'counted page of a large range',
  'folders',
  'versions',
  'compaction',
  'increment',
  'read refused',
  'read after a snapshot',
  'read before the upgrade',
  'read across the upgrade',
  'event',
  'previous value',
  'event from the history',
  'event of a large delete',
  'watch resumed within a revision',
  'watch compacted',
  'read between batches',
  'crash between batches',
  'read beside a pending delete',
  'crash during a pending delete',
  'write into a pending delete',
] as const;

export type Case = (typeof CASES)[number];

export interface HistoryParts {
  readonly cluster: SimulatedCluster;
  readonly model: HistoryModel;
  readonly random: Random;
  readonly hasBulk: boolean;
  readonly reached: (what: Case) => void;
  /**
   * Sends a request to any node; a given `host` gets it at once. What `then` throws fails the run.
   */
  readonly ask: <T>(
    request: (service: StoreService) => Promise<T>,
    then: (answer: Answer<T>, host: Host) => void,
    host?: Host,
  ) => void;
}

export function pickKey({ random, hasBulk }: HistoryParts): string {
  return hasBulk && random.chance(0.3)
    ? bulkKey(random.integer(0, BULK.keys))
    : random.pick([...KEYS, COUNTER]);
}

/** A committed revision. Most are near a floor or the upgrade, where the mistakes are. */
export function pickRevision({ random, cluster, model }: HistoryParts): number {
  const { committed } = cluster.oracle;
  const edge = random.pick([indexOfRevision(model.compacted), model.upgradedAt]);
  if (edge > 3 && edge < committed && random.chance(0.5)) return edge + random.integer(-2, 1);
  return Math.max(1, committed - random.integer(0, random.pick([3, 12, 40, committed])));
}

export function describeWrite(write: StoredEntry | Change | undefined, withValue = true): string {
  if (write === undefined) return 'missing';
  const value = withValue
    ? `=${write.value?.toString().replace(/\.{2,}$/, ({ length }) => `+${length}`)}`
    : '';
  return `${JSON.stringify(write.key)}${value}@${write.revision}`;
}

/** Names the first difference, since the lists may be long. */
export function checkSame(what: string, found: readonly string[], expected: readonly string[]): void {
  const at = found.findIndex((item, index) => item !== expected[index]);
  const first = at < 0 ? found.length : at;
  invariant(
    at < 0 && found.length === expected.length,
    () =>
      `${what} has ${found[first] ?? 'nothing'} at position ${first}; expected ${expected[first] ?? 'nothing'}`,
  );
}
