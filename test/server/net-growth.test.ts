/** Quotas and a full disk judge a write by what it adds in all. */

import test from 'ava';
import fc from 'fast-check';
import { JOB_DEFAULTS, JOB_ERROR_LENGTH_MAX } from '../../api/queues.js';
import type { LockCommand } from '../../state-machine/kv/commands/command.js';
import type { Update } from '../../state-machine/command.js';
import type { QuotaLimits } from '../../state-machine/kv/layout/quota-rows.js';
import type { KeyOp } from '../../state-machine/operation.js';
import { decodeJob, decodeStoredJob } from '../../state-machine/queues/records.js';
import { SHORT_DISK_WRITE_BYTES_MAX } from '../../server/node/proposals/quota-ledger.js';
import { ServiceError } from '../../api/service-error.js';
import { bySize, longTest, tableTest } from '../support/size.js';
import { startCluster } from './cluster.js';
import { setOf } from './requests.js';

const QUEUE = 'q/queues/mail/';
const JOB = { value: Buffer.from('job'), delayMs: 0, ...JOB_DEFAULTS };
const SUCCESSOR = { op: 'enqueue', key: QUEUE, ...JOB } as const;

const txn = (...ops: KeyOp[]): Update => ({ op: 'txn', checks: [], ops });
const lock = (id: string, options: Partial<LockCommand> = {}): Update => ({
  op: 'lock',
  key: 'q/lock',
  id,
  ttlMs: 60_000,
  wait: true,
  ...options,
});

/** All writes go through a follower, if there is one. */
async function start({ size = 3, fullDiskBytes = 0, dataBytesMax = 0 } = {}) {
  const fullDisks = new Set<string>();
  // Plans expect as many digits as real times have.
  const wallOffsetsMs = new Map(['n1', 'n2', 'n3'].map((id) => [id, Date.UTC(2030, 0)]));
  const cluster = await startCluster({ size, wallOffsetsMs, fullDisks, fullDiskBytes, dataBytesMax });
  const leader = await cluster.leader();
  const { service } = cluster.followers()[0] ?? leader;
  const until = <T>(work: Promise<T>) => cluster.clock.until(work, 'an answer');
  const statusOf = (update: Update): Promise<string> =>
    service.update(update).then(
      ({ status }) => status,
      (error: unknown) => {
        if (error instanceof ServiceError) return error.code;
        throw error;
      },
    );
  const limit = (limits: Partial<QuotaLimits>) =>
    until(service.changeQuota({ op: 'quota', prefix: 'q/', keysMax: 0, bytesMax: 0, ...limits }));
  const usage = async () => (await until(service.quotas()))[0]!;
  return {
    limit,
    usage,
    run: (update: Update) => until(statusOf(update)),
    runAll: (updates: readonly Update[]) => until(Promise.all(updates.map(statusOf))),
    read: async (key: string) => (await until(service.read([key], 'linearizable'))).entries[0]?.value,
    /** Sets the quota to what is used now. */
    fillQuota: async (spareBytes = 0) => {
      await limit({ keysMax: 1 });
      const { keys, bytes } = await usage();
      await limit({ keysMax: keys, bytesMax: bytes + spareBytes });
    },
    fillDisks: async () => {
      for (const { id } of cluster.nodes) fullDisks.add(id);
      await cluster.clock.run(3000);
    },
    claim: async () => {
      const { jobs, revision } = await until(
        service.update({ op: 'claim', key: QUEUE, limit: 100, ttlMs: 60_000 }),
      );
      return jobs.map(({ record }) => ({ id: decodeJob(record)!.id, claim: revision }));
    },
  };
}

longTest('at its quota, each job of a queue can enqueue one successor, but not two', async (t) => {
  const { run, runAll, claim, fillQuota } = await start();
  await run({ op: 'enqueue', key: QUEUE, jobs: [JOB, JOB, JOB] });
  // Ids and times get more digits.
  await fillQuota(50);
  for (let round = 0; round < 3; round += 1) {
    const completions = (await claim()).map((job) => ({ op: 'complete', key: QUEUE, ...job }) as const);
    t.is(await run(txn(completions[0]!, SUCCESSOR, SUCCESSOR)), 'disk-full');
    t.is(await run(txn(completions[0]!, completions[0]!, SUCCESSOR, SUCCESSOR)), 'disk-full');
    t.deepEqual(await runAll(completions.map((one) => txn(one, SUCCESSOR))), ['txn', 'txn', 'txn']);
  }
});

test('at its quota, a running job has room for a replacement only once it completes', async (t) => {
  const { run, claim, fillQuota } = await start();
  const replace = { ...SUCCESSOR, id: 'a', replace: true, keepIdMs: 0 };
  await run(txn(replace));
  const job = (await claim())[0]!;
  await fillQuota(100);
  t.is(await run(txn(replace)), 'disk-full');
  t.is(await run(txn({ op: 'get', key: `${QUEUE}records/a` }, replace)), 'disk-full');
  t.is(await run(txn({ op: 'complete', key: QUEUE, ...job }, replace)), 'txn');
});

test('a completion frees nothing if its transaction deletes the record first', async (t) => {
  const { run, claim, fillQuota } = await start();
  await run(txn(SUCCESSOR));
  // Its failure takes a second key.
  await run({ op: 'settle', key: QUEUE, jobs: [{ action: 'fail', ...(await claim())[0]!, delayMs: 0 }] });
  await fillQuota(1000);
  const job = (await claim())[0]!;
  for (const keys of [{ key: `${QUEUE}records/${job.id}` }, { start: `${QUEUE}r`, end: `${QUEUE}s` }])
    t.is(
      await run(txn({ op: 'complete', key: QUEUE, ...job }, { op: 'delete', ...keys }, SUCCESSOR, SUCCESSOR)),
      'disk-full',
    );
});

for (const what of ['quota', 'disk'])
  tableTest(`at a full ${what}, a lock is renewed, waited for, handed over and released`, async (t) => {
    const { run, read, fillQuota, fillDisks } = await start({ fullDiskBytes: 48 * 1024 * 1024 });
    await run(lock('a'));
    await (what === 'quota' ? fillQuota() : fillDisks());
    t.is(await run(lock('c', { key: 'q/other' })), 'disk-full');
    t.is(await run(lock('a')), 'locked');
    t.is(await run(lock('b')), 'not-locked');
    t.is(await run({ op: 'unlock', key: 'q/lock', id: 'a' }), 'unlocked');
    t.regex(String(await read('q/lock')), / b $/);
    t.is(await run({ op: 'unlock', key: 'q/lock', id: 'b' }), 'unlocked');
    t.is(await read('q/lock'), undefined);
  });

test('a waiter whose name does not fit the quota is not handed the lock, and learns why', async (t) => {
  const { run, read, fillQuota } = await start();
  const long = lock('b', { holder: 'b'.repeat(100) });
  await run(lock('a'));
  await fillQuota();
  t.is(await run(long), 'not-locked');
  t.is(await run({ op: 'unlock', key: 'q/lock', id: 'a' }), 'unlocked');
  t.is(await read('q/lock'), undefined);
  t.is(await run(long), 'disk-full');
});

longTest('a semaphore of 20 gets 10 holders where 10 keys fit', async (t) => {
  const { runAll, limit } = await start();
  await limit({ keysMax: 10 });
  const statuses = await runAll(Array.from({ length: 12 }, (_, at) => lock(`h${at}`, { permits: 20 })));
  t.deepEqual(statuses.toSorted(), ['disk-full', 'disk-full', ...Array<string>(10).fill('locked')]);
});

longTest('the errors of jobs are cut to the room of the quota, which later writes then lack', async (t) => {
  const { run, read, claim, limit, usage } = await start();
  await limit({ bytesMax: 12_000 });
  await run({ op: 'enqueue', key: QUEUE, jobs: Array<typeof JOB>(20).fill(JOB) });
  const error = '€'.repeat(JOB_ERROR_LENGTH_MAX);
  const jobs = (await claim()).map((job) => ({ action: 'fail', ...job, error, isFinal: true }) as const);
  t.is(await run({ op: 'settle', key: QUEUE, jobs }), 'settled');
  const errorAt = async (at: number) =>
    decodeStoredJob(jobs[at]!.id, (await read(`${QUEUE}records/${jobs[at]!.id}`))!)?.error;
  t.deepEqual([await errorAt(0), await errorAt(19)], [error, '€'.repeat(16)]);
  t.true((await usage()).bytes < 12_000 + 20 * 80);
  t.is(await run(setOf('q/more', 'v')), 'disk-full');
});

for (const what of ['quota', 'limits.dataBytes', 'disk'])
  tableTest(
    `at a full ${what}, a queue is paused and its job completed, without a step or a result`,
    async (t) => {
      const dataBytesMax = what === 'limits.dataBytes' ? 1000 : 0;
      const { run, read, claim, fillQuota, fillDisks } = await start({
        fullDiskBytes: 48 * 1024 * 1024,
        dataBytesMax,
      });
      await run(txn({ ...SUCCESSOR, keepResultMs: 60_000 }));
      if (dataBytesMax === 0) await (what === 'quota' ? fillQuota() : fillDisks());
      const job = (await claim())[0]!;
      const value = Buffer.alloc(1000);
      t.is(await run(setOf(QUEUE, '{"paused":true}')), 'set');
      t.is(await run(txn({ op: 'step', key: QUEUE, ...job, name: 's', value })), 'disk-full');
      t.is(await run(txn({ op: 'send', key: QUEUE, id: job.id, name: 's', value })), 'disk-full');
      t.is(await run(txn({ op: 'complete', key: QUEUE, ...job, result: value })), 'disk-full');
      t.is(
        await run({ op: 'settle', key: QUEUE, jobs: [{ action: 'complete', ...job, result: value }] }),
        'settled',
      );
      t.like(decodeStoredJob(job.id, (await read(`${QUEUE}records/${job.id}`))!), {
        state: 'completed',
        resultDropped: true,
      });
    },
  );

longTest('steps and the hold of a cancelled job never exceed a quota of keys', async (t) => {
  const { run, runAll, claim, limit, usage } = await start();
  await run(txn({ ...SUCCESSOR, id: 'a', group: 'g' }, { ...SUCCESSOR, id: 'b', group: 'g' }));
  await limit({ keysMax: 3 });
  const job = (await claim())[0]!;
  const value = Buffer.alloc(1000);
  const statuses = await runAll(
    Array.from('uvwxyz', (name) => txn({ op: 'step', key: QUEUE, ...job, name, value })),
  );
  t.deepEqual(statuses.toSorted(), ['disk-full', 'disk-full', 'disk-full', 'txn', 'txn', 'txn']);
  t.is((await usage()).keys, 3);
  const cancel = { op: 'settle', key: QUEUE, jobs: [{ action: 'cancel', id: 'a' }] } as const;
  t.deepEqual(await runAll([cancel, txn({ ...SUCCESSOR, id: 'a' })]), ['settled', 'disk-full']);
  t.deepEqual([(await usage()).keys, await claim()], [3, []]);
});

test('at a full quota, a counter counts while its digits fit, and a deleted range makes room', async (t) => {
  const { run, runAll, fillQuota } = await start();
  await run(txn(setOf('q/n', '7'), setOf('q/a1', 'v'), setOf('q/a2', 'v')));
  await fillQuota();
  const increment = { op: 'increment', key: 'q/n', by: 1 } as const;
  t.is(await run(txn(increment, increment, increment)), 'disk-full');
  t.deepEqual((await runAll([increment, increment, increment])).toSorted(), [
    'disk-full',
    'incremented',
    'incremented',
  ]);
  const replace: KeyOp[] = [
    { op: 'delete', start: 'q/a', end: 'q/b' },
    setOf('q/b1', 'v'),
    setOf('q/b2', 'v'),
  ];
  t.is(await run(txn(...replace, setOf('q/b3', 'v'))), 'disk-full');
  t.is(await run(txn(...replace)), 'txn');
});

for (const [state, fullDiskBytes, neutral] of [
  ['short', 48 * 1024 * 1024, 'set'],
  ['critical', 0, 'disk-full'],
] as const)
  test(`a ${state} disk takes a logout, but no write that adds something or is large`, async (t) => {
    const { run, fillDisks } = await start({ size: 1, fullDiskBytes });
    const large = setOf('large', 'v'.repeat(SHORT_DISK_WRITE_BYTES_MAX + 1));
    await run(txn(setOf('active/1', '{"user":"alice"}'), large));
    await fillDisks();
    t.is(await run({ op: 'expire', key: 'active/1', ttlMs: 60_000 }), neutral);
    t.is(await run(setOf('active/1', '{"user":"carol"}')), neutral);
    t.is(await run(setOf('active/1', '{"user":"mallory"}')), 'disk-full');
    t.is(await run(large), 'disk-full');
    t.is(await run({ op: 'expire', key: 'large', ttlMs: 60_000 }), 'disk-full');
    t.is(await run(txn({ op: 'delete', key: 'active/1' }, setOf('ended/1', 'true'))), 'txn');
    t.is(await run(setOf('a', '')), 'disk-full');
  });

test('a prefix delete keeps its place among writes that wait for a recount', async (t) => {
  const { run, runAll, read, fillQuota } = await start({ size: 1 });
  await run(setOf('q/a', '1'));
  await fillQuota();
  await run(setOf('q/a', '2'));
  await runAll([setOf('q/a', '3'), { op: 'delete-prefix', prefix: 'q' }, setOf('qb', '4')]);
  t.deepEqual([await read('q/a'), String(await read('qb'))], [undefined, '4']);
});

longTest('no mix of concurrent writes takes a prefix beyond its quota', async (t) => {
  const key = fc.constantFrom('q/a', 'q/b', 'q/c', 'q/d', 'q/lock/permit-1');
  const id = fc.constantFrom('a', 'bb', 'c'.repeat(40));
  const op: fc.Arbitrary<KeyOp> = fc.oneof(
    fc
      .tuple(key, fc.constantFrom('', '9', 'v'.repeat(40), 'v'.repeat(80)))
      .map(([name, value]) => setOf(name, value)),
    fc.record({
      op: fc.constant('set'),
      key,
      value: fc.constant(Buffer.from('1')),
      ifAbsent: fc.constant(true),
    }),
    fc.record({ op: fc.constant('increment'), key, by: fc.constantFrom(1, -10, 1e15) }),
    fc.record({ op: fc.constantFrom('delete', 'expire'), key }),
    fc.record({ op: fc.constant('delete'), start: key, end: key }),
  );
  const update = fc.oneof(
    { weight: 3, arbitrary: fc.array(op, { minLength: 1, maxLength: 4 }).map((ops) => txn(...ops)) },
    id.map((one) => lock(one, { permits: 2 })),
    id.map((one): Update => ({ op: 'unlock', key: 'q/lock', id: one, permits: 2 })),
  );
  const { runAll, limit, usage } = await start({ size: 1 });
  await limit({ keysMax: 4, bytesMax: 130 });
  const seen = new Set<string>();
  for (const updates of fc.sample(fc.array(update, { maxLength: 6 }), {
    seed: 1,
    numRuns: bySize({ short: 50, long: 500 }),
  })) {
    for (const status of await runAll(updates)) seen.add(status);
    const { keys, bytes } = await usage();
    t.true(keys <= 4 && bytes <= 130, `${keys} keys and ${bytes} bytes after ${JSON.stringify(updates)}`);
  }
  t.true(['txn', 'locked', 'not-locked', 'disk-full'].every((status) => seen.has(status)));
});
