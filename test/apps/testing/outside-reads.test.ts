/** A callback of `transact` that reads through the client instead of `tx`. */

import { once } from 'node:events';
import test from 'ava';
import { simulateCluster } from '../../../apps/testing/index.js';

test('a transaction checks the keys that it reads through the client and then writes', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const [one, other] = [cluster.client().namespace('n/'), cluster.client().namespace('n/')];
  const reads: ((kv: typeof one) => Promise<string | undefined>)[] = [
    (kv) => kv.get('k'),
    async (kv) => (await kv.getEntry('k'))?.value,
    async (kv) => (await kv.getMany(['k']))[0],
    async (kv) => (await kv.getMany(['other', 'k']))[1],
  ];
  for (const read of reads) {
    const add = (kv: typeof one) =>
      kv.transact(async (tx) => void tx.set('k', String(Number((await read(kv)) ?? 0) + 1)));
    await cluster.until(() => Promise.all([one, one, one, other, other].map(add)));
    t.is(await cluster.until(() => one.getAndDelete('k')), '5', String(read));
  }
});

test('increments, past revisions and unwritten keys that the client reads cause no retry', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const { revision } = await cluster.until(() => kv.set('undo', 'old'));
  let runs = 0;
  await cluster.until(() =>
    kv.transact(async (tx) => {
      runs += 1;
      await kv.getMany(['count', 'unwritten']);
      await Promise.all(['count', 'unwritten', 'undo'].map((key) => other.set(key, '1')));
      tx.increment('count').set('undo', (await kv.get('undo', { revision })) ?? '');
    }),
  );
  t.deepEqual([runs, await cluster.until(() => kv.getMany(['count', 'undo']))], [1, ['2', 'old']]);
});

test('a read that other code makes while the callback runs causes no retry', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const gate = new AbortController();
  let runs = 0;
  const written = kv.transact(async (tx) => {
    runs += 1;
    if (!gate.signal.aborted) await once(gate.signal, 'abort');
    tx.set('last', 'mine');
  });
  await cluster.until(() => Promise.all([kv.get('last'), kv.getMany(['last', 'k'])]));
  await cluster.until(() => other.set('last', 'theirs'));
  gate.abort();
  await cluster.until(() => written);
  t.deepEqual([runs, await cluster.until(() => kv.get('last'))], [1, 'mine']);
});
