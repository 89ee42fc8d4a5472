/** Dates by every way into a real node, across an outage, an export and a restore. */

import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { encodeLockValue } from '../../../../api/types/locks.js';
import { temporaryTarget } from '../../../backup/archive.js';
import { kv as runKv } from '../../../apps/cli/kv.js';
import { waitFor } from '../../../support/wait-for.js';
import { testNodes } from '../../../server/startup/nodes.js';
import { get, restoreKeys, shipEvery, takeClock, whenAlarm, wipe } from '../../../server/backups/steps.js';

const HOUR_MS = 3_600_000;

async function start(t: ExecutionContext) {
  shipEvery(t, 50);
  const node = (await testNodes(t, 1))[0]!;
  const target = temporaryTarget(t);
  node.settings = { backups: { to: target.location, restore: 'if-exists' } };
  node.start();
  await node.waitUntilReady();
  const connect = (): KVClient => {
    const client = new KVClient({ endpoints: `http://${node.address}`, timeoutMs: 60_000 });
    t.teardown(() => client.close());
    return client;
  };
  return { node, target, connect, kv: connect(), expiresAt: new Date(Date.now() + HOUR_MS) };
}

async function listDates(kv: KVClient, prefix = ''): Promise<(number | undefined)[]> {
  const dates = [];
  for await (const { expiresAt } of kv.list({ prefix })) dates.push(expiresAt);
  return dates;
}

for (const event of ['an outage', 'a restore'])
  test.serial(
    `dates and TTLs have passed at the first answer after ${event}, and a lease has not`,
    async (t) => {
      const clock = takeClock(t);
      const { node, kv, connect, expiresAt } = await start(t);
      await Promise.all([kv.set('d/1', 'v', { expiresAt }), kv.increment('d/2', 1, { expiresAt })]);
      await kv.increment('d/2', 1, { expiresAt: Date.now() + 9 * HOUR_MS });
      await kv.update('d/1', () => 'kept');
      await kv.update('d/3', () => 'v', { expiresAt });
      await kv.atomic().set('d/4', 'v').set('d/5', 'v').expire('d/4', expiresAt).commit();
      await kv.expire('d/5', expiresAt);
      await kv.transaction({ then: [{ op: 'set', key: 'd/6', value: 'v', expiresAt }] });
      const raw = { method: 'PUT', body: 'v', headers: { 'content-type': 'application/octet-stream' } };
      await fetch(`http://${node.address}/kv/d/7?expiresAt=${expiresAt.getTime()}`, raw);
      t.deepEqual(await listDates(kv), Array(7).fill(expiresAt.getTime()));
      await kv.set('d/ttl', 'v', { ttlMs: HOUR_MS });
      await kv.set('leased', 'v', { lease: await kv.leases.grant(HOUR_MS) });
      const queue = kv.queue('mail');
      await queue.enqueue('just past', { runAt: Date.now() - 1000 });
      await queue.enqueue('later', { runAt: Date.now() + 9 * HOUR_MS });
      await kv.atomic().enqueue(queue, 'dated', { runAt: expiresAt }).commit();
      t.like(await queue.stats(), { waiting: 1, delayed: 2 });
      await kv.close();

      await (event === 'an outage' ? node.stop() : wipe([node]));
      clock.offsetMs = 2 * HOUR_MS;
      node.start();
      const after = connect();
      const first = await Promise.all([after.get('d/1'), listDates(after, 'd/'), after.get('leased')]);
      t.deepEqual(first, [undefined, [], 'v']);
      await waitFor('the job', async () => (await after.queue('mail').stats()).waiting === 2);
      t.like(await after.queue('mail').stats(), { delayed: 1 });
      await after.close();
    },
  );

test.serial('a quiet node that is stopped and restored gives no lock its time back', async (t) => {
  const { node, target } = await start(t);
  await node.request('/set', { key: 'a', value: encodeLockValue('id', 'me'), ttlMs: HOUR_MS });
  const leftMs = async () => (await get<{ ttlMs: number }>(node, '/get?key=a')).ttlMs;
  await waitFor('the key to age', async () => (await leftMs()) < HOUR_MS - 2000);
  const stoppedMs = Date.now();
  await wipe([node]);
  // The key would also age during a slow start.
  t.true((await restoreKeys(t, target)).moment.timeMs > stoppedMs - 600);
  node.start();
  await node.waitUntilReady();
  t.true((await leftMs()) < HOUR_MS - 1500);
});

test.serial('kv sets dates, and both forms of an export keep them', async (t) => {
  const { node, kv, expiresAt } = await start(t);
  const run = async (...args: string[]): Promise<void> => {
    const { code, stderr } = await runKv(t, node.address, args);
    t.is(code, 0, stderr);
  };
  await run('set', 'q', 'v', '--expires-at', expiresAt.toISOString());
  // A value of this size has a key of its own.
  await run('queue', 'add', 'mail', 'v'.repeat(2000), '--id', 'a', '--run-at', expiresAt.toISOString());
  for (const name of ['out.jsonl', 'out.csv']) {
    const file = path.join(temporaryTarget(t).location, name);
    await run('export', file);
    await kv.deletePrefix('q', { allowOverlap: true });
    await run('import', file);
    t.deepEqual((await listDates(kv)).filter(Boolean), Array(2).fill(expiresAt.getTime()));
    // Had it been overdue, it would have moved on before the rest of its queue was there.
    const revisions = new Map<string, number>();
    for await (const { key, revision } of kv.list()) revisions.set(key, Number(revision));
    t.true(revisions.get('queues/mail/records/a')! > revisions.get('queues/mail/jobs/a')!);
  }
});

test.serial('a bad date is refused with its cause, and a jump of the clock raises an alarm', async (t) => {
  const clock = takeClock(t, { isFollowed: false });
  const { node, kv, expiresAt } = await start(t);
  const date = expiresAt.getTime();
  for (const [route, body, cause] of [
    ['/set', { key: 'a', value: 'v', expiresAt: Math.floor(date / 1000) }, /looks like seconds/],
    ['/set', { key: 'a', value: 'v', expiresAt: 'tomorrow' }, /must be a date/],
    [
      '/txn',
      { ops: [{ op: 'increment', key: 'a', expiresAt: date, ttlMs: 1 }] },
      /can't be combined with ttlMs/,
    ],
    ['/txn', { ops: [{ op: 'expire', key: 'a' }] }, /ttlMs is missing/],
    [
      '/queue/enqueue',
      { key: 'queues/q/', jobs: [{ value: 'v', runAt: date, delayMs: 1 }] },
      /can't be combined with delayMs/,
    ],
  ] as const) {
    const { status, text } = await node.request(route, body);
    t.is(status, 400);
    t.regex(text, cause);
  }
  await t.throwsAsync(kv.set('a', 'v', { expiresAt: new Date('?') }), { message: /must be a valid Date/ });
  await t.throwsAsync(kv.set('a', 'v', { expiresAt: 0 }), { message: /too small/ });
  await t.throwsAsync(kv.queue('q').enqueue('v', { runAt: HOUR_MS }), { message: /too small/ });
  t.false(await kv.expire('a', new Date(0)));
  t.like(await kv.atomic().expire('a', new Date(0)).commit(), { ok: true });
  await kv.set('a', 'v', { expiresAt });
  clock.offsetMs = 40 * 24 * HOUR_MS;
  t.like(await whenAlarm(node, 'clock-differs'), { level: 'critical' });
  t.is(await kv.get('a'), 'v');
});
