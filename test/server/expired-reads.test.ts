/** No sweeper runs here, so each reader meets keys that have expired and are still stored. */

import test, { type ExecutionContext } from 'ava';
import { Random } from '../../apps/testing/random.js';
import { kv as runCli } from '../apps/cli/kv.js';
import { longTest, thinOut } from '../support/size.js';
import { startCluster } from './cluster.js';
import { setOf } from './requests.js';
import {
  callEtcd,
  DELETING_WAYS,
  KEY_WAYS,
  RANGE_WAYS,
  serve,
  type Question,
  type Served,
  type Way,
} from './ways-to-read.js';

const TTL_MS = 200;

async function setUp(t: ExecutionContext, seed: number) {
  const cluster = await startCluster({ size: 3, raft: { uncommittedBytesMax: 2 ** 24 } });
  const { store } = await cluster.leader();
  const leader = await serve(t, cluster, await cluster.leader());
  const follower = await serve(t, cluster, cluster.followers()[0]!);
  const random = new Random(seed);
  let prefixes = 0;

  async function fill(length: number, expiring: number) {
    const prefix = `p${(prefixes += 1)}/`;
    const keys = Array.from(
      { length },
      (_, at) => `${prefix}${random.pick(['', 'a/', 'b/'])}${10_000 + at}`,
    ).sort();
    const live = new Set(keys.slice(0, -1).filter(() => random.between(0, 1) >= expiring));
    const ops = keys.map((key) => {
      const ttlMs = live.has(key) ? 3_600_000 : random.integer(TTL_MS / 2, TTL_MS);
      const expiries = [{ ttlMs }, { expiresAt: Math.floor(store.timeOfDayMs()) + ttlMs }];
      return { ...setOf(key, 'v'), ...random.pick(live.has(key) ? [...expiries, {}] : expiries) };
    });
    for (let at = 0; at < length; at += 1000)
      await leader.service.update({ op: 'txn', checks: [], ops: ops.slice(at, at + 1000) });
    await follower.service.read([], 'linearizable');
    return { prefix, keys, live: [...live] };
  }

  /** Each way gets keys of its own, since a read may delete what has expired. */
  async function walk(
    ways: Record<string, Way>,
    node: Served,
    consistency: Question['consistency'],
    length = 12,
  ) {
    for (const [name, way] of Object.entries(ways)) {
      const { live, ...range } = await fill(length, 0.4);
      const expect = async (keys: readonly string[], when: string) => {
        const found = await way({ ...node, ...range, consistency });
        t.deepEqual(found, typeof found === 'number' ? keys.length : keys, `${name}, ${when}`);
      };
      if (!(name in DELETING_WAYS)) await expect(range.keys, 'before');
      await cluster.clock.run(TTL_MS + 10);
      await expect(live, 'after');
    }
  }
  return { cluster, leader, follower, store, fill, walk };
}

const READERS = [
  ['leader', 'linearizable', 6],
  ['leader', 'stale', 7],
  ['follower', 'linearizable', 8],
  ['follower', 'stale', 9],
] as const;

for (const [role, consistency, seed] of thinOut(READERS, 4))
  longTest.serial(`all ${consistency} reads of a ${role} find the same keys around an expiry`, async (t) => {
    const { walk, [role]: node } = await setUp(t, seed);
    await walk({ ...KEY_WAYS, ...RANGE_WAYS, ...DELETING_WAYS }, node, consistency);
  });

for (const consistency of ['lease', 'stale'] as const) {
  longTest.serial(`${consistency} reads of ranges leave out expired keys during a backlog`, async (t) => {
    const { cluster, follower, store, fill, walk } = await setUp(t, 1);
    const { prefix } = await fill(4400, 1);
    await cluster.clock.run(TTL_MS + 10);
    t.is(await follower.kv.count({ prefix, consistency }), 0);
    t.is(store.keyCount, 4400, 'a count does not wait for the backlog');
    await walk(RANGE_WAYS, follower, consistency);
  });

  longTest.serial(`a long ${consistency} Range has no expired key in any page`, async (t) => {
    const { follower, walk } = await setUp(t, 2);
    await walk({ range: RANGE_WAYS['etcd Range']! }, follower, consistency, 1900);
  });
}

for (const reverse of [false, true])
  test.serial(
    `a first page ends before the overdue keys that it has not deleted${reverse ? ', in reverse' : ''}`,
    async (t) => {
      const cluster = await startCluster({ size: 1 });
      const { kv } = await serve(t, cluster, await cluster.leader());
      const keys = reverse ? 'fedcba'.split('') : 'abcdef'.split('');
      const [, second, , fourth, , sixth] = keys;
      const live = [second, fourth, sixth];
      for (const key of keys) await kv.set(key, '', live.includes(key) ? {} : { ttlMs: TTL_MS });
      await cluster.clock.run(TTL_MS + 10);
      const pages: string[][] = [];
      for await (const { entries, revision } of kv.listPages({ reverse, pageSize: 2 })) {
        const listed = entries.map(({ key }) => key);
        if (pages.push(listed) > 1) continue;
        const stored = await kv.listPage({ reverse, revision, limit: 1 });
        t.is(stored.entries[0]?.key, second, 'the log has deleted the key that the page lacks');
      }
      t.deepEqual(pages, [[second], [fourth], [sixth]]);
    },
  );

longTest.serial("a backlog in a compared range fails a transaction retryably, but not etcd's", async (t) => {
  const { cluster, follower, store, fill } = await setUp(t, 5);
  const { prefix, keys } = await fill(1100, 1);
  await cluster.clock.run(TTL_MS + 10);
  const body = JSON.stringify({
    compares: [{ prefix, count: 0 }],
    then: [{ op: 'set', key: 'k', value: '' }],
  });
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${follower.url}/txn`, { method: 'POST', headers, body });
  t.like(await response.json(), { code: 'overloaded', retryable: true, outcome: 'not-applied' });
  const compare = [{ key: Buffer.from(prefix), range_end: Buffer.from(`${prefix}~`), version: 0 }];
  const question = { ...follower, prefix, keys, consistency: 'linearizable' } as const;
  t.true((await callEtcd(question, 'Txn', { compare })).succeeded);
  t.is(store.keyCount, 1100);
});

longTest.serial('an export has no expired keys', async (t) => {
  const { follower, walk } = await setUp(t, 3);
  const exportKeys: Way = async ({ url }) => {
    const lines = (await runCli(t, url, ['export', '--timeout', '2m'])).stdout.toString().trim().split('\n');
    return lines.map((line) => (JSON.parse(line) as { key: string }).key);
  };
  await walk({ exportKeys }, follower, 'linearizable');
});

longTest.serial('a large delete counts an expired key once, though its transaction names it', async (t) => {
  const { cluster, leader, store, fill } = await setUp(t, 4);
  const { prefix, keys } = await fill(1200, 0);
  await cluster.clock.run(TTL_MS + 10);
  const compares = [{ key: keys.at(-1)!, version: 0 }];
  const { results } = await leader.kv.transaction({ compares, then: [{ op: 'delete', prefix }] });
  t.is(results[0]?.count, 1199);
  t.is(store.keyCount, 0);
  await cluster.clock.when(() => store.pendingDeletes.length === 0, 'the purge');
  t.is(store.keyCount, 0);
});

test.serial('a transaction that only reads names the revision that it has seen', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const { service, store, stateStore } = await cluster.leader();
  const getMany = stateStore.getMany.bind(stateStore);
  const before = store.appliedIndex;
  stateStore.getMany = (rows, done) => {
    stateStore.getMany = getMany;
    getMany(rows, (records) => void service.update(setOf('k', 'new')).then(() => done(records)));
  };
  const read = store.readTxn(
    { op: 'compare-txn', compares: [], then: [{ op: 'get', key: 'k' }], else: [] },
    false,
  );
  t.like(await cluster.clock.until(read, 'the read'), { revision: before, results: [{ count: 0 }] });
});
