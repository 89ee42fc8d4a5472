/** `tx.list`, `tx.count` and `tx.check`, on a simulated cluster. */

import test from 'ava';
import { codecs, type KVClient, type Tx, type TxListOptions } from 'quorumkv';
import { KEY_BYTES_MAX, TXN_LISTED_KEYS_MAX, TXN_OPS_MAX } from '../../../api/limits.js';
import { simulateCluster } from '../../../apps/testing/index.js';
import { Random } from '../../../apps/testing/random.js';
import { longTest, tableTest } from '../../support/size.js';

function setUp(nodes = 1) {
  const cluster = simulateCluster({ seed: 1, nodes });
  return { cluster, kv: cluster.client(), other: cluster.client() };
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const listKeys = async (tx: Tx, options?: TxListOptions) =>
  (await collect(tx.list(options))).map(({ key }) => key).join();

async function fill(kv: KVClient, keys: readonly string[]): Promise<void> {
  for (let from = 0; from < keys.length; from += TXN_OPS_MAX) {
    const atomic = kv.atomic();
    for (const key of keys.slice(from, from + TXN_OPS_MAX)) atomic.set(key, '1');
    await atomic.commit();
  }
}

const numbered = (length: number) => Array.from({ length }, (_, at) => `r/${String(at).padStart(5, '0')}`);

const readFirst = async (tx: Tx) => (await tx.list({ prefix: 'r/' }).next()).value as unknown;

/** Each reads the keys `r/b`, `r/d` and `r/f`, or some of them, and depends on these letters. */
const READS: Record<string, readonly [(tx: Tx) => Promise<unknown>, string]> = {
  list: [(tx) => listKeys(tx, { prefix: 'r/' }), 'abcdefg'],
  count: [(tx) => tx.count({ start: 'r/c', end: 'r/f' }), 'cde'],
  'empty range': [(tx) => tx.count({ prefix: 'r/c' }), 'c'],
  limit: [(tx) => listKeys(tx, { prefix: 'r/', limit: 2 }), 'abcd'],
  'reverse limit': [(tx) => listKeys(tx, { prefix: 'r/', limit: 2, reverse: true }), 'defg'],
  'unfinished loop': [readFirst, 'ab'],
};

for (const [name, [read, letters]] of Object.entries(READS))
  tableTest(`a transaction runs again exactly if a key changes in what it has read: ${name}`, async (t) => {
    const { cluster, kv, other } = setUp();
    await cluster.until(async () => {
      for (const letter of 'abcdefg')
        for (const change of 'bdf'.includes(letter) ? ['set', 'delete', 'expire', 'swap'] : ['set']) {
          const prefix = `${letter}-${change}/`;
          const [own, rival] = [kv.namespace(prefix), other.namespace(prefix)];
          const key = `r/${letter}`;
          await fill(own, ['r/b', 'r/d', 'r/f']);
          if (change === 'expire') await own.expire(key, '200ms');
          let runs = 0;
          await own.transact(async (tx) => {
            await read(tx);
            tx.set('result', '');
            runs += 1;
            if (runs > 1) return;
            if (change === 'set') await rival.set(key, '2');
            else if (change === 'delete') await rival.delete(key);
            else if (change === 'swap')
              await rival
                .atomic()
                .delete(key)
                .set(`r/${letter === 'b' ? 'a' : letter}2`, '')
                .commit();
            else await cluster.sleep(201);
          });
          t.is(runs, letters.includes(letter) ? 2 : 1, prefix);
        }
    });
  });

longTest('a listing merges the writes of its transaction, in byte order', async (t) => {
  const { cluster, kv } = setUp();
  const random = new Random(1);
  const keys = ['a', 'a\0', 'ab', 'b', 'é', '\uffff', '😀', '😁', 'z'.repeat(KEY_BYTES_MAX - 3)];
  await cluster.until(async () => {
    for (let round = 10; round < 60; round += 1) {
      const own = kv.namespace(`${round}/`, { codec: codecs.json<number>() });
      await Promise.all(keys.filter(() => random.chance(0.5)).map((key) => own.set(key, 1)));
      const options = {
        start: random.chance(0.3) ? random.pick(keys) : undefined,
        end: random.chance(0.3) ? random.pick(keys.slice(3)) : undefined,
      };
      const order = { reverse: random.chance(0.5), limit: random.pick([1, 2, 3, 100]) };
      const seen = await kv.transact(async (root) => {
        const tx = root.in(own).set('a', 0);
        for (let writes = 0; writes < 5; writes += 1) {
          const key = random.pick(keys);
          random.pick([() => tx.set(key, 5), () => tx.delete(key), () => tx.increment(key)])();
        }
        return [await collect(tx.list({ ...options, ...order })), await tx.count(options)];
      });
      const stored = await collect(own.list({ ...options, ...order }));
      t.deepEqual(seen, [stored.map(({ key, value }) => ({ key, value })), await own.count(options)]);
    }
  });
});

test('a loop sees its own changes to later keys, but no keys that it creates', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    await fill(kv, ['a', 'b', 'c']);
    const seen = await kv.transact(async (tx) => {
      const entries = [];
      for await (const { key, value } of tx.list()) {
        entries.push(`${key}=${value}`);
        tx.set(`${key}+`, '').delete('b').increment('c');
      }
      return entries;
    });
    t.deepEqual(seen, ['a=1', 'c=2']);
  });
});

for (const isCompacted of [false, true])
  test(`lists and gets see one revision${isCompacted ? ', or start over without history' : ''}`, async (t) => {
    const { cluster, kv, other } = setUp();
    await cluster.until(async () => {
      await fill(kv, ['a', 'r/1', 's/1']);
      let runs = 0;
      const seen = await kv.transact(async (tx) => {
        const first = await listKeys(tx, { prefix: 'r/' });
        runs += 1;
        if (runs === 1)
          await other.atomic().increment('a').set('r/2', '').delete('s/1').set('s/2', '').commit();
        if (isCompacted) await other.compact((await other.set('later', '')).revision);
        return [first, await listKeys(tx, { prefix: 's/' }), await tx.get('a')];
      });
      t.deepEqual(seen, isCompacted ? ['r/1,r/2', 's/2', '2'] : ['r/1', 's/1', '1']);
    });
  });

test('a listing has no expired key, and costs a run only if an earlier read is outdated', async (t) => {
  const { cluster, kv, other } = setUp();
  await cluster.until(async () => {
    for (const isChanged of [false, true]) {
      await kv.atomic().set('a', 'old').set('r/brief', '', { ttlMs: 100 }).set('r/kept', '').commit();
      let runs = 0;
      const seen = await kv.transact(async (tx) => {
        const first = await tx.get('a');
        runs += 1;
        if (runs === 1 && isChanged) await other.set('a', 'new');
        await cluster.sleep(300);
        return [first, await listKeys(tx, { prefix: 'r/' })];
      });
      t.deepEqual([...seen, runs], isChanged ? ['new', 'r/kept', 2] : ['old', 'r/kept', 1]);
    }
  });
});

longTest('concurrent transactions that count keys never exceed a limit', async (t) => {
  const { cluster, kv, other } = setUp();
  let runs = 0;
  const book = (client: KVClient, seat: number) =>
    client.transact(async (tx) => {
      runs += 1;
      if ((await tx.count({ prefix: 'seats/' })) < 30) tx.set(`seats/${seat}`, '');
    });
  await cluster.until(() =>
    Promise.all(Array.from({ length: 40 }, (_, at) => book(at % 2 ? kv : other, at))),
  );
  t.is(await cluster.until(() => kv.count({ prefix: 'seats/' })), 30);
  t.true(runs < 160, `${runs} runs`);
});

longTest(
  'a transaction lists many pages, notices a prefix delete, and refuses beyond its limits',
  async (t) => {
    const { cluster, kv, other } = setUp();
    await cluster.until(async () => {
      await fill(kv, numbered(TXN_LISTED_KEYS_MAX + 1));
      const refuses = (body: (tx: Tx) => Promise<unknown>, message: RegExp) =>
        t.throwsAsync(kv.transact(body), { code: 'invalid-argument', message });
      await refuses((tx) => tx.count(), /list or count at most 10000 keys/);
      await refuses(async (tx) => {
        for await (const { key } of tx.list({ keysOnly: true })) tx.delete(key);
      }, /at most 1000 writes/);
      await refuses(
        (tx) => Promise.all([tx.getMany(numbered(999)), tx.count({ prefix: 'x' })]),
        /at most 1000 keys/,
      );
      await kv.delete('r/00000');
      const counts: number[] = [];
      await kv.transact(async (tx) => {
        counts.push(await tx.count({ prefix: 'r/' }));
        if (counts.length === 1) await other.deletePrefix('r/0', { allowOverlap: true });
        tx.set('count', '');
      });
      t.deepEqual(counts, [TXN_LISTED_KEYS_MAX, 1]);
    });
  },
);

const HOLDS = {
  held: (kv: KVClient) => kv.lock('held'),
  'pool/permit-1': (kv: KVClient) => kv.semaphore('pool', 1).acquire(),
  leader: (kv: KVClient) => kv.election('leader').campaign('me'),
};

for (const [key, acquire] of Object.entries(HOLDS))
  tableTest(
    `a transaction that has lost ${key} rejects without another run, even without writes`,
    async (t) => {
      const { cluster, kv, other } = setUp();
      const lost = { name: 'ConflictError', message: /is no longer held/ };
      await cluster.until(async () => {
        for (const writes of [true, false]) {
          const held = await acquire(kv);
          let runs = 0;
          const work = (disturb: () => Promise<unknown>) =>
            kv.transact(async (tx) => {
              runs += 1;
              tx.check(held);
              await Promise.all([tx.get('n'), tx.count({ prefix: 'r/' })]);
              await disturb();
              if (writes) tx.increment('writes');
            });
          // A conflict on a key or a range is no loss.
          const conflicts = ['n', 'r/1'];
          await work(async () => conflicts.length > 0 && other.increment(conflicts.pop()!));
          t.is(runs, writes ? 3 : 1);
          runs = 0;
          t.like(
            await t.throwsAsync(
              work(() => other.delete(key)),
              lost,
            ),
            { retryable: false },
          );
          t.is(runs, 1);
          t.true(held.signal.aborted);
          await t.throwsAsync(
            work(() => Promise.reject(new Error('too late'))),
            lost,
          );
          await held[Symbol.asyncDispose]();
        }
        t.is(await kv.get('writes'), '1');
      });
    },
  );

test('the transaction of a job lists and is fenced too', async (t) => {
  const { cluster, kv, other } = setUp();
  await cluster.until(async () => {
    const [lock, queue] = [await kv.lock('lock'), kv.queue('q')];
    const counts: number[] = [];
    await queue.enqueue('job');
    await new Promise((resolve) => {
      queue.work((job) => {
        const done = job.transact(async (tx) => {
          counts.push(await tx.check(lock).count({ prefix: 'r/' }));
          if (counts.length === 1) await other.set('r/1', '');
        });
        resolve(done);
        return done;
      });
    });
    t.deepEqual(counts, [0, 1]);
    t.like(await queue.stats(), { completed: 1, failed: 0 });
  });
});

longTest('256 fenced commits on one counter take at most 60 ms', async (t) => {
  const { cluster, kv } = setUp(3);
  const lock = await cluster.until(() => kv.lock('lock'));
  await cluster.until(() => kv.set('n', '0'));
  const commits: (() => Promise<unknown>)[] = [
    () => kv.atomic().check(lock).increment('n').commit(),
    () => kv.atomic().check(lock).check('missing', null).increment('n').commit(),
    () => kv.transact((tx) => void tx.check(lock).increment('n')),
  ];
  for (const commit of commits) {
    const startMs = cluster.nowMs;
    await cluster.until(() => Promise.all(Array.from({ length: 256 }, commit)));
    t.true(cluster.nowMs - startMs <= 60, `${cluster.nowMs - startMs} ms`);
  }
  t.is(await cluster.until(() => kv.get('n')), '768');
});

test('a failed commit names its keys apart, as they were at that commit', async (t) => {
  const { cluster, kv } = setUp();
  const [users, emails] = [kv.namespace('users/'), kv.namespace('emails/')];
  await cluster.until(async () => {
    await fill(kv, ['users/1', 'emails/1']);
    const lock = await kv.lock('lock');
    t.like(await users.atomic().check('1', null).in(emails).check('1', null).commit(), {
      failed: ['1', 'emails/1'],
    });
    const commit = kv
      .atomic()
      .check(lock)
      .in(users)
      .check('1', null)
      .in(emails)
      .check('1', null)
      .delete('2')
      .commit();
    await Promise.all([users.delete('1'), lock.release()]);
    t.deepEqual(await commit, { ok: false, failed: ['users/1', 'emails/1'] });
  });
});

test('transaction() points a function to transact, and tx refuses invalid arguments', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    await t.throwsAsync(kv.transaction((() => undefined) as never), { message: /call transact\(\)/ });
    for (const body of [
      (tx: Tx) => tx.check('key' as never),
      (tx: Tx) => tx.count({ prefix: 'r/*' }),
      (tx: Tx) => tx.count({ limit: 1 } as never),
      (tx: Tx) => tx.list('r/' as never).next(),
      (tx: Tx) => tx.list({ revision: '1' } as never).next(),
    ])
      await t.throwsAsync(kv.transact<unknown>(body), { code: 'invalid-argument' });
  });
});
