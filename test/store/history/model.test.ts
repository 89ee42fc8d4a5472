/**
 * Random writes, compactions, restarts and snapshots on three nodes, of which some runs begin with
 * state format 4. Every answer about the past must be that of the model, or `revision-compacted`
 * below the floor of the node.
 */

import type { ExecutionContext } from 'ava';
import { keyFromBytes } from '../../../api/byte-keys.js';
import { encodeCommand } from '../../../state-machine/codec/commands.js';
import type { Write } from '../../../state-machine/kv/commands/command.js';
import { historyBytesOf } from '../../../state-machine/kv/layout/change-rows.js';
import { isHistoryRow, listOwnedRows } from '../../../state-machine/kv/history.js';
import { compareKeys } from '../../../state-machine/kv/key-order.js';
import {
  etcdRevisionOf,
  indexOfRevision,
  positionOfRevision,
} from '../../../state-machine/kv/layout/etcd-revision.js';
import { INLINE_BYTES_MAX } from '../../../state-machine/kv/layout/records.js';
import { isBlobRow } from '../../../state-machine/kv/rows.js';
import { readHistory, type HistoryQuery } from '../../../store/history/history-reader.js';
import { readExtent } from '../../../store/history/past-reads.js';
import type { KeyHistoryCursor, ListQuery } from '../../../store/queries.js';
import { StateReads } from '../../../store/reads/state-reads.js';
import { listUsedBlobs } from '../../../apps/testing/invariants/history-rows.js';
import { Random } from '../../../apps/testing/random.js';
import { startCluster, type Cluster, type TestNode } from '../../server/cluster.js';
import { RARE_SNAPSHOTS } from '../../../apps/testing/memory/snapshots.js';
import { bySize, longTest } from '../../support/size.js';
import { Model } from './model.js';

/** Prefixes of each other, with the bytes that the rows of versions escape or end with. */
const KEYS = [[], [0], [0, 0], [0, 1], [0, 0xff], [1], [0xff], [0xff, 0xff]]
  .map((bytes) => keyFromBytes(Buffer.of(0x61, ...bytes)))
  .concat('b', 'c');
const IDS = ['n1', 'n2', 'n3'];
const STEPS = 60;

interface Run {
  readonly t: ExecutionContext;
  readonly cluster: Cluster;
  readonly random: Random;
  readonly model: Model;
  readonly seen: { kept: number; compacted: number; beforeUpgrade: number };
  /** Whether the history had previous values from its start. */
  readonly keepsPrevious: boolean;
}

function randomOp({ random, model }: Run, key: string): Write {
  if (random.integer(0, 3) === 0) return { op: 'delete', key };
  // A few are so large that a snapshot can't hold all of the history.
  const bytes = random.integer(0, 24) === 0 ? 900_000 : random.pick([0, 0, INLINE_BYTES_MAX + 1]);
  return {
    op: 'set',
    key,
    value: Buffer.from(`${model.changes.length}.${random.integer(0, 999)}`.padEnd(bytes)),
  };
}

const textOf = (value: Uint8Array): string =>
  `${Buffer.from(value.subarray(0, 8)).toString()}:${value.length}`;

async function write(run: Run, leader?: TestNode): Promise<void> {
  const { cluster, random, model } = run;
  const { service } = leader ?? (await cluster.leader());
  const keys = Array.from({ length: random.integer(1, 4) }, () => random.pick(KEYS));
  const note = (op: ReturnType<typeof randomOp>, etcdRevision: number): void =>
    model.write(op.key, op.op === 'set' ? textOf(op.value) : undefined, etcdRevision);
  if (random.integer(0, 2) === 0) {
    // May write a key twice at one revision.
    const ops = keys.map((key) => randomOp(run, key));
    const result = await cluster.clock.until(service.update({ op: 'txn', checks: [], ops }), 'a transaction');
    if (result.status === 'txn')
      for (const op of ops) note(op, etcdRevisionOf({ ...result, commandIndex: 0 }));
    return;
  }
  // These share an entry.
  const ops = [...new Set(keys)].map((key) => randomOp(run, key));
  const results = await cluster.clock.until(Promise.all(ops.map((op) => service.update(op))), 'writes');
  results.forEach((result, at) => {
    if (result.status === 'set' || result.status === 'deleted')
      note(ops[at]!, etcdRevisionOf({ revision: result.revision, commandIndex: result.commandIndex ?? 0 }));
  });
}

async function listAll(
  { service }: TestNode,
  query: Omit<ListQuery, 'keysOnly' | 'bytesMax'>,
): Promise<string[]> {
  const found: string[] = [];
  for (let after: string | undefined, more = true; more;) {
    const page = await service.list({ ...query, after, keysOnly: false, bytesMax: Infinity }, 'stale');
    found.push(...page.entries.map(({ key, value }) => `${key}=${textOf(value)}`));
    ({ more, lastKey: after } = page);
  }
  return found;
}

async function checkReads(run: Run, on: TestNode, state: StateReads): Promise<void> {
  const { t, random, model, seen, keepsPrevious } = run;
  const etcdRevision = random.pick(model.changes).etcdRevision - random.integer(0, 1);
  const at = positionOfRevision(etcdRevision);
  const [start = '', end = ''] = [random.pick(['', ...KEYS]), random.pick(['d', ...KEYS])].sort(compareKeys);
  const reverse = random.integer(0, 1) === 0;
  const before = await readExtent(state);
  const reads = Promise.all([
    on.service.read(KEYS, 'stale', at),
    listAll(on, { start, end, reverse, at, limit: random.integer(1, 4) }),
  ]);
  const [read, listed] =
    (await reads.catch((error: unknown) => void t.like(error, { code: 'revision-compacted' }))) ?? [];
  if (read === undefined) {
    seen.compacted += 1;
    const isUnknown = indexOfRevision(etcdRevision) < on.store.previousSince && !keepsPrevious;
    t.true(isUnknown || etcdRevision < (await readExtent(state)).oldestReadable);
    return;
  }
  seen.kept += 1;
  if (etcdRevision < before.versionsSince) seen.beforeUpgrade += 1;
  t.true(etcdRevision >= Math.min(before.oldestReadable, before.newest!));
  t.deepEqual(
    read.entries.map((entry) => entry && textOf(entry.value)),
    KEYS.map((key) => model.get(key, etcdRevision)),
  );
  const expected = model
    .keys(etcdRevision)
    .filter((key) => compareKeys(start, key) <= 0 && compareKeys(key, end) < 0)
    .map((key) => `${key}=${model.get(key, etcdRevision)}`);
  t.deepEqual(listed, reverse ? expected.reverse() : expected);
}

/** Before format 5, the previous value of a change may be unknown. */
async function checkChanges({ t, random, model }: Run, on: TestNode, state: StateReads): Promise<void> {
  const first = indexOfRevision(random.pick(model.changes).etcdRevision);
  const unwanted = random.pick(KEYS);
  const isWanted = (key: string): boolean => key !== unwanted;
  const expected = model.changes.filter(
    ({ key, etcdRevision }) => indexOfRevision(etcdRevision) >= first && isWanted(key),
  );
  let count = 0;
  for (let query: HistoryQuery = { after: first - 1 }; query.after < on.node.appliedIndex;) {
    const page = await readHistory(state, { ...query, isWanted, withPrevious: true });
    if (page.status === 'compacted') return void t.true((await readExtent(state)).lost > query.after);
    for (const { change, revision } of page.events) {
      const { key, value, previous, etcdRevision } = expected[count++]!;
      t.deepEqual(
        [change.key, change.value && textOf(change.value), revision],
        [key, value, indexOfRevision(etcdRevision)],
      );
      if (revision > on.store.previousSince) t.is(change.replaced && textOf(change.replaced.value), previous);
    }
    query = { after: page.through, n: page.n };
  }
  t.is(count, expected.length);
}

async function checkKeyHistory({ t, random, model }: Run, on: TestNode, state: StateReads): Promise<void> {
  const key = random.pick(KEYS);
  const found: unknown[] = [];
  let from: KeyHistoryCursor | undefined;
  do {
    const page = await on.service.keyHistory({ key, limit: random.integer(1, 3), from }, 'stale');
    found.push(...page.items.map(({ revision, entry }) => [revision, entry && textOf(entry.value)]));
    from = page.next;
  } while (from !== undefined);
  const all = model.versionsOf(key).toReversed();
  const newest = all
    .slice(0, found.length)
    .map(({ etcdRevision, value }) => [indexOfRevision(etcdRevision), value]);
  t.deepEqual(found, newest);
  const { oldestReadable, versionsSince } = await readExtent(state);
  const floor = Math.max(oldestReadable, versionsSince);
  t.true(found.length >= all.filter(({ etcdRevision }) => etcdRevision > floor).length);
}

async function check(run: Run): Promise<void> {
  const on = run.random.pick(run.cluster.nodes);
  const state = new StateReads(on.stateStore, on.node);
  const checks = async (): Promise<void> => {
    await on.service.read([], 'linearizable');
    for (const one of [checkReads, checkReads, checkChanges, checkKeyHistory]) await one(run, on, state);
  };
  await run.cluster.clock.until(checks(), 'the checks');
}

/** A follower is cut off while the others write, so that it needs a snapshot; then any restarts. */
async function disturb(run: Run): Promise<void> {
  const { cluster, random } = run;
  const leader = await cluster.leader();
  const away = random.pick(cluster.followers());
  cluster.partition(cluster.nodes.filter((one) => one !== away));
  for (let count = 0; count < 6; count += 1) await write(run, leader);
  await cluster.clock.run(400);
  cluster.heal();
  await cluster.clock.when(() => away.node.appliedIndex >= leader.node.appliedIndex, 'it catches up');
  const id = random.pick(IDS);
  await cluster.stop(id);
  await cluster.start(id);
  await cluster.leader();
}

async function compact({ cluster, random, model }: Run): Promise<void> {
  const { etcdRevision } = random.pick(model.changes);
  await cluster.clock.until(random.pick(cluster.nodes).service.compact(etcdRevision), 'a compaction');
}

/** Nothing is left that no row by revision accounts for. */
async function checkRows({ t, cluster }: Run, on: TestNode): Promise<void> {
  const { lost, bytes } = await cluster.clock.until(
    readExtent(new StateReads(on.stateStore, on.node)),
    'a read',
  );
  const rows = new Map(on.stateDisk.rows);
  const byRevision = [...rows].filter(([row]) => row.startsWith('h'));
  const owned = new Set(byRevision.flatMap(([row, record]) => [row, ...listOwnedRows(row, record)]));
  t.true(lost > 0);
  t.deepEqual([...rows.keys()].filter(isHistoryRow), [...owned].filter(isHistoryRow).sort());
  t.deepEqual([...rows.keys()].filter(isBlobRow), [...listUsedBlobs(rows)].sort());
  t.is(
    bytes,
    byRevision.reduce((sum, [, record]) => sum + historyBytesOf(record), 0),
  );
}

async function upgradeAfterWrites(run: Run, formats: Map<string, number>): Promise<void> {
  const { cluster, keepsPrevious } = run;
  const { node } = await cluster.leader();
  await cluster.clock.until(node.propose(encodeCommand({ op: 'upgrade', format: 4 })), 'format 4');
  if (keepsPrevious)
    await cluster.clock.until(node.propose(encodeCommand({ op: 'keep-previous' })), 'previous values');
  for (let count = 0; count < 10; count += 1) await write(run);
  formats.clear();
  for (const id of IDS) {
    await cluster.stop(id);
    await cluster.start(id);
  }
  await cluster.leader();
}

for (const seed of bySize({ short: [4], long: [1, 2, 3, 4] }))
  longTest(`the past of every key is that of a plain model, or compacted; seed ${seed}`, async (t) => {
    const isUpgraded = seed > 2;
    const formats = new Map(isUpgraded ? IDS.map((id) => [id, 4]) : []);
    const cluster = await startCluster({
      formats,
      sweeping: true,
      retention: { historyTimeMs: 0, historyRevisions: seed % 2 === 0 ? 40 : 1000, historyBytes: Infinity },
      snapshots: {
        ...RARE_SNAPSHOTS,
        creator: { intervalMs: 200, thresholdBytes: 1500, filesMax: 2, trailingLogBytes: 0 },
      },
    });
    const keepsPrevious = seed !== 3;
    const seen = { kept: 0, compacted: 0, beforeUpgrade: 0 };
    const run = { t, cluster, random: new Random(seed), model: new Model(), seen, keepsPrevious };
    if (isUpgraded) await upgradeAfterWrites(run, formats);
    while (run.model.changes.length === 0) await write(run);
    for (let step = 1; step <= STEPS; step += 1) {
      await write(run);
      if (step % 15 === 0) await disturb(run);
      if (step % 25 === 0) await compact(run);
      await check(run);
    }
    const { etcdRevision } = run.model.changes.at(-10)!;
    for (const on of cluster.nodes) {
      await cluster.clock.until(on.service.compact(etcdRevision, true), 'the deletion');
      await checkRows(run, on);
    }
    t.true(seen.kept > 20 && seen.compacted > 0, JSON.stringify(seen));
    if (isUpgraded && keepsPrevious) t.true(seen.beforeUpgrade > 10, JSON.stringify(seen));
  });
