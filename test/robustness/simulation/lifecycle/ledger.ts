/**
 * The acknowledged writes of a run, and its invariants: a clean stop loses nothing or says so, no
 * cluster replaces one that has newer data, and no node ignores a backup that it was given.
 */

import type { Index } from '../../../../raft/entry.js';
import { invariant } from '../../../../raft/invariant.js';
import type { Stopped } from '../../../../server/assembly/stop-node.js';
import { openBucket, type Bucket } from './bucket.js';
import type { Machine } from './machine.js';
import { listKeys, replayArchive, type BackupFile } from './replay.js';

export interface Write {
  /** No key is written twice. */
  readonly key: string;
  readonly clusterId: string | undefined;
  /** Undefined until it is acknowledged. */
  revision?: Index;
  /** Since it was sent, a node was killed, or has said that the archive lacks writes. */
  mayBeLost: boolean;
}

export const LIFECYCLE_CASES = [
  'a stop that says what the archive lacks',
  'a stop of all nodes that loses nothing',
  'a restore',
  'a rival that waits',
  'a rival that takes over after a close',
  'a copy that waits',
  'an outdated snapshot that rejoins',
  'an outdated snapshot that catches up',
  'a node that joins the cluster of its backup',
  'an unused backup that is restored on the other nodes too',
  'an unused backup that gives way to the former data',
] as const;

export class Ledger {
  readonly machines = new Set<Machine>();
  readonly cases = new Map<string, number>();
  readonly #bucket: Bucket;
  /** By cluster id, the file that the cluster began with, if any. */
  readonly #origins = new Map<string, BackupFile | undefined>();
  readonly #writes = new Set<Write>();
  readonly #archived = new Set<Write>();
  sent = 0;

  constructor(bucket: Bucket) {
    this.#bucket = bucket;
  }

  get acknowledged(): readonly Write[] {
    return [...this.#writes].filter(({ revision }) => revision !== undefined);
  }

  count(name: (typeof LIFECYCLE_CASES)[number]): void {
    this.cases.set(name, (this.cases.get(name) ?? 0) + 1);
  }

  beginWrite({ clusterId }: Machine): Write {
    this.sent += 1;
    const write = { key: `k${this.sent}`, clusterId, mayBeLost: false };
    this.#writes.add(write);
    return write;
  }

  noteKill({ clusterId }: Machine): void {
    this.#excuse(clusterId);
  }

  /** The result checks the stop when it is done. */
  beginStop(machine: Machine): (stopped: Stopped) => Promise<void> {
    const { clusterId, address } = machine;
    const isLast = (): boolean =>
      ![...this.machines].some(
        (one) => one !== machine && one.clusterId === clusterId && one.process?.running !== undefined,
      );
    const wasAlone = isLast();
    return async ({ unarchived }) => {
      if (unarchived !== undefined) {
        this.count('a stop that says what the archive lacks');
        this.#excuse(clusterId);
        return;
      }
      if (!isLast()) return;
      const missing = this.#findMissing(listKeys(await replayArchive(openBucket(this.#bucket))));
      // A node that is alone can't count on what others have said, or on a leader that was killed.
      const lost = missing.filter((write) => !write.mayBeLost || (wasAlone && holds(machine, write)));
      invariant(
        lost.length === 0,
        () => `${address} has stopped last, without a word, but the archive lacks ${describe(lost)}`,
      );
      if (missing.length === 0) this.count('a stop of all nodes that loses nothing');
    };
  }

  /** @param keys those that the cluster starts with */
  checkNewCluster(
    { address, volume: { backup } }: Machine,
    clusterId: string,
    keys: ReadonlySet<string>,
  ): void {
    if (this.#origins.has(clusterId)) return;
    this.#origins.set(clusterId, backup);
    if (backup !== undefined) {
      // The operator has chosen to give up all later writes.
      for (const write of this.#findMissing(keys)) this.#writes.delete(write);
      return;
    }
    if (keys.size > 0) this.count('a restore');
    const missing = this.#findMissing(keys);
    for (const other of this.machines) {
      const newer = missing.filter((write) => holds(other, write));
      invariant(
        newer.length === 0,
        () => `${address} replaces the cluster of ${other.address}, which has ${describe(newer)}`,
      );
    }
    const lost = missing.filter(({ mayBeLost }) => !mayBeLost);
    invariant(lost.length === 0, () => `${address} starts a cluster without ${describe(lost)}`);
    for (const write of missing) this.#writes.delete(write);
  }

  /** The machine is about to take part in consensus. */
  checkSeat({ isDuplicate, address, clusterId, volume: { backup } }: Machine): void {
    invariant(!isDuplicate, () => `${address} takes the seat of the node whose volume it has copied`);
    invariant(
      backup === undefined || backup === this.#origins.get(clusterId!),
      () => `${address} joins a cluster that did not begin with its backup`,
    );
  }

  /** The cluster serves these keys, and has archived them: nothing excuses their loss any more. */
  checkServed(expected: readonly Write[], keys: ReadonlySet<string>): void {
    const lost = expected.filter(({ key }) => !keys.has(key));
    invariant(lost.length === 0, () => `the cluster has lost ${describe(lost)}`);
    for (const write of expected) this.#archived.add(Object.assign(write, { mayBeLost: false }));
  }

  #excuse(clusterId: string | undefined): void {
    for (const write of this.#writes)
      if (write.clusterId === clusterId && !this.#archived.has(write)) write.mayBeLost = true;
  }

  #findMissing(keys: ReadonlySet<string>): readonly Write[] {
    return this.acknowledged.filter(({ key }) => !keys.has(key));
  }
}

function holds(
  { clusterId, volume: { disk } }: Machine,
  { key, revision = Infinity, ...write }: Write,
): boolean {
  const isInLog = Buffer.from(disk.entryAt(revision)?.data ?? []).includes(key);
  return clusterId === write.clusterId && (isInLog || revision <= disk.base);
}

function describe(writes: readonly Write[]): string {
  return `${writes.length} acknowledged writes, from ${writes[0]?.key} at revision ${writes[0]?.revision} on`;
}
