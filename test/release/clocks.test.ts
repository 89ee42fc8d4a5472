/** Real nodes whose wall clocks are set by libfaketime, while their monotonic clocks run on. */

import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { KVClient, type Schedule } from 'quorumkv-client';
import { ROOT, quorumkv, startProduct, type Product } from '../../scripts/launcher/cluster.js';
import { JUMPS } from '../../server/node/time-of-day/steady-clock.js';
import { WAIT_MS, waitFor } from '../support/wait-for.js';
import { needs, program } from '../support/needs.js';
import { run, temporaryFolder } from '../real/programs.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** libfaketime reads its file again within this time. */
const CACHE_MS = 2000;
const test = needs(program('faketime'));

/** The jump must last, and no request may tell the node of it. */
const outlastDoubt = (): Promise<void> => delay(JUMPS.settleMs + 5000);

/** Only the clock of the first node is skewed. */
async function start(t: ExecutionContext, skewMs: number, size = 1) {
  const folder = temporaryFolder(t);
  const file = path.join(folder, 'skew');
  const skew = (ms: number): void => {
    writeFileSync(`${file}.new`, `${ms < 0 ? '' : '+'}${Math.round(ms / 1000)}\n`);
    renameSync(`${file}.new`, file);
  };
  skew(skewMs);
  const library = await run(folder, ['faketime', '-m', '-f', '+0', 'printenv', 'LD_PRELOAD']);
  const faked = [
    'env',
    `LD_PRELOAD=${library}`,
    `FAKETIME_TIMESTAMP_FILE=${file}`,
    'FAKETIME_CACHE_DURATION=1',
    'FAKETIME_DONT_FAKE_MONOTONIC=1',
    'FAKETIME_FORCE_MONOTONIC_FIX=0',
    'NO_FAKE_STAT=1',
  ];
  const plain = quorumkv();
  const command: Product['command'] = (self, ...rest) => [
    ...(self.id === 'node1' ? faked : []),
    ...plain.command(self, ...rest),
  ];
  const cluster = await startProduct({ ...plain, command }, size, folder);
  t.teardown(() => cluster.stop());
  const node = cluster.nodes[0]!;
  const kv = new KVClient([`http://${node.http}`], { timeoutMs: WAIT_MS });
  t.teardown(() => kv.close());
  const boot = async (ms: number): Promise<void> => {
    await node.process.stop(WAIT_MS);
    skew(ms);
    await cluster.restart(node);
  };
  const cli = (...args: string[]) =>
    run(folder, [process.execPath, path.join(ROOT, 'bin/kv.js'), ...args], { KV_ENDPOINTS: node.http });
  return { cluster, node, kv, queue: kv.queue('mail'), skew, boot, cli };
}

test('an idle node has the time after a sleep', async (t) => {
  const { kv, skew } = await start(t, 0);
  await kv.set('session', 'x', { expiresAt: new Date(Date.now() + HOUR_MS) });
  // Until the tasks that the write has woken are asleep again.
  await delay(6000);
  skew(8 * HOUR_MS);
  await delay(CACHE_MS);
  await outlastDoubt();
  t.falsy(await kv.get('session'));
});

test('a sleep counts for a delay that began before it, and not for one that begins after it', async (t) => {
  const { queue, skew } = await start(t, 0);
  await queue.enqueue('x', { id: 'before', delayMs: '2h' });
  skew(8 * HOUR_MS);
  await delay(CACHE_MS);
  await queue.enqueue('x', { id: 'after', delayMs: '2h' });
  await outlastDoubt();
  await waitFor('the sleep has counted', async () => (await queue.get('before'))?.state === 'waiting');
  t.is(Math.round((await queue.get('after'))!.ttlMs! / HOUR_MS), 2);
});

test('the waits of a job that begin after a sleep last their whole time', async (t) => {
  const { kv, queue, skew } = await start(t, 0);
  await kv.set('session', 'x', { expiresAt: new Date(Date.now() + HOUR_MS) });
  skew(8 * HOUR_MS);
  await delay(CACHE_MS);
  await queue.enqueue('x', { id: 'a' });
  const outcomes: unknown[] = [];
  const worker = queue.work(async (job) => {
    outcomes.push(await Promise.race([job.receive('paid', { waitMs: '1h' }), job.sleep('pause', '1h')]));
  });
  t.teardown(() => worker.close());
  await outlastDoubt();
  await waitFor('the sleep has counted', async () => !(await kv.get('session')));
  t.is(await queue.send('a', 'paid', 'in time'), 'sent');
  await waitFor('the job goes on', () => outcomes.length > 0);
  t.deepEqual(outcomes, ['in time']);
});

test('a boot in 1970 gives no due time a second job', async (t) => {
  const { queue, boot } = await start(t, 0);
  await queue.schedule('bill', '0 0 1 * *', 'x');
  await boot(31 * DAY_MS + HOUR_MS);
  const readSchedule = async () => (await queue.schedules().next()).value as Schedule;
  await waitFor('the first job', async () => (await readSchedule()).lastAt);
  const before = await readSchedule();
  await boot(HOUR_MS - Date.now());
  await outlastDoubt();
  t.deepEqual(await readSchedule(), before);
});

test('a clock that was a year ahead deletes no key, and its correction lengthens no delay', async (t) => {
  const { kv, queue, boot } = await start(t, 365 * DAY_MS);
  await queue.enqueue('x', { id: 'a', delayMs: '5m' });
  await boot(0);
  await kv.set('session', 'x', { expiresAt: new Date(Date.now() + 30 * DAY_MS) });
  await outlastDoubt();
  const isSoon = (await queue.get('a'))!.ttlMs! < 300_000;
  t.deepEqual({ session: await kv.get('session'), isSoon }, { session: 'x', isSoon: true });
});

test('a clock that goes ahead and comes back leaves a running delay its length', async (t) => {
  const { queue, boot } = await start(t, 0);
  const readDaysLeft = async () => Math.round((await queue.get('a'))!.ttlMs! / DAY_MS);
  await queue.enqueue('x', { id: 'a', delayMs: '60d' });
  await boot(24 * DAY_MS);
  t.is(await readDaysLeft(), 36);
  await boot(0);
  await outlastDoubt();
  await waitFor('the step is taken back', async () => (await readDaysLeft()) === 60);
});

test('a backup through a leader whose clock is a day ahead can be restored', async (t) => {
  const [source, target] = await Promise.all([start(t, DAY_MS, 3), start(t, 0)]);
  await waitFor('it leads', () =>
    source.cli('members', 'transfer', 'node1').then(
      () => true,
      () => false,
    ),
  );
  await source.kv.set('a', 'x');
  const file = path.join(source.cluster.directory, 'backup.snap');
  await source.cli('backup', file);
  await target.cluster.kill(target.node);
  const dataDir = path.join(target.cluster.directory, 'node1');
  rmSync(dataDir, { recursive: true });
  mkdirSync(dataDir);
  await target.cli('restore', file, '--data-dir', dataDir);
  await target.cluster.restart(target.node);
  t.is(await target.kv.get('a'), 'x');
});
