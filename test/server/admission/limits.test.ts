/** Limits of operations and bytes, with the SDK on the virtual clock of a node. */

import test from 'ava';
import type { Job } from '../../../client/operations/queues/worker/types.js';
import { KeyRights } from '../../../server/access/key-rights.js';
import { createMetrics } from '../../../server/metrics/metrics.js';
import { TENANT_SERIES_MAX } from '../../../server/metrics/tenant-metrics.js';
import { configuredPrincipal } from '../../../server/access/principal.js';
import type { ClientService } from '../../../server/service/service.js';
import { longTest, tableTest, thinOut } from '../../support/size.js';
import { codeOf, failuresOf, renewal, set } from './shared-cluster.js';
import { overdraw, start } from './sdk-cluster.js';

const times = <T>(count: number, call: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, at) => call(at)));

for (const autoPipeline of [true, false])
  tableTest(
    `the SDK slows down to a limit of operations, in order and without a failure, ${autoPipeline ? 'with' : 'without'} pipelines`,
    async (t) => {
      const { clientOf, time, run } = await start(t, { limits: { operationsPerSecond: 5 } });
      const kv = clientOf('ann', { autoPipeline, retry: { attemptsMax: 2 } });
      let counts: number[] = [];
      const seconds = await time(async () => (counts = await times(100, () => kv.increment('n'))));
      t.true(seconds > 18 && seconds < 30, `${seconds} s`);
      t.deepEqual(
        autoPipeline ? counts : counts.toSorted((a, b) => a - b),
        counts.map((_, at) => at + 1),
      );
      t.is(await run(kv.get('n')), '100');
    },
  );

longTest('a user has limits of its own, and a value larger than its limit passes', async (t) => {
  const { clientOf, time, run } = await start(t);
  const [root, ann, bob] = [clientOf('root'), clientOf('ann'), clientOf('bob')];
  await run(root.auth.setUser('ann', { bytesPerSecond: 30 }));
  t.like(
    (await run(root.auth.status())).users.find(({ name }) => name === 'ann'),
    { bytesPerSecond: 30 },
  );
  t.true((await time(() => ann.set('k', 'x'.repeat(899)))) < 1);
  await t.throwsAsync(run(ann.get('k', { timeoutMs: 2000 })), { code: 'rate-limited' });
  t.true((await time(() => times(3, () => bob.get('k')))) < 1);
  t.true((await time(() => ann.get('k'))) > 25);
  t.true((await time(() => ann.get('k'))) > 25, 'what is read counts too');
  await run(root.auth.setUser('ann', { bytesPerSecond: null }));
  t.true((await time(() => ann.get('k'))) < 1);
});

longTest('a limited user keeps its lock, its lease and its claim during its own bulk load', async (t) => {
  const { clientOf, time, run } = await start(t, { limits: { operationsPerSecond: 100 }, sweeping: true });
  const kv = clientOf('ann');
  const [lock, lease] = [await run(kv.lock('lock', { ttlMs: 1000 })), await run(kv.lease({ ttlMs: 1000 }))];
  const queue = kv.queue('q');
  await run(queue.enqueue('job'));
  const errors: unknown[] = [];
  let runs = 0;
  const seconds = await time(
    () =>
      new Promise((done) => {
        const handle = async (job: Job): Promise<void> => {
          runs += 1;
          const writes = Array.from({ length: 1200 }, (_, at) => kv.set(`k${at}`, 'v'));
          for (const [at, write] of writes.entries()) await write.then(() => void job.progress(at));
          done(undefined);
        };
        queue.work(handle, { ttlMs: 1000, onError: (error) => void errors.push(error) });
      }),
  );
  t.true(seconds > 10, `${seconds} s`);
  t.deepEqual([lock.isHeld(), lease.isAlive(), runs, errors], [true, true, 1, []]);
});

/** How the handler of the job `big` goes on after it has overdrawn the limit. */
const ENDINGS: Readonly<Record<string, (job: Job) => unknown>> = {
  'awaits a progress report': (job) => job.progress('written'),
  'leaves progress reports behind': (job) => [1, 2].forEach((step) => void job.progress(step)),
  returns: () => undefined,
};

for (const autoPipeline of [true, false])
  for (const [ending, end] of thinOut(Object.entries(ENDINGS), 3))
    longTest(
      `a worker beyond its limit keeps its claims and delivers its results if a handler ${ending}, ${autoPipeline ? 'with' : 'without'} pipelines`,
      async (t) => {
        const { clientOf, clock, run } = await start(t, { sweeping: true });
        const root = clientOf('root');
        const queue = root.queue('q', { keepResultMs: '1h' });
        const ids = ['big', 'long', ...Array.from({ length: 30 }, (_, at) => `short${at}`)];
        await run(Promise.all(ids.map((id) => queue.enqueue('', { id }))));
        await run(root.auth.setUser('ann', { operationsPerSecond: 10 }));
        const kv = clientOf('ann', { autoPipeline });
        const errors: unknown[] = [];
        const handle = async (job: Job): Promise<unknown> => {
          if (job.id === 'big') return overdraw(kv).then(() => end(job));
          await new Promise<void>((resolve) => clock.after(job.id === 'long' ? 45_000 : 8000, resolve));
          return void job.progress('done');
        };
        kv.queue('q').work(handle, { concurrency: 32, onError: (error) => void errors.push(error) });
        const listOpen = async (): Promise<string[]> => {
          const jobs = await run(Promise.all(ids.map((id) => queue.get(id))));
          return ids.filter((_, at) => jobs[at]?.state !== 'completed' || jobs[at].attempt !== 1);
        };
        await clock.run(12_000);
        t.deepEqual(await listOpen(), ending.startsWith('awaits') ? ['big', 'long'] : ['long']);
        await clock.run(60_000);
        t.deepEqual([await listOpen(), errors], [[], []]);
        if (ending.startsWith('awaits')) t.is((await run(queue.get('big')))?.progress, 'written');
      },
    );

longTest('a lock is released at once beside a read that the limit refuses', async (t) => {
  const { clientOf, time, run } = await start(t, { limits: { operationsPerSecond: 10 } });
  const kv = clientOf('ann');
  const lock = await run(kv.lock('lock'));
  await run(overdraw(kv));
  const read = kv.get('k');
  const seconds = await time(() => lock.release());
  t.true(seconds < 2, `${seconds} s`);
  await run(read);
});

longTest('a lock is renewed while its release waits for a write that the limit refuses', async (t) => {
  const { clientOf, time, run } = await start(t, { limits: { operationsPerSecond: 10 }, sweeping: true });
  const kv = clientOf('ann');
  const lock = await run(kv.lock('lock'));
  await run(overdraw(kv));
  const write = kv.set('k', 'v');
  const released = lock.release();
  const seconds = await time(() => released);
  t.true(seconds > 20, `${seconds} s`);
  t.true(await released);
  await run(write);
});

test('new keys that look like locks are no renewals, and are held to the limit', async (t) => {
  const { connect, run } = await start(t, { limits: { operationsPerSecond: 10 } });
  const ops = Array.from({ length: 100 }, (_, at) => renewal(`k${at}`, 0));
  const failures = failuresOf(await run(connect('ann').request().pipeline(ops, 'linearizable')));
  t.deepEqual(failures, Array<string>(79).fill('rate-limited'));
});

longTest(
  'calls that only look like renewals or results have an allowance, and are then held to the limit',
  async (t) => {
    const { connect, run } = await start(t, { limits: { operationsPerSecond: 10, bytesPerSecond: 100_000 } });
    const send = async (user: string, ops: Parameters<ClientService['pipeline']>[0]) =>
      failuresOf(await run(connect(user).request().pipeline(ops, 'linearizable'))).filter(
        (code) => code === 'rate-limited',
      ).length;
    const renewals = Array.from({ length: 500 }, (_, at) => renewal(`k${at}`, 1));
    t.deepEqual([await send('ann', renewals), await send('ann', renewals)], [0, 0]);
    t.is(await send('ann', renewals), 479);

    const job = { action: 'complete', id: 'j', claim: 1, result: Buffer.alloc(500_000) } as const;
    const results = Array.from({ length: 15 }, () => ({ op: 'settle', key: 'q', jobs: [job] }) as const);
    t.deepEqual([await send('bob', results), await send('bob', results)], [0, 14]);
  },
);

longTest('keep-alives and sessions are no way around a limit', async (t) => {
  const { connect, run } = await start(t, { limits: { operationsPerSecond: 1 } });
  const request = (user: string): ClientService => connect(user).request();
  const { id } = await run(request('ann').grantLease(60_000));
  for (const call of [() => request('ann').keepAlive(id), () => request('bob').closeSession(1)]) {
    const codes = await run(times(1100, () => codeOf(call())));
    const refused = codes.filter((code) => code === 'rate-limited').length;
    t.true(refused > 70 && refused <= 80, `${refused} were refused`);
  }
});

longTest(
  'a user whose renewals exceed its limit keeps its locks, and gets its other calls through',
  async (t) => {
    const { clientOf, clock, time, run } = await start(t, {
      limits: { operationsPerSecond: 2 },
      sweeping: true,
    });
    const kv = clientOf('ann');
    const locks = await run(times(8, (at) => kv.lock(`lock${at}`, { ttlMs: 3000 })));
    await clock.run(20_000);
    t.true((await time(() => kv.set('k', 'v'))) < 1);
    t.true(locks.every((lock) => lock.isHeld()));
  },
);

longTest('a claim counts once for each job that it gets', async (t) => {
  const { clientOf, time, run } = await start(t);
  const root = clientOf('root');
  await run(times(100, () => root.queue('q').enqueue('job')));
  await run(root.auth.setUser('ann', { operationsPerSecond: 10 }));
  let runs = 0;
  const seconds = await time(
    () =>
      new Promise<void>((done) => {
        const handle = (): void => {
          runs += 1;
          if (runs === 100) done();
        };
        clientOf('ann').queue('q').work(handle, { concurrency: 20 });
      }),
  );
  t.true(seconds > 6 && seconds < 15, `${seconds} s`);
});

test('an operator sees the requests that a rate has refused', async (t) => {
  const { clientOf, connect, leader, run } = await start(t);
  await run(clientOf('root').auth.setUser('ann', { requestsPerSecond: 1 }));
  const codes = await run(times(50, () => codeOf(connect('ann').request().update(set('k')))));
  const ann = leader.service
    .admission()
    .report(10)
    .tenants.find(({ name }) => name === 'ann');
  t.true(codes.includes('rate-limited'));
  t.is(ann?.total.refused, codes.filter((code) => code === 'rate-limited').length);
});

longTest('an operator sees who is busy, and other users do not', async (t) => {
  const { clientOf, connect, leader, time, run } = await start(t, { limits: { operationsPerSecond: 50 } });
  await run(codeOf(connect('bob').request().update(set('key', 'value'))));
  const ann = clientOf('ann');
  await time(() => times(200, (at) => ann.set(`k${at}`, 'v')));
  const admission = leader.service.admission();
  const [busiest, other] = admission.report(2).tenants;
  // Its session counts too.
  t.like(busiest, { name: 'ann', total: { operations: 201 } });
  t.true(busiest!.total.waitedMs > 1000 && busiest!.total.refused > 0 && busiest!.perSecond.operations > 20);
  t.like(other, { name: 'bob', total: { operations: 1, bytes: 8, waitedMs: 0, refused: 0 } });

  const limits = () => ({ requestsPerSecond: 0, operationsPerSecond: 0, bytesPerSecond: 0 });
  for (let at = 0; at < 2 * TENANT_SERIES_MAX; at += 1)
    admission.admitterFor({ user: `idle${at}`, connection: {}, limits, isGone: () => false });
  const none = { node: () => undefined, space: () => undefined, snapshots: () => [], engine: () => [] };
  const metrics = createMetrics({
    ...none,
    log: () => ({ files: 0, bytes: 0 }),
    tenants: (limit) => admission.report(limit),
  });
  const text = await metrics.text(configuredPrincipal('monitor', 'read'));
  t.regex(text, /^kv_tenant_operations_total\{tenant="ann"\} 201$/m);
  t.is(text.match(/^kv_tenant_bytes_total/gm)?.length, TENANT_SERIES_MAX);
  const tenant = { name: 'bob', isAdmin: false, keys: new KeyRights([{ prefix: 'b/', right: 'write' }]) };
  t.notRegex(await metrics.text(tenant), /tenant="/);
});
