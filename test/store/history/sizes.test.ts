/** Revisions with many changes, keys with many versions, and long histories of format 4. */

import { keyFromBytes } from '../../../api/byte-keys.js';
import { encodeCommand } from '../../../state-machine/codec/commands.js';
import { revisionOfHistoryRow } from '../../../state-machine/kv/layout/change-rows.js';
import type { Write } from '../../../state-machine/kv/commands/command.js';
import { isHistoryRow } from '../../../state-machine/kv/history.js';
import { compareKeys, keyRow } from '../../../state-machine/kv/key-order.js';
import {
  etcdRevisionOf,
  lastEtcdRevisionOf,
  positionOfRevision,
} from '../../../state-machine/kv/layout/etcd-revision.js';
import { decodeHeader } from '../../../state-machine/kv/layout/records.js';
import type { KeyOp } from '../../../state-machine/operation.js';
import { HISTORY_TRIMMED_ROW, KEY_ROWS, decodeCount } from '../../../state-machine/kv/rows.js';
import type { StateRow } from '../../../persistence/state-store.js';
import { readHistory } from '../../../store/history/history-reader.js';
import { readExtent, scanAt, walkAt } from '../../../store/history/past-reads.js';
import { StateReads } from '../../../store/reads/state-reads.js';
import { readHistoryTail, type SideReads } from '../../../snapshot/content/history-tail.js';
import { startCluster, type ClusterOptions } from '../../server/cluster.js';
import { setOf } from '../../server/requests.js';
import { longTest } from '../../support/size.js';
import { Model } from './model.js';

async function start(options: ClusterOptions = {}) {
  const cluster = await startCluster({ size: 1, sweeping: true, ...options });
  const leader = await cluster.leader();
  const run = <T>(promise: Promise<T>): Promise<T> => cluster.clock.until(promise, 'an answer');
  /** Resolves with the revision of the last transaction. */
  const commit = async (ops: readonly KeyOp[], perTxn = 1000): Promise<number> => {
    for (let from = 0; from < ops.length; from += perTxn)
      await run(leader.service.update({ op: 'txn', checks: [], ops: ops.slice(from, from + perTxn) }));
    return leader.store.newestChange.revision;
  };
  return { ...leader, cluster, run, commit, state: new StateReads(leader.stateStore, leader.node) };
}

const KEYS = Array.from({ length: 2200 }, (_, at) => `a/${String(at).padStart(4, '0')}`);

/** Writes `KEYS`, deletes them at one revision, and writes one more key. */
async function startWithLargeRevision(valueBytes = 1) {
  const started = await start();
  const { service, run, commit } = started;
  await commit(KEYS.map((key) => setOf(key, 'v'.repeat(valueBytes))));
  const { revision } = await run(service.update({ op: 'delete-prefix', prefix: 'a/' }));
  await commit([setOf('b', 'v')]);
  await started.cluster.clock.when(() => started.store.pendingDeletes.length === 0, 'the keys are purged');
  return { ...started, revision };
}

const countRowsOf = (rows: readonly StateRow[], revision: number): number =>
  rows.filter(([row]) => row.startsWith('h') && revisionOfHistoryRow(row) === revision).length;

function sideReadsOf(all: readonly StateRow[], state: StateReads): SideReads {
  const stored = new Map(all);
  return {
    getAll: (rows) => Promise.resolve(rows.map((row): StateRow => [row, stored.get(row)!])),
    getOne: (row) => Promise.resolve(stored.get(row)),
    scan: state.scan.bind(state),
  };
}

longTest('a watch resumes anywhere within a revision of several rows', async (t) => {
  const { service, stateDisk, run, revision } = await startWithLargeRevision();
  t.true(countRowsOf(stateDisk.rows, revision) > 2);
  const all = KEYS.map((key, at) => `${key} ${at + 1}/${KEYS.length} v`);
  for (const n of [0, 999, 1000, 1001, 2199, 2200]) {
    const watch = await run(service.openWatch({ prefix: 'a/', previous: true }, { after: revision - 1, n }));
    const seen: string[] = [];
    while (watch.isReadable) {
      const events = await run(watch.read());
      if ('type' in events) return t.fail(events.why);
      for (const { change, n: number, of } of events)
        seen.push(`${change.key} ${number}/${of} ${String(change.replaced?.value)}`);
    }
    t.is(seen.join(), all.slice(n).join());
    watch.close();
  }
});

longTest('a compaction keeps or drops all rows of a revision', async (t) => {
  const { service, stateDisk, state, run, revision } = await startWithLargeRevision();
  const rows = countRowsOf(stateDisk.rows, revision);
  await run(service.compact(lastEtcdRevisionOf(revision - 1) + 1, true));
  t.is(countRowsOf(stateDisk.rows, revision), rows);
  t.like(await run(readHistory(state, { after: revision - 1 })), { status: 'complete' });
  await run(service.compact(service.etcdRevision(), true));
  t.like(await run(readHistory(state, { after: revision - 1, n: 2100 })), { status: 'compacted' });
  const left = stateDisk.rows.filter(([row]) => isHistoryRow(row));
  t.deepEqual([left.length, countRowsOf(left, revision + 1)], [1, 1]);
  t.like(await run(readExtent(state)), { revisions: 1 });
});

longTest('a snapshot holds all rows of a revision, or none', async (t) => {
  for (const valueBytes of [1, 1000]) {
    const { node, stateDisk, state, run, revision } = await startWithLargeRevision(valueBytes);
    const reads = sideReadsOf(stateDisk.rows, state);
    const tail = await run(readHistoryTail(reads, node.appliedIndex));
    const historyOf = (rows: readonly StateRow[]) => rows.map(([row]) => row).filter(isHistoryRow);
    if (valueBytes === 1) t.is(historyOf(tail).join(), historyOf(stateDisk.rows).join());
    else {
      t.deepEqual([historyOf(tail).length, countRowsOf(tail, revision + 1)], [1, 1]);
      t.is(decodeCount(new Map(tail).get(HISTORY_TRIMMED_ROW)), revision);
    }
  }
});

longTest('a snapshot leaves out the changes that were purged after its view', async (t) => {
  const { stateDisk, state, run, revision } = await startWithLargeRevision();
  const reads = sideReadsOf(stateDisk.rows, state);
  // A write follows the delete, and then the first purge.
  const tail = await run(readHistoryTail(reads, revision + 2));
  t.deepEqual([countRowsOf(tail, revision), countRowsOf(stateDisk.rows, revision)], [2, 4]);
  t.is(tail.filter(([row]) => row.startsWith('p')).length, 1500);
});

longTest(
  'a read of the past takes few rows, however many versions and deletions its keys have',
  async (t) => {
    const { node, stateStore, run, commit } = await start();
    const churn = (count: number): KeyOp[] =>
      Array.from({ length: count }, (): KeyOp[] => [
        ...Array.from({ length: 4 }, () => setOf('a', 'other')),
        { op: 'delete', key: 'b' },
        setOf('b', 'other'),
      ]).flat();
    await commit(churn(150), 6);
    const revision = await commit(['a', 'b', 'c'].map((key) => setOf(key, 'wanted')));
    await commit(churn(150), 6);
    let rows = 0;
    const counting: Pick<typeof stateStore, 'scan' | 'getMany'> = {
      getMany: (...args) => stateStore.getMany(...args),
      scan: (range, done) =>
        stateStore.scan(range, (scan) => {
          rows += scan.entries.length;
          done(scan);
        }),
    };
    const state = new StateReads(counting, node);
    const ranges = [
      { bounds: { gte: keyRow('a'), lt: keyRow('b') }, count: 1 },
      { bounds: KEY_ROWS, count: 3 },
      { bounds: { ...KEY_ROWS, reverse: true }, count: 3 },
    ];
    for (const { bounds, count } of ranges) {
      rows = 0;
      const { entries } = await run(
        scanAt(state, { ...bounds, limit: 10, bytesMax: Infinity }, { revision }),
      );
      t.deepEqual(
        entries.map(([, record]) => record.toString('latin1').endsWith('wanted')),
        Array(count).fill(true),
      );
      t.true(rows < 50, `${rows} rows`);
    }
  },
);

longTest('a revision from before the upgrade is listed in byte order, until it is compacted', async (t) => {
  const { node, service, run, commit } = await start({ formats: new Map([['n1', 4]]) });
  await run(node.propose(encodeCommand({ op: 'upgrade', format: 4 })));
  await run(service.maintain({ op: 'keep-previous' }));
  const keys = Array.from({ length: 1300 }, (_, at) => keyFromBytes(Buffer.of(at % 256, 0xa9, at >> 8)));
  const change = (every: number): KeyOp[] =>
    keys.flatMap(
      (key, at): KeyOp[] => [[{ op: 'delete', key } as const], [setOf(key, 'new')]][at % every] ?? [],
    );
  const revision = await commit(keys.map((key) => setOf(key, 'old')));
  await commit([...change(5), setOf('added before', 'new')]);
  await run(node.propose(encodeCommand({ op: 'upgrade', format: 5 })));
  await commit([...change(7), setOf('added after', 'new')]);
  const list = (reverse: boolean) =>
    run(
      service.list({ limit: 2000, bytesMax: Infinity, keysOnly: false, reverse, at: { revision } }, 'stale'),
    );
  const expected = keys.toSorted(compareKeys).map((key) => `${key}=old`);
  for (const reverse of [false, true]) {
    const { entries } = await list(reverse);
    t.deepEqual(
      entries.map(({ key, value }) => `${key}=${String(value)}`),
      reverse ? expected.toReversed() : expected,
    );
  }
  await run(service.compact(lastEtcdRevisionOf(revision + 1)));
  await t.throwsAsync(list(false), { code: 'revision-compacted' });
});

longTest('a read of the recent past takes few accesses, however many keys its range has had', async (t) => {
  const { node, stateStore, run, commit } = await start();
  const keysOf = (round: number): string[] => KEYS.slice(0, 500).map((key) => `${key}/${round}`);
  const replace = (round: number): Promise<number> =>
    commit([
      ...keysOf(round).map((key) => setOf(key, 'v')),
      ...keysOf(round - 1).map((key): KeyOp => ({ op: 'delete', key })),
    ]);
  let revision = 0;
  for (let round = 0; round <= 20; round += 1) revision = await replace(round);
  await commit([setOf('a/0007/20', 'other')]);
  await replace(21);
  await commit(
    keysOf(21)
      .slice(100)
      .map((key): KeyOp => ({ op: 'delete', key })),
  );
  let accesses = 0;
  const state = new StateReads(
    {
      getMany: (...args) => stateStore.getMany(...args),
      scan: (...args) => {
        accesses += 1;
        stateStore.scan(...args);
      },
    },
    node,
  );
  for (const reverse of [false, true]) {
    accesses = 0;
    const found: string[] = [];
    const visit = ([row, record]: StateRow) => found.push(`${row} ${decodeHeader(record).revision}`) > 0;
    const range = { ...KEY_ROWS, reverse, limit: Infinity, bytesMax: Infinity, visit };
    await run(walkAt(state, range, { revision }, 300));
    const wanted = keysOf(20).map((key) => `${keyRow(key)} ${revision}`);
    t.deepEqual(found, reverse ? wanted.reverse() : wanted);
    t.true(accesses <= 30, `${accesses} scans`);
  }
});

longTest('a range with many deletions is listed as it was, also within an entry', async (t) => {
  const { service, store, cluster, run } = await start();
  const model = new Model();
  const update = async (ops: readonly Write[]): Promise<number> => {
    await service.update({ op: 'txn', checks: [], ops });
    const at = etcdRevisionOf(store.newestChange);
    for (const op of ops)
      model.write(op.key, op.op === 'set' ? Buffer.from(op.value).toString() : undefined, at);
    return at;
  };
  const set = (keys: string[], value: string): Write[] => keys.map((key) => setOf(key, value));
  const remove = (keys: string[]): Write[] => keys.map((key) => ({ op: 'delete', key }));
  const keys = KEYS.slice(0, 1200);
  const moments = [await run(update(set(keys.slice(0, 600), 'first')))];
  moments.push(await run(update(set(keys.slice(600), 'first'))));
  const twice = keys.slice(100, 110);
  moments.push(await run(update([...set(twice, 'lost'), ...set(twice, 'second')])));
  // These share an entry.
  const shared = keys.slice(105, 200).map(async (key) => {
    const result = await service.update({ op: 'delete', key });
    if (result.status !== 'deleted') throw new Error(`${key} was missing`);
    const at = etcdRevisionOf({ revision: result.revision, commandIndex: result.commandIndex ?? 0 });
    model.write(key, undefined, at);
    return at;
  });
  const middle = (await run(Promise.all(shared)))[50]!;
  t.true(positionOfRevision(middle).commandIndex > 0);
  moments.push(middle);
  const { revision } = await run(service.update({ op: 'delete-prefix', prefix: 'a/' }));
  moments.push(etcdRevisionOf({ revision, commandIndex: 0 }));
  for (const key of keys) model.write(key, undefined, etcdRevisionOf({ revision, commandIndex: 0 }));
  moments.push(await run(update(set(keys.slice(1100, 1180), 'fourth'))));
  await run(update(remove(keys.slice(1100, 1170))));
  await cluster.clock.when(() => store.pendingDeletes.length === 0, 'the keys are purged');

  const range = { start: 'a/0050', end: 'a/1175', limit: 400, bytesMax: Infinity, keysOnly: false };
  for (const moment of moments)
    for (const reverse of [false, true]) {
      const query = { ...range, reverse, at: positionOfRevision(moment) };
      const found: string[] = [];
      for (let after: string | undefined, more = true; more;) {
        const page = await run(service.list({ ...query, after }, 'stale'));
        found.push(...page.entries.map(({ key, value }) => `${key}=${Buffer.from(value).toString()}`));
        ({ more, lastKey: after } = page);
      }
      const inRange = model.keys(moment).filter((key) => key >= range.start && key < range.end);
      const wanted = inRange.map((key) => `${key}=${model.get(key, moment)}`);
      t.is(found.join(), (reverse ? wanted.reverse() : wanted).join());
    }
});
