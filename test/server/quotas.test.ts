/** Quotas with commands whose writes are known only when they are applied. */

import test from 'ava';
import type { Branches, NestedTxn } from '../../state-machine/compare-txn.js';
import type { QuotaLimits } from '../../state-machine/kv/layout/quota-rows.js';
import { FULL_AFTER_REFUSAL_MS } from '../../server/node/proposals/space-refusals.js';
import { startCluster } from './cluster.js';
import { ended, setOf, write } from './requests.js';
import { longTest } from '../support/size.js';

const FULL = 'disk-full not-applied';

async function startWithQuota(limits: Partial<QuotaLimits>) {
  const cluster = await startCluster({ size: 1 });
  const { service, node } = await cluster.leader();
  const quota = { op: 'quota', prefix: 'q/', keysMax: 0, bytesMax: 0, ...limits } as const;
  await cluster.clock.until(service.changeQuota(quota), 'a quota');
  const isAccepted = async (request: Promise<unknown>): Promise<boolean> => {
    const { as } = await ended(cluster, request);
    if (as !== FULL && !as.startsWith('{')) throw new Error(as);
    return as !== FULL;
  };
  return {
    node,
    increment: (key: string, by = 1) => isAccepted(service.update({ op: 'increment', key, by })),
    expire: (key: string) => isAccepted(service.update({ op: 'expire', key, ttlMs: 60_000 })),
    run: (...then: Branches['then']) =>
      isAccepted(service.update({ op: 'compare-txn', compares: [], then, else: [] })),
  };
}

const nested = (then: Branches['then'], otherwise: Branches['else'] = []): NestedTxn => ({
  op: 'txn',
  compares: [],
  then,
  else: otherwise,
});

test('concurrent increments create no more keys than the quota allows, and those go on counting', async (t) => {
  const { node, increment, run } = await startWithQuota({ keysMax: 2 });
  const accepted = await Promise.all(['q/1', 'q/2', 'q/3', 'q/4'].map((key) => increment(key)));
  t.deepEqual(accepted, [true, true, false, false]);
  t.true(await increment('q/1', 1000));
  t.false(await run({ op: 'increment', key: 'q/5', by: 1 }));
  t.is(node.keyCount, 2);
});

test('expire needs no room in a quota, and makes none', async (t) => {
  const { node, expire, run } = await startWithQuota({ keysMax: 1, bytesMax: 4 });
  t.true(await run(setOf('q/1', 'v')));
  const accepted = await Promise.all([expire('q/1'), expire('q/2'), run(setOf('q/1', 'vv'))]);
  t.deepEqual(accepted, [true, true, false]);
  t.is(node.keyCount, 1);
});

test('an increment needs room in a quota for its result', async (t) => {
  const { increment } = await startWithQuota({ bytesMax: 'q/1'.length + 17 });
  t.true(await increment('q/1', -Number.MAX_SAFE_INTEGER));
  t.false(await increment('q/2'));
  t.true(await increment('q/1', Number.MAX_SAFE_INTEGER));
  t.false(await increment('q/2', Number.MAX_SAFE_INTEGER));
  t.true(await increment('q/2'));
});

test('the sets of a nested transaction count for a quota, and its deletes make no room', async (t) => {
  const { node, run } = await startWithQuota({ keysMax: 2 });
  t.false(await run(setOf('q/1', 'v'), nested([setOf('q/2', 'v'), nested([setOf('q/3', 'v')])])));
  t.true(await run(setOf('q/1', 'v'), nested([setOf('q/2', 'v')])));
  t.false(await run(nested([], [{ op: 'delete', key: 'q/1' }]), setOf('q/3', 'v')));
  t.true(await run({ op: 'delete', key: 'q/1' }, nested([setOf('q/3', 'v')])));
  t.is(node.keyCount, 2);
});

test('a shorter value in a branch that is not taken makes no room in a quota', async (t) => {
  const { run } = await startWithQuota({ bytesMax: 100 });
  t.true(await run(setOf('q/1', 'v'.repeat(90))));
  t.false(await run(nested([], [setOf('q/1', 'v')]), setOf('q/2', 'v'.repeat(50))));
  t.false(await run(nested([setOf('q/1', 'v'.repeat(200))], [setOf('q/1', 'v')])));
});

test('a tenant at its limit does not hold up the writes under another quota', async (t) => {
  const cluster = await startCluster({ size: 3 });
  const { service } = await cluster.leader();
  const write = (key: string) => service.update({ op: 'set', key, value: Buffer.alloc(1) });
  for (const [prefix, keysMax] of [
    ['full/', 1],
    ['quiet/', 100],
  ] as const)
    await cluster.clock.until(service.changeQuota({ op: 'quota', prefix, keysMax, bytesMax: 0 }), 'a quota');
  await cluster.clock.until(write('full/a'), 'a write');
  // The overwrite needs a recount, which waits until the first write is applied.
  const writes = Promise.all(['quiet/a', 'full/a', 'quiet/b'].map(write));
  const [, overwrite, quiet] = (await cluster.clock.until(writes, 'the writes')).map((result) =>
    'revision' in result ? result.revision : NaN,
  );
  t.true(quiet! < overwrite!, `${quiet} and ${overwrite}`);
  t.is((await ended(cluster, write('full/b'))).as, FULL);
});

test('the change of a quota holds at once, and delays no write under another one', async (t) => {
  const cluster = await startCluster({ size: 3 });
  const { service } = await cluster.leader();
  const write = (key: string) => service.update({ op: 'set', key, value: Buffer.alloc(1) });
  const change = (prefix: string, keysMax: number) =>
    cluster.clock.until(service.changeQuota({ op: 'quota', prefix, keysMax, bytesMax: 0 }), 'a quota');
  await change('quiet/', 100);
  await cluster.clock.until(write('new/a'), 'a write');
  await change('new/', 2);
  const writes = Promise.all(['new/b', 'quiet/a'].map(write));
  const [counted, quiet] = (await cluster.clock.until(writes, 'the writes')).map((result) =>
    'revision' in result ? result.revision : NaN,
  );
  t.true(quiet! < counted!, `${quiet} and ${counted}`);
  t.is((await ended(cluster, write('new/c'))).as, FULL);
  await change('new/', 0);
  t.like(await cluster.clock.until(write('new/c'), 'a write'), { status: 'set' });
});

test('a refusal names its one cause, also through a follower', async (t) => {
  const fullDisks = new Set<string>();
  const cluster = await startCluster({ size: 3, dataBytesMax: 768, fullDisks });
  const leader = await cluster.leader();
  const quota = { op: 'quota', prefix: 'shop/', keysMax: 1, bytesMax: 512 } as const;
  await cluster.clock.until(leader.service.changeQuota(quota), 'a quota');
  await write(cluster, leader, 'shop/a', 'v');
  const assertRefused = async (key: string, bytes: number, message: RegExp): Promise<void> => {
    for (const node of cluster.nodes)
      await t.throwsAsync(write(cluster, node, key, 'v'.repeat(bytes)), { code: 'disk-full', message });
  };
  await assertRefused(
    'shop/b',
    1,
    /^this write would exceed the quota of 1 key for the prefix "shop\/"; del/,
  );
  await assertRefused('shop/a', 600, /^this write would exceed the quota of 512B for the prefix "shop\/"/);
  await assertRefused('other', 900, /^this write would exceed the cluster's storage limit of 768B.*kv keep/);
  t.deepEqual(leader.space.quotas?.refusals.counts, { disk: 0, quota: 3, prefix: 6 });
  for (const { id } of cluster.nodes) fullDisks.add(id);
  await cluster.clock.when(() => cluster.nodes.every(({ space }) => space.disk !== 'roomy'), 'full disks');
  await assertRefused('other', 1, /^the leader's disk has reached its minimum free space/);
});

longTest('a quota that has refused a write is full until it gets room, or for a while', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const findFull = () => cluster.clock.until(leader.space.quotas!.findFull(), 'the full quotas');
  const limit = (bytesMax: number) =>
    cluster.clock.until(
      leader.service.changeQuota({ op: 'quota', prefix: 'q/', keysMax: 0, bytesMax }),
      'a quota',
    );
  await limit(100);
  const reliefs = [
    () => write(cluster, leader, 'q/1', ''),
    () => limit(101),
    () => cluster.clock.run(FULL_AFTER_REFUSAL_MS + 1000),
  ];
  for (const relieve of reliefs) {
    await write(cluster, leader, 'q/1', 'v'.repeat(50));
    await t.throwsAsync(write(cluster, leader, 'q/2', 'v'.repeat(50)), { code: 'disk-full' });
    t.deepEqual(await findFull(), { count: 1, prefix: 'q/', hasRoom: true });
    await relieve();
    t.is(await findFull(), undefined);
  }
  await limit(53);
  t.deepEqual(await findFull(), { count: 1, prefix: 'q/' });
});
