/**
 * Transactions, prefix deletes and pipelines through real nodes, from the leader and from a
 * follower.
 */

import test from 'ava';
import { KEY_BYTES_MAX, PIPELINE_READ_BYTES_MAX, TXN_OPS_MAX } from '../../api/limits.js';
import type { PipelineOp, PipelineOutcome } from '../../server/service/service.js';
import type { Cluster, TestNode } from './cluster.js';
import { startCluster } from './cluster.js';
import { ended, read, setOf, timesApplied, write } from './requests.js';
import { longTest } from '../support/size.js';

async function pipeline(cluster: Cluster, on: TestNode, ...ops: PipelineOp[]): Promise<string[]> {
  const { outcomes } = await cluster.clock.until(on.service.pipeline(ops, 'linearizable'), 'a pipeline');
  return outcomes.map(textOf);
}

function textOf(outcome: PipelineOutcome): string {
  switch (outcome.op) {
    case 'get':
      return outcome.entry?.value.toString() ?? 'missing';
    case 'failed':
      return `${outcome.error.code} ${outcome.error.outcome}`;
    default:
      return outcome.result.status;
  }
}

const get = (key: string): PipelineOp => ({ op: 'get', key });
const remove = (key: string): PipelineOp => ({ op: 'delete', key });

test('a transaction with compares decides when it is applied, from any node, and a watch reports it once', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const [follower] = cluster.followers();
  await write(cluster, leader, 'a/1', 'v'.repeat(100));
  await write(cluster, leader, 'a/2', 'w'.repeat(3000));
  const isFirst = { start: 'lock', end: 'lock0', target: 'version', operator: '=', operand: 0 } as const;
  const txn = {
    op: 'compare-txn',
    compares: [
      isFirst,
      { key: 'a/1', target: 'value', operator: '=', operand: Buffer.from('v'.repeat(100)) },
    ],
    then: [
      { op: 'set', key: 'lock/1', value: Buffer.from('1') },
      { op: 'delete', start: 'a/', end: 'a0', previous: true },
    ],
    else: [{ op: 'get', start: 'lock', limit: 1 }],
  } as const;
  const after = leader.node.appliedIndex;
  const nodes = [follower!, leader, follower!];
  const all = Promise.all(nodes.map(({ service }) => service.update(txn)));
  const results = await cluster.clock.until(all, 'transactions');
  const [first] = results.filter(({ succeeded }) => succeeded);
  t.is(results.filter(({ succeeded }) => succeeded).length, 1);
  t.deepEqual(
    first?.results.map(({ count, entries }) => [count, ...entries.map(({ value }) => value.length)]),
    [[0], [2, 100, 3000]],
  );
  for (const { succeeded, results: others, newest } of results) {
    t.deepEqual(newest, { revision: first?.revision, commandIndex: 0 });
    if (!succeeded) t.like(others, [{ count: 1, entries: [{ key: 'lock/1', version: 1 }] }]);
  }
  const events: string[] = [];
  const watch = async (): Promise<void> => {
    for await (const item of await follower!.service.watch({ prefix: '' }, { after, n: 0 })) {
      if (item.type === 'event') events.push(`${item.change.kind} ${item.change.key} ${item.n}/${item.of}`);
      if (events.length === 3) break;
    }
  };
  await cluster.clock.until(watch(), 'the events');
  t.deepEqual(events, ['put lock/1 1/3', 'delete a/1 2/3', 'delete a/2 3/3']);
  const missing = follower!.service.update({ ...txn, else: [{ op: 'set', key: 'none' }] });
  await t.throwsAsync(cluster.clock.until(missing, 'an answer'), { code: 'key-not-found' });
});

test('a command that no node could apply is refused before it is in the log', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const { service, node } = await cluster.leader();
  const before = node.appliedIndex;
  const value = Buffer.from('v');
  const get = { op: 'get', key: 'a' } as const;
  const long = 'k'.repeat(KEY_BYTES_MAX + 1);
  const requests: readonly (() => Promise<unknown>)[] = [
    () => service.update({ op: 'delete', key: long }),
    () => service.update({ op: 'set', key: 'a', value, lease: 0 }),
    () => service.update({ op: 'txn', checks: [], ops: Array(TXN_OPS_MAX + 1).fill(get) }),
    () => service.update({ op: 'compare-txn', compares: [], then: [{ op: 'delete', key: long }], else: [] }),
  ];
  for (const request of requests)
    await t.throwsAsync(cluster.clock.until(request(), 'an answer'), { code: 'bad-request' });
  t.is(node.appliedIndex, before);
  await write(cluster, await cluster.leader(), 'a', '1');
});

test('a transaction is one entry, from any node, and returns its reads', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const [follower] = cluster.followers();
  await write(cluster, leader, 'a', '1');
  const value = Buffer.from([0, 0xff, 1]);
  for (const on of [leader, follower!]) {
    const before = leader.node.appliedIndex;
    const result = await cluster.clock.until(
      on.service.update({
        op: 'txn',
        checks: [{ key: 'none', revision: 0 }],
        ops: [
          { op: 'set', key: 'raw', value, ttlMs: 10_000 },
          { op: 'get', key: 'raw' },
          { op: 'get', key: 'none' },
        ],
      }),
      'a transaction',
    );
    t.is(result.status, 'txn');
    if (result.status !== 'txn') continue;
    t.is(result.revision, before + 1);
    t.deepEqual(result.results, [
      { status: 'set' },
      { status: 'got', revision: before + 1, ttlMs: 10_000, value },
      { status: 'missing' },
    ]);
    const failing = { op: 'txn', checks: [{ key: 'a', revision: 99 }], ops: [] } as const;
    t.deepEqual(await cluster.clock.until(on.service.update(failing), 'one that fails'), {
      status: 'check-failed',
      failed: [0],
    });
  }
});

test('a prefix delete includes writes before it in the same batch, and nothing else', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const { service } = leader;
  const all = Promise.all([
    service.update(setOf('p/1', 'v')),
    service.update(setOf('q', 'v')),
    service.update({ op: 'delete-prefix', prefix: 'p/' }),
    service.update(setOf('p/2', 'v')),
  ]);
  const [, , removed] = await cluster.clock.until(all, 'four writes');
  t.like(removed, { status: 'prefix-deleted', deleted: 1 });
  t.is(await read(cluster, leader, 'p/1'), undefined);
  t.is(await read(cluster, leader, 'p/2'), 'v');
  t.is(leader.node.keyCount, 2);
});

test('a pipeline is in order per key: a read sees earlier writes and no later ones', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  for (const on of [leader, cluster.followers()[0]!]) {
    await write(cluster, leader, 'a', '0');
    await write(cluster, leader, 'b', '0');
    const outcomes = await pipeline(
      cluster,
      on,
      get('a'),
      setOf('a', '1'),
      get('a'),
      get('b'),
      setOf('a', '2'),
      remove('b'),
      setOf('a', '3'),
      get('b'),
      get('a'),
      { ...setOf('a', '4'), ifRevision: 1 },
      get('a'),
    );
    t.deepEqual(outcomes.join(' '), '0 set 1 0 set deleted set missing 3 revision-mismatch 3');
  }
});

test('a pipeline of 256 writes is one append to the log, and one call from a follower', async (t) => {
  const cluster = await startCluster({ raft: { appendBytesMax: 1e6, applyBytesMax: 1e6 } });
  const leader = await cluster.leader();
  const [follower] = cluster.followers();
  let appends = 0;
  const append = leader.logStore.append.bind(leader.logStore);
  leader.logStore.append = (batch, done) => {
    if (batch.entries.length > 0) appends += 1;
    append(batch, done);
  };
  for (const on of [leader, follower!]) {
    appends = 0;
    const ops = Array.from({ length: 256 }, (_, at) => setOf(`k${at}`, 'v'));
    const outcomes = await pipeline(cluster, on, ...ops);
    t.deepEqual(new Set(outcomes), new Set(['set']));
    t.is(appends, 1, on.id);
  }
});

test('each write of a pipeline has its own number in its session, and is applied once', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const clientId = await cluster.clock.until(leader.service.openSession(), 'a session');
  const ops: PipelineOp[] = ['a', 'b', 'a'].map((key, seq) => ({
    op: 'set',
    key,
    value: Buffer.from(String(seq)),
    session: { clientId, seq, lowestPending: 0 },
  }));
  const first = await cluster.clock.until(leader.service.pipeline(ops, 'linearizable'), 'a pipeline');
  const [follower] = cluster.followers();
  const again = await cluster.clock.until(follower!.service.pipeline(ops, 'linearizable'), 'again');
  // Only the first answer names the position of the command in its entry.
  t.like(first, { outcomes: again.outcomes });
  t.is(await read(cluster, leader, 'a'), '2');
  const late = await pipeline(
    cluster,
    leader,
    {
      ...setOf('c', 'v'),
      session: { clientId: 999, seq: 0, lowestPending: 0 },
    },
    get('c'),
    get('b'),
  );
  t.deepEqual(late, ['session-expired unknown', 'session-expired not-applied', '1']);
});

function fillDisks({ clock }: Cluster, full: Set<string>, nodes: readonly TestNode[]): Promise<void> {
  for (const { id } of nodes) full.add(id);
  return clock.when(() => nodes.every(({ space }) => space.status.shortOf === 'disk'), 'the nodes notice');
}

test('without free space, sets are refused, with later operations on their keys; deletes are accepted', async (t) => {
  const full = new Set<string>();
  const cluster = await startCluster({ fullDisks: full });
  const leader = await cluster.leader();
  for (const key of ['a', 'b', 'c']) await write(cluster, leader, key, 'v');
  await fillDisks(cluster, full, cluster.nodes);
  for (const on of [leader, cluster.followers()[0]!]) {
    const { as } = await ended(cluster, on.service.update(setOf('a', '2')));
    t.is(as, 'disk-full not-applied');
    const txn = on.service.update({ op: 'txn', checks: [], ops: [{ op: 'delete', key: 'none' }] });
    t.like(await cluster.clock.until(txn, 'a transaction of deletes'), { status: 'txn' });
    const outcomes = await pipeline(cluster, on, setOf('a', '2'), remove('a'), remove('none'), get('a'));
    t.deepEqual(outcomes, [
      'disk-full not-applied',
      'disk-full not-applied',
      'not-found',
      'disk-full not-applied',
    ]);
    // Requests of others are not held back by it.
    const [set, other] = await cluster.clock.until(
      Promise.allSettled([on.service.update(setOf('b', '2')), on.service.update({ op: 'delete', key: 'b' })]),
      'both',
    );
    t.is(set.status, 'rejected');
    t.is(other.status, 'fulfilled');
  }
  t.is(await read(cluster, leader, 'a'), 'v');
});

test('a leader without space transfers its leadership to a node with space, and no write is refused', async (t) => {
  const full = new Set<string>();
  const cluster = await startCluster({ fullDisks: full });
  const first = await cluster.leader();
  const [short, roomy] = cluster.followers();
  await fillDisks(cluster, full, [first, short!]);
  const results = await cluster.clock.until(
    Promise.all([
      first.service.update(setOf('a', '1')),
      short!.service.update(setOf('b', '1')),
      first.service.pipeline([setOf('a', '2'), setOf('c', '1')], 'linearizable'),
    ]),
    'writes on nodes without space',
  );
  t.is(results[0].status, 'set');
  t.is(results[1].status, 'set');
  t.deepEqual(
    results[2].outcomes.map(({ op }) => op),
    ['set', 'set'],
  );
  const next = await cluster.leader();
  t.is(next.id, roomy!.id);
  const members = await cluster.clock.until(short!.service.leaderMembers(), 'the members');
  t.deepEqual(
    members?.members.map(({ id, shortOf }) => [id, shortOf]),
    ['n1', 'n2', 'n3'].map((id) => [id, full.has(id) ? 'disk' : null]),
  );
  await fillDisks(cluster, full, [next]);
  t.is((await ended(cluster, next.service.update(setOf('a', '3')))).as, 'disk-full not-applied');
  t.is((await cluster.leader()).id, next.id);
});

test('a write that was applied gets its first result again, even without free space', async (t) => {
  const full = new Set<string>();
  const cluster = await startCluster({ fullDisks: full });
  const leader = await cluster.leader();
  const clientId = await cluster.clock.until(leader.service.openSession(), 'a session');
  const numbered = (seq: number) => ({ ...setOf('a', 'v'), session: { clientId, seq, lowestPending: 0 } });
  const first = await cluster.clock.until(leader.service.update(numbered(5)), 'the first time');
  await cluster.clock.until(leader.service.update(numbered(9)), 'a later one, before 6');
  await fillDisks(cluster, full, cluster.nodes);
  for (const on of [leader, cluster.followers()[0]!]) {
    t.deepEqual(await cluster.clock.until(on.service.update(numbered(5)), 'a repeat'), first);
    t.is((await ended(cluster, on.service.update(numbered(6)))).as, 'disk-full not-applied');
    t.deepEqual(await pipeline(cluster, on, numbered(5), setOf('b', '1')), ['set', 'disk-full not-applied']);
    const behind = await pipeline(cluster, on, numbered(5), remove('a'));
    t.deepEqual(behind, ['set', on === leader ? 'deleted' : 'not-found'], 'a delete needs no space');
  }
});

test('when the leader refuses an operation, later ones on its key are refused', async (t) => {
  const cluster = await startCluster({ pendingMax: 3 });
  const leader = await cluster.leader();
  const ops = [setOf('a', '1'), setOf('b', '1'), setOf('a', '2'), setOf('a', '3'), setOf('b', '2'), get('a')];
  const outcomes = await pipeline(cluster, leader, ...ops);
  const refused = 'overloaded not-applied';
  t.deepEqual(outcomes, ['set', 'set', 'set', refused, refused, refused]);
  t.is(await timesApplied(t, cluster, leader, 'a'), 2);
});

longTest(
  'if the leader is lost, writes of a pipeline are unknown, and later ones on their keys are not started',
  async (t) => {
    const cluster = await startCluster();
    const leader = await cluster.leader();
    const others = cluster.followers();
    const outcomes = leader.service.pipeline([setOf('a', '1'), get('a'), get('b')], 'linearizable');
    cluster.partitionConsensus([leader], others);
    const { outcomes: decided } = await cluster.clock.until(outcomes, 'the pipeline', 20_000);
    const [set, after] = decided.map(textOf);
    t.regex(set!, /^(timeout|leadership-lost) unknown$/);
    t.regex(after!, /^(timeout|leadership-lost) not-applied$/);
  },
);

longTest("the size of a pipeline's answer is limited", async (t) => {
  const cluster = await startCluster({ size: 1, raft: { uncommittedBytesMax: 1e9 } });
  const leader = await cluster.leader();
  const value = Buffer.alloc(PIPELINE_READ_BYTES_MAX / 2);
  for (const key of ['a', 'b', 'c'])
    await cluster.clock.until(leader.service.update({ op: 'set', key, value }), 'a long write');
  const { outcomes } = await cluster.clock.until(
    leader.service.pipeline([get('a'), get('b'), get('c')], 'linearizable'),
    'reads',
  );
  t.deepEqual(
    outcomes.map((outcome) => (outcome.op === 'get' ? outcome.entry?.value.length : textOf(outcome))),
    [value.length, value.length, 'too-large not-applied'],
  );
});

test('the newest lines of the log describe the writes', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  await write(cluster, leader, 'a', 'v');
  await cluster.clock.until(leader.service.update({ op: 'delete-prefix', prefix: 'p/' }), 'a delete');
  const lines = await cluster.clock.until(leader.service.log(2), 'lines');
  t.like(lines, [
    { type: 'delete-prefix', key: 'p/', index: leader.node.appliedIndex },
    { type: 'set', key: 'a' },
  ]);
  t.is(lines.length, 2);
  const all = await cluster.clock.until(leader.service.log(1000), 'all lines');
  t.is(all.length, leader.node.appliedIndex);
  t.is(all.at(-1)?.type, 'configuration');
});

test('an operation that waits for an upgrade holds up only the later ones on its key', async (t) => {
  const cluster = await startCluster({ size: 1, formats: new Map([['n1', 1]]) });
  const leader = await cluster.leader();
  const increment: PipelineOp = { op: 'increment', key: 'a', by: 1 };
  const ops = [setOf('a', '1'), increment, setOf('a', '3'), setOf('b', '4'), get('b')];
  const pending = 'upgrade-pending not-applied';
  t.deepEqual(await pipeline(cluster, leader, ...ops), ['set', pending, pending, 'set', '4']);
  t.deepEqual(await pipeline(cluster, leader, get('a')), ['1']);
});
