/** `publish` and `subscribe`, on a simulated cluster. `CHANNEL_SEEDS=100` searches for longer. */

import test from 'ava';
import { codecs, type ChannelSubscription, type KVClient } from 'quorumkv';
import { simulateCluster } from '../../../apps/testing/index.js';
import { Random } from '../../../apps/testing/random.js';
import { bySize, longTest } from '../../support/size.js';

async function readUntilEnd(
  subscription: ChannelSubscription,
  pause?: () => Promise<void>,
): Promise<string[]> {
  const values: string[] = [];
  for await (const { value } of subscription) {
    if (value === 'end') break;
    values.push(value.trim());
    await pause?.();
  }
  return values;
}

/** Resolves with each message and its revision, in the order of the calls. */
async function publishSome(kv: KVClient, random: Random, name: string) {
  const names = Array.from({ length: random.integer(1, 4) }, (_, at) => `${name}.${at}`);
  // Some are blobs, which the history keeps apart.
  const values = names.map((one) => one.padEnd(random.pick([0, 0, 3000])));
  const way = random.pick(['burst', 'transaction', 'refused']);
  if (way === 'burst') {
    const results = await Promise.all(values.map((value) => kv.publish('c', value)));
    return results.map(({ revision }, at) => ({ name: names[at]!, revision: Number(revision) }));
  }
  const atomic = kv.atomic().check('missing', way === 'refused' ? '1' : null);
  for (const value of values) atomic.publish('c', value).publish('c2', 'for others');
  const result = await atomic.commit();
  return result.ok ? names.map((one) => ({ name: one, revision: Number(result.revision) })) : [];
}

for (let seed = 1; seed <= Number(process.env['CHANNEL_SEEDS'] ?? bySize({ short: 1, long: 2 })); seed += 1)
  longTest.serial(
    `all subscribers get each message once and in order through failovers, seed ${seed}`,
    async (t) => {
      const cluster = simulateCluster({ seed, faults: ['crash', 'partition'], faultsEveryMs: 600 });
      const random = new Random(seed);
      const connect = () =>
        cluster.client({ timeoutMs: '2m', autoPipeline: random.pick([true, true, false]) });
      const sent: { name: string; revision: number }[] = [];
      const byRevision = (messages: typeof sent) => messages.toSorted((a, b) => a.revision - b.revision);
      const publish = async (publisher: string) => {
        const kv = cluster.client({ timeoutMs: '2m' });
        for (let round = 0; round < 12; round += 1) {
          const some = await publishSome(kv, random, `${publisher}${round}`);
          t.deepEqual(byRevision(some), some);
          sent.push(...some);
          await cluster.sleep(random.between(0, 200));
        }
      };
      // Each node goes down in turn, so the leader and the node of each subscriber do.
      const restartAll = async () => {
        for (const node of cluster.nodes) {
          await cluster.sleep(random.between(100, 400));
          cluster.crash(node);
          await cluster.sleep(random.between(200, 600));
          cluster.restart(node);
        }
      };
      await cluster.until(async () => {
        const kv = connect();
        await kv.publish('c', 'too early');
        const quick = readUntilEnd(await connect().subscribe('c'));
        const slow = readUntilEnd(await connect().subscribe('c'), () =>
          cluster.sleep(random.between(0, 100)),
        );
        await Promise.all([publish('a'), publish('b'), restartAll()]);
        cluster.heal();
        await kv.publish('c', 'end');
        const ordered = byRevision(sent);
        const late = readUntilEnd(await kv.subscribe('c', { fromRevision: String(ordered[0]!.revision) }));
        for (const got of await Promise.all([quick, slow, late]))
          t.deepEqual(
            got,
            ordered.map(({ name }) => name),
          );
        t.is(await kv.count(), 0);
      }, '5m');
    },
  );

test('a subscription has the prefix and the codec of its namespace, and ends when it is closed', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  const shop = kv.namespace('shop/', { codec: codecs.json<number>() });
  await cluster.until(async () => {
    const skipped: string[] = [];
    const prices = await shop.subscribe(
      { prefix: 'prices/' },
      { onDecodeError: (_, name) => void skipped.push(name) },
    );
    await kv.publish('prices/tea', '1');
    await kv.namespace('shop/').publish('prices/bad', 'no JSON');
    await t.throwsAsync(
      shop.transact((tx) => (tx.publish('prices/tea', 2), Promise.reject(new Error('no')))),
    );
    await kv.transact((tx) => void tx.in(shop).publish('prices/tea', 3));
    t.like((await prices.next()).value, { channel: 'prices/tea', value: 3 });
    t.deepEqual(skipped, ['prices/bad']);
    const next = prices.next();
    await prices.close();
    t.true((await next).done);
    for (const call of [() => kv.publish('', 'v'), () => kv.subscribe(''), () => kv.subscribe({} as never)])
      t.like(await t.throwsAsync(call), { field: 'channel' });
    const open = await shop.subscribe('c');
    await shop.close();
    await t.throwsAsync(open.next(), { code: 'closed' });
  });
});

test('a message that the history has lost is an error, and no gap', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  await cluster.until(async () => {
    const { revision } = await kv.publish('c', 'lost');
    await kv.publish('c', 'lost too');
    await kv.compact((await kv.publish('c', 'end')).revision);
    await t.throwsAsync(kv.subscribe('c', { fromRevision: revision }).then(readUntilEnd), {
      name: 'CompactedError',
    });
  });
});
