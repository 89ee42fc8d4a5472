/** The stretches of a running node: how many rows a count reads, and that it is exact. */

import test from 'ava';
import { encodeCommand } from '../../state-machine/codec/commands.js';
import { PREFIX_KEYS_MAX } from '../../state-machine/kv/operations/range-budget.js';
import { isStretchRow } from '../../state-machine/kv/layout/stretch-rows.js';
import { STRETCH_KEYS } from '../../state-machine/kv/layout/stretches.js';
import { isKeyRow } from '../../state-machine/kv/rows.js';
import { FIRST_FORMAT } from '../../state-machine/kv/state-format.js';
import { NOTHING_APPLIED, fetchRange, type Range, type StateRow } from '../../persistence/state-store.js';
import { sourceOf } from '../../snapshot/read.js';
import type { ListQuery } from '../../store/queries.js';
import { Reader } from '../../store/reads/reader.js';
import { openContent, restoreForNewCluster } from '../../store/snapshots.js';
import { hasExactStretches } from '../../apps/testing/invariants/stretch-rows.js';
import { startCluster, type Cluster, type ClusterOptions, type TestNode } from '../server/cluster.js';
import { setOf, write } from '../server/requests.js';
import { APPLIED, PLAIN, stateOf, storeInMemory } from '../snapshot/samples.js';
import { longTest } from '../support/size.js';

const KEY_COUNT = 4000;
const COUNT = { prefix: 'p/', limit: 0, count: true, bytesMax: Infinity, reverse: false, keysOnly: true };
const keyAt = (at: number): string => `p/${10_000 + at}`;

async function fill(cluster: Cluster, from: number, to: number): Promise<void> {
  const { service } = await cluster.leader();
  for (let first = from; first < to; first += 1000) {
    const ops = Array.from({ length: Math.min(1000, to - first) }, (_, at) => setOf(keyAt(first + at), 'v'));
    await cluster.clock.until(service.update({ op: 'txn', checks: [], ops }), 'keys are written');
  }
}

function balanced({ clock }: Cluster, { store }: TestNode): Promise<unknown> {
  const isBalanced = (): boolean => store.keyCounts.stretches.every(({ keys }) => keys <= 2 * STRETCH_KEYS);
  return clock.when(isBalanced, 'the stretches are split');
}

/** A node whose stretches are split, and written. */
async function startFilled(options: ClusterOptions = {}) {
  const cluster = await startCluster({ size: 1, sweeping: true, ...options });
  const leader = await cluster.leader();
  for (const format of options.formats?.values() ?? [])
    await cluster.clock.until(leader.node.propose(encodeCommand({ op: 'upgrade', format })), 'an upgrade');
  await fill(cluster, 0, KEY_COUNT);
  await balanced(cluster, leader);
  await write(cluster, leader, 'z', 'v');
  return { cluster, leader };
}

/** @param beforeScan may delay each scan of keys */
async function count(
  { clock }: Cluster,
  { store, stateStore }: TestNode,
  query: Partial<ListQuery> = {},
  beforeScan: (range: Range) => Promise<unknown> | undefined = () => undefined,
) {
  let rowsRead = 0;
  const scan: typeof stateStore.scan = (range, done) => {
    const entries: StateRow[] = [];
    const visit = (row: StateRow): boolean => {
      if (isKeyRow(row[0])) rowsRead += 1;
      return range.visit?.(row) ?? entries.push(row) > 0;
    };
    void Promise.resolve(beforeScan(range)).then(() =>
      stateStore.scan({ ...range, visit }, (found) => done({ ...found, entries })),
    );
  };
  const listed = new Reader({ ...stateStore, scan }, clock, store).list({ ...COUNT, ...query });
  const { count: keys, revision } = await clock.until(listed, 'a count');
  return { keys, revision, isQuick: rowsRead <= 4 * STRETCH_KEYS };
}

test('a count reads few rows, also at an earlier revision and right after a restart', async (t) => {
  const { cluster, leader } = await startFilled();
  const { revision, ...first } = await count(cluster, leader);
  t.deepEqual(first, { keys: KEY_COUNT, isQuick: true });
  await fill(cluster, KEY_COUNT, KEY_COUNT + 10);
  await cluster.clock.until(leader.service.update({ op: 'delete-prefix', prefix: 'p/121' }), 'a delete');
  t.like(await count(cluster, leader, { at: { revision } }), { keys: KEY_COUNT, isQuick: true });
  await cluster.stop(leader.id);
  t.like(await count(cluster, await cluster.start(leader.id)), { keys: KEY_COUNT - 90, isQuick: true });
});

longTest('a state that is restored from a backup has its stretches at once', async (t) => {
  const { cluster, leader } = await startFilled();
  const content = openContent(leader.stateStore);
  const store = await storeInMemory();
  const options = { store, codec: PLAIN, clusterId: 'c', nodeId: 'n1', createdAtMs: 0 };
  const file = await cluster.clock.until(content.save(options), 'a snapshot');
  const state = await stateOf([], NOTHING_APPLIED);
  await restoreForNewCluster({ source: sourceOf(store, file), codec: PLAIN, state }, APPLIED);
  const { entries } = await fetchRange(state, { limit: Infinity, bytesMax: Infinity });
  t.is(entries.filter(([row]) => isStretchRow(row)).length, Math.ceil(KEY_COUNT / STRETCH_KEYS));
  t.true(hasExactStretches(entries));
});

longTest('a count is of its revision, though keys are written between its reads', async (t) => {
  const { cluster, leader } = await startFilled();
  const revisions: number[] = [];
  const addKeys = async (): Promise<void> => {
    const ops = [0, 2000, KEY_COUNT].map((at) => setOf(`${keyAt(at)}/${revisions.length}`, 'v'));
    await leader.service.update({ op: 'txn', checks: [], ops });
    revisions.push(leader.node.appliedIndex);
  };
  let lastWrite = Promise.resolve();
  // The first scan is the page, which decides the revision.
  const found = await count(cluster, leader, {}, ({ limit }) =>
    limit === 1 ? undefined : (lastWrite = lastWrite.then(addKeys)),
  );
  t.true(revisions.length >= 3 && revisions.every((revision) => revision > found.revision));
  t.like(found, { keys: KEY_COUNT, isQuick: true });
});

longTest('a current count is exact if a compaction overtakes it', async (t) => {
  const { cluster, leader } = await startFilled();
  let compacted: Promise<unknown> | undefined;
  const compact = async (): Promise<void> => {
    for (const key of ['p/a', 'p/b']) await leader.service.update(setOf(key, 'v'));
    await leader.service.compact(leader.service.etcdRevision());
  };
  const found = await count(cluster, leader, {}, ({ limit }) =>
    limit === 1 ? undefined : (compacted ??= compact()),
  );
  t.like(found, { keys: KEY_COUNT + 2, revision: leader.node.appliedIndex });
});

longTest('stretches that disagree with the keys of the state are made anew', async (t) => {
  const { cluster, leader } = await startFilled();
  await cluster.stop(leader.id);
  const { rows } = leader.stateDisk;
  rows.splice(rows.findIndex(([row]) => isStretchRow(row)) + 2, 1);
  const restarted = await cluster.start(leader.id);
  t.like(await count(cluster, restarted), { keys: KEY_COUNT, isQuick: false });
  await balanced(cluster, restarted);
  await write(cluster, await cluster.leader(), 'z', 'w');
  t.like(await count(cluster, restarted), { keys: KEY_COUNT, isQuick: true });
  t.true(hasExactStretches(restarted.stateDisk.rows));
});

longTest('stretches are stored only once no older release can open the state', async (t) => {
  const formats = new Map(['n1', 'n2'].map((id) => [id, FIRST_FORMAT.stretchRows - 1]));
  const { cluster, leader } = await startFilled({ size: 2, formats });
  const isStored = (): boolean => leader.stateDisk.rows.some(([row]) => isStretchRow(row));
  t.like(await count(cluster, leader), { keys: KEY_COUNT, isQuick: true });
  t.false(isStored());
  void leader.node.propose(encodeCommand({ op: 'upgrade', format: FIRST_FORMAT.stretchRows }));
  await cluster.clock.when(isStored, 'the upgrade');
  t.true(hasExactStretches(leader.stateDisk.rows));
});

test('a count is exact at the last revision before the history has got versions', async (t) => {
  const formats = new Map([['n1', FIRST_FORMAT.versionRows - 1]]);
  const cluster = await startCluster({ size: 1, formats });
  const leader = await cluster.leader();
  const upgrade = (format: number) =>
    cluster.clock.until(leader.node.propose(encodeCommand({ op: 'upgrade', format })), 'an upgrade');
  await upgrade(FIRST_FORMAT.versionRows - 1);
  await fill(cluster, 0, 10);
  const { revision } = leader.store.newestChange;
  await upgrade(FIRST_FORMAT.versionRows);
  await fill(cluster, 10, 20);
  // Such a revision may lie within its entry, so the row of that entry is read too.
  t.like(await count(cluster, leader, { at: { revision, commandIndex: 0 } }), { keys: 10 });
});

longTest('the stretches of deleted keys are joined, and their rows go', async (t) => {
  const { cluster, leader } = await startFilled();
  await cluster.clock.until(leader.service.update({ op: 'delete-prefix', prefix: 'p/' }), 'a delete');
  await cluster.clock.when(() => leader.store.keyCounts.stretches.length === 1, 'one stretch');
  await write(cluster, leader, 'z', 'w');
  t.false(leader.stateDisk.rows.some(([row]) => isStretchRow(row)));
});

longTest('a prefix of any size can get a quota', async (t) => {
  const { cluster, leader } = await startFilled();
  const keys = PREFIX_KEYS_MAX + 1;
  await fill(cluster, KEY_COUNT, keys);
  const quota = { op: 'quota', prefix: 'p/', keysMax: 20_000, bytesMax: 0 } as const;
  t.like(await cluster.clock.until(leader.service.changeQuota(quota), 'a quota'), { status: 'set' });
  t.like(await cluster.clock.until(leader.service.quotas(), 'the quotas'), [{ keys, bytes: 8 * keys }]);
});

longTest('the balancer does not look at stretches that have not changed', async (t) => {
  const { cluster, leader } = await startFilled();
  const first = leader.store.keyCounts.stretches[0]!;
  const { keys } = first;
  let looks = 0;
  Object.defineProperty(first, 'keys', { get: () => ((looks += 1), keys) });
  const { length } = leader.store.keyCounts.stretches;
  await fill(cluster, KEY_COUNT, KEY_COUNT + 2 * STRETCH_KEYS);
  await cluster.clock.when(() => leader.store.keyCounts.stretches.length > length, 'a stretch is split');
  t.is(looks, 0);
});
