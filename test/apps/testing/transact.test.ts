/** Transactions across namespaces, and `transact`, on a simulated cluster. */

import test from 'ava';
import { codecs, type Tx } from 'quorumkv-client';
import { simulateCluster, type SimulationOptions } from '../../../apps/testing/index.js';
import { Random } from '../../../apps/testing/random.js';
import { longTest, tableTest, thinOut } from '../../support/size.js';

function setUp(options: SimulationOptions = { seed: 1 }) {
  const cluster = simulateCluster(options);
  const connect = () => cluster.client({ codec: codecs.json<number>(), timeoutMs: 60_000 });
  return { cluster, connect, kv: connect(), other: connect() };
}

const times = <T>(length: number, task: (index: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, index) => task(index)));

longTest('a transaction changes over to other namespaces, also that of a job', async (t) => {
  const { cluster, kv, other } = setUp();
  const names = kv.namespace('names/', { codec: codecs.string });
  const stock = kv.namespace('stock/');
  await cluster.until(async () => {
    const atomic = stock.atomic();
    atomic.in(names).set('1', 'tea').in(kv).enqueue(stock.queue('sales'), 2);
    t.like(await atomic.increment('tea', 5).commit(), { counters: [5] });
    const refused = await stock.atomic().check('tea', null).in(names).check('1', null).commit();
    t.deepEqual(refused, { ok: false, failed: ['tea', 'names/1'] });
    await new Promise((resolve) => {
      stock
        .queue('sales')
        .work((job) =>
          resolve(job.atomic().increment('tea', -job.value).in(names).set('2', 'sold').commit()),
        );
    });
    t.deepEqual([await kv.get('stock/tea'), ...(await names.getMany(['1', '2']))], [3, 'tea', 'sold']);
    t.like(await stock.queue('sales').stats(), { waiting: 0, active: 0 });
  });
  // @ts-expect-error Its values are strings.
  t.throws(() => kv.atomic().in(names).set('1', 1), { code: 'invalid-argument' });
  for (const foreign of [other, 'names/' as never])
    t.throws(() => kv.atomic().in(foreign), { message: /must be the transaction's client/ });
});

test('both forms of a transaction take every write, with its conditions', async (t) => {
  const { cluster, kv } = setUp();
  const [built, listed] = [kv.namespace('built/'), kv.namespace('listed/')];
  const fill = async (keys: typeof kv) => {
    await keys.atomic().set('a', 1).set('b', 1, { ttlMs: '1h' }).set('old/1', 1).commit();
    return { ifRevision: (await keys.set('c', 1)).revision };
  };
  await cluster.until(async () => {
    const atomic = built
      .atomic()
      .expire('a', '1h')
      .expire('b', null)
      .delete('c', await fill(built));
    await atomic
      .deletePrefix('old/')
      .set('d', 1, { ifAbsent: true })
      .enqueue(kv.queue('q'), 1, { id: 'j' })
      .commit();
    t.deepEqual(await atomic.commit(), { ok: false, failed: ['c', 'd'] });
    const then = [
      { op: 'enqueue', queue: kv.queue('q'), value: 1, id: 'j' },
      { op: 'expire', key: 'a', ttlMs: '1h' },
      { op: 'expire', key: 'b', ttlMs: null },
      { op: 'delete', key: 'c', ...(await fill(listed)) },
      { op: 'delete', prefix: 'old/' },
      { op: 'set', key: 'd', value: 1, ifAbsent: true },
    ] as const;
    t.deepEqual((await listed.transaction({ then })).results[0]?.job, { id: 'j', duplicate: true });
    t.like(await t.throwsAsync(listed.transaction({ then })), { name: 'ConflictError', key: 'c' });
    for (const keys of [built, listed]) {
      const expires: Record<string, boolean> = {};
      for await (const { key, ttlMs } of keys.list()) expires[key] = ttlMs !== undefined;
      t.deepEqual(expires, { a: true, b: false, d: false });
    }
  });
  t.throws(() => kv.atomic().deletePrefix(''), { message: /prefix must not be empty/ });
});

test('transact reads its own writes, and writes nothing if it throws or takes too long', async (t) => {
  const { cluster, kv } = setUp();
  const keys = ['a', 'b', 'c', 'n/d'];
  await cluster.until(async () => {
    await kv.atomic().set('a', 1).set('b', 1).commit();
    const ended = await kv.transact(async (tx) => {
      tx.increment('a', 2).delete('b').set('c', 4).increment('c').enqueue(kv.queue('q'), 1);
      tx.in(kv.namespace('n/')).set('d', 6).set('d', 7);
      t.deepEqual(await tx.getMany(keys), [3, undefined, 5, 7]);
      return tx;
    });
    t.throws(() => ended.delete('a'), { message: /has already returned/ });
    const error = new Error('no');
    await t.throwsAsync(
      kv.transact((tx) => (tx.delete('a'), Promise.reject(error))),
      { is: error },
    );
    const slow = kv.transact((tx) => (tx.delete('a'), cluster.sleep(200)), { timeoutMs: 100 });
    t.like(await t.throwsAsync(slow), { code: 'timeout', outcome: 'not-applied' });
    t.deepEqual(await kv.getMany(keys), [3, undefined, 5, 7]);
    t.like(await kv.queue('q').stats(), { waiting: 1 });
  });
});

longTest('transact allows no write skew over missing keys', async (t) => {
  const { cluster, kv, other } = setUp();
  const claim = (own: string, rival: string) => async (tx: Tx<number>) => {
    if ((await tx.get(rival)) === undefined) tx.set(own, 1);
    await cluster.sleep(2000);
  };
  await cluster.until(() => Promise.all([kv.transact(claim('a', 'b')), other.transact(claim('b', 'a'))]));
  t.is(await cluster.until(() => kv.count()), 1);
});

for (const isCompacted of [false, true])
  tableTest(
    `a run sees one revision, ${isCompacted ? 'or starts over without history' : 'whatever others write'}`,
    async (t) => {
      const { cluster, kv, other } = setUp();
      await cluster.until(async () => {
        await kv.atomic().set('a', 0).set('b', 0).set('deleted', 0).commit();
        const seen = await kv.transact(async (tx) => {
          const first = await tx.get('a');
          await other.atomic().increment('a').increment('b').delete('deleted').increment('new').commit();
          if (isCompacted) await other.compact((await other.set('later', 0)).revision);
          return [first, ...(await tx.getMany(['b', 'deleted', 'new']).catch(() => []))];
        });
        t.deepEqual(seen, isCompacted ? [1, 1, undefined, 1] : [0, 0, 0, undefined]);
      });
    },
  );

longTest('transactions on one key all succeed, in a few runs each, and no client starves', async (t) => {
  const { cluster, connect, kv } = setUp();
  let runs = 0;
  const add = async (tx: Tx<number>) => {
    runs += 1;
    tx.set('n', ((await tx.get('n')) ?? 0) + 1);
  };
  await cluster.until(() => times(100, () => kv.transact(add)));
  t.true(runs <= 200, `${runs} runs`);
  const winners: number[] = [];
  await cluster.until(() =>
    times(4, (index) => {
      const client = connect();
      return times(3, async () => {
        while (winners.length < 100) await client.transact(add).then(() => winners.push(index));
      });
    }),
  );
  t.is(new Set(winners.slice(40, 100)).size, 4, winners.join(''));
  t.true(runs < 800, `${runs} runs`);
  t.is(await cluster.until(() => kv.get('n')), 100 + winners.length);
});

longTest('a transaction that always loses ends with a conflict, or at its signal', async (t) => {
  const { cluster, kv, other } = setUp();
  const lose = async (tx: Tx<number>) => {
    tx.set('copy', (await tx.get('n')) ?? 0);
    await Promise.all([other.increment('n'), cluster.sleep(100)]);
  };
  await cluster.until(async () => {
    await kv.set('n', 0);
    await t.throwsAsync(kv.transact(lose, { timeoutMs: 1000 }), { name: 'ConflictError', message: /"n"/ });
    const stop = new AbortController();
    void cluster.sleep(500).then(() => stop.abort());
    await t.throwsAsync(kv.transact(lose, { signal: stop.signal }), { code: 'aborted' });
    await kv.transact(async (tx) => void tx.set('n', (await tx.get('n'))! + 1));
    t.false(await kv.has('copy'));
  });
});

for (const seed of thinOut([1, 2], 2))
  longTest(`transfers under faults keep their sum in every run, seed ${seed}`, async (t) => {
    const { cluster, kv, other } = setUp({ seed, faults: ['crash', 'partition'] });
    const random = new Random(seed);
    const accounts = ['a', 'b', 'c', 'd'];
    const transfer = async (tx: Tx<number>) => {
      for (const change of [-1, 1]) {
        const account = random.pick(accounts);
        const balance = ((await tx.get(account)) ?? 0) + change;
        if (balance === 0) tx.delete(account);
        else tx.set(account, balance);
      }
      tx.increment('transfers');
    };
    const audit = async (tx: Tx<number>) => {
      let sum = 0;
      for (const account of accounts) sum += (await tx.get(account)) ?? 0;
      t.is(sum, 0);
    };
    await cluster.until(() =>
      times(6, async (index) => {
        for (let step = 0; step < 20; step += 1)
          await (index % 2 === 0 ? kv : other).transact(index < 4 ? transfer : audit);
      }),
    );
    await cluster.until(() => kv.transact(audit));
    t.is(await cluster.until(() => kv.get('transfers')), 80);
  });

longTest(
  'a lock on a key that holds data waits for its deletion, and otherwise names the cause',
  async (t) => {
    const { cluster, kv } = setUp();
    await cluster.until(async () => {
      await kv.atomic().set('users/1', 1).set('busy', 1).set('brief', 1, { ttlMs: '5s' }).commit();
      const refusal = { name: 'ConflictError', message: /holds a value that is not a lock.*"locks\// };
      t.like(await t.throwsAsync(kv.lock('users/1', { waitMs: '1s' }), refusal), { retryable: false });
      t.is(await kv.get('users/1'), 1);
      await t.throwsAsync(kv.lock('brief', { waitMs: 100 }), refusal);
      const waiting = kv.lock('busy');
      await cluster.sleep(300);
      await kv.delete('busy');
      t.true(await (await waiting).release());
      t.true(await (await kv.lock('brief')).release());
    });
  },
);
