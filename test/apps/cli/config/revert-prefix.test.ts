import test from 'ava';
import { findLatestRevision } from '../../../../apps/cli/config/past.js';
import { commitPlan } from '../../../../apps/cli/config/plan.js';
import { planReturn, planUndo } from '../../../../apps/cli/config/revert-prefix.js';
import { bySize, longTest } from '../../../support/size.js';
import { checkReverts } from './revert-model.js';
import { startScene } from './scene.js';

test('a revert of a prefix does what the model does, or is refused', async (t) => {
  const counts = await checkReverts(t, bySize({ short: 0, long: 6 }));
  t.log(counts);
  t.true(counts.planned > 0 && counts.refused > 0);
});

longTest(
  'under a default rule, a deploy is undone after a compaction and beside other traffic',
  async (t) => {
    const { client, caller, write, read, compact } = await startScene(t);
    await client.keepHistory('c/');
    const before = { 'c/prod/a': '1', 'c/prod/b': new Uint8Array([255]) };
    await write(before, { 'c/prod/flag': 'off' });
    const deploy = await write({ 'c/prod/a': '2', 'c/prod/b': null, 'c/prod/new': '1' });
    const churn = (key: string) => write(...Array.from({ length: 25 }, (_, at) => ({ [key]: String(at) })));
    await churn('c/staging/busy');
    await write({ 'c/prod/flag': 'on' });
    await compact();
    const plan = await planUndo(caller, 'c/prod/', deploy);

    await write({ 'c/prod/later': '1' });
    await t.throwsAsync(planUndo(caller, 'c/prod/', deploy), {
      message: /busy key.*: c\/prod\/later; you can still apply/,
    });
    await churn('c/prod/flag');
    await compact();
    await t.throwsAsync(planUndo(caller, 'c/prod/', deploy), {
      message: /too often.*: c\/prod\/flag; you can still/,
    });

    await commitPlan(caller, plan);
    const { 'c/prod/b': bytes, ...texts } = await read('c/prod/');
    t.deepEqual(texts, { 'c/prod/a': '1', 'c/prod/flag': '24', 'c/prod/later': '1' });
    t.deepEqual(Buffer.from(bytes!), Buffer.from([255]));
  },
);

longTest('a revert of a prefix brings back no erased value and no lock', async (t) => {
  const { client, caller, write, compact } = await startScene(t);
  await client.keepHistory('c/');
  const leaked = await write({ 'c/db': 'secret' });
  const replaced = await write({ 'c/db': 'harmless' });
  await client.eraseHistory('c/db');
  await client.set('c/lock', 'holder', { ttlMs: 60_000 });
  const released = await write({ 'c/lock': null });
  for (const source of ['the history', 'kept changes']) {
    await t.throwsAsync(planUndo(caller, 'c/', replaced), { message: /were erased: c\/db;/ }, source);
    await t.throwsAsync(planReturn(caller, 'c/', leaked), { message: /were erased: c\/db;/ }, source);
    await t.throwsAsync(planUndo(caller, 'c/', released), { message: /as locks do: c\/lock;/ }, source);
    await compact();
  }
});

longTest('kept changes prove nothing while a large delete of their prefix is under way', async (t) => {
  const { client, caller, write } = await startScene(t);
  for (const part of [1, 2, 3])
    await write(...Array.from({ length: 1000 }, (_, at) => ({ [`c/large/${part}-${at}`]: '' })));
  await client.keepHistory('c/');
  const revision = await write({ 'c/small/a': '1' });
  await client.deletePrefix('c/large/');
  await t.throwsAsync(findLatestRevision(caller, 'c/'), { message: /large delete is still in progress/ });
  t.is(await findLatestRevision(caller, 'c/small/'), revision);
});
