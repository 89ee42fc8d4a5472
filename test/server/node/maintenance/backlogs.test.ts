/** Much that is due at once delays nothing else. */

import { JOB_DEFAULTS } from '../../../../api/queues.js';
import type { Update } from '../../../../state-machine/command.js';
import { decodeJob, encodeSchedule } from '../../../../state-machine/queues/records.js';
import { startCluster, type ClusterOptions } from '../../cluster.js';
import { longTest } from '../../../support/size.js';

const value = Buffer.from('v');
const PAGE = { limit: 10_000, bytesMax: Infinity, reverse: false, keysOnly: false };
const numbers = (length: number) => Array.from({ length }, (_, at) => String(at).padStart(4, '0'));

async function start(options: ClusterOptions) {
  const cluster = await startCluster(options);
  const { clock } = cluster;
  const leader = await cluster.leader();
  const { service } = cluster.followers()[0] ?? leader;
  const update = (command: Update) => clock.until(service.update(command), 'a write');
  const stats = (key: string) => clock.until(service.queueStats(key, 'stale'), 'counts');
  return { clock, leader, service, update, stats };
}

longTest(
  'while thousands of jobs fall due in their order, a key and the job of another queue are on time',
  async (t) => {
    const stateDelaysMs = new Map<string, number>();
    const { clock, service, update, stats } = await start({ size: 1, sweeping: true, stateDelaysMs });
    const jobs = numbers(4000).map((id) => ({ id, value, delayMs: 1000, ...JOB_DEFAULTS }));
    for (let at = 0; at < jobs.length; at += 250)
      await update({ op: 'enqueue', key: 'queues/bulk/', jobs: jobs.slice(at, at + 250) });
    await update({ op: 'enqueue', key: 'queues/mail/', jobs: [{ ...jobs[0]!, delayMs: 1010 }] });
    await update({ op: 'set', key: 'login', value, ttlMs: 1010 });
    stateDelaysMs.set('n1', 10);
    await clock.run(1500);
    t.deepEqual((await clock.until(service.read(['login'], 'stale'), 'a read')).entries, [undefined]);
    t.like(await stats('queues/mail/'), { waiting: 1 });
    t.true((await stats('queues/bulk/')).delayed > 1000);
    stateDelaysMs.clear();
    await clock.run(1000);
    for (let at = 0; at < jobs.length; at += 1000) {
      const claim = service.update({ op: 'claim', key: 'queues/bulk/', limit: 1000, ttlMs: 60_000 });
      t.deepEqual(
        (await clock.until(claim, 'a claim')).jobs.map(({ record }) => decodeJob(record)?.id),
        numbers(4000).slice(at, at + 1000),
      );
    }
  },
);

longTest('a follower serves no expired key, however late the sweeper is', async (t) => {
  const { clock, service, update } = await start({ sweeping: false });
  for (const key of numbers(20)) await update({ op: 'set', key, value, ttlMs: 500 });
  await update({ op: 'set', key: 'stays', value });
  await clock.run(510);
  t.deepEqual((await clock.until(service.read(['0000'], 'linearizable'), 'a read')).entries, [undefined]);
  t.like(await clock.until(service.pipeline([{ op: 'get', key: '0001' }], 'linearizable'), 'a read'), {
    outcomes: [{ op: 'get', entry: undefined }],
  });
  t.like(await update({ op: 'set', key: '0002', value, ifExists: true }), { status: 'revision-mismatch' });
  t.like(await update({ op: 'delete', key: '0003' }), { status: 'not-found' });
  t.like(await update({ op: 'txn', checks: [{ key: '0004', revision: 0 }], ops: [] }), { status: 'txn' });
  const txn = { op: 'compare-txn', compares: [], then: [{ op: 'get', key: '0005' }], else: [] } as const;
  t.like(await clock.until(service.readTxn(txn, 'linearizable'), 'a read'), { results: [{ count: 0 }] });
  t.like(await update({ op: 'set', key: '0006', value, ifAbsent: true, expiresAt: 0 }), { status: 'set' });
  const list = (limit: number, count: boolean) =>
    clock.until(service.list({ ...PAGE, limit, count }, 'lease'), 'a list');
  const short = await list(2, false);
  t.deepEqual([short.entries, short.more], [[], true]);
  const { entries, count } = await list(2, true);
  t.deepEqual([entries.map(({ key }) => key), count], [['stays'], 1]);
});

longTest(
  'schedules under a full quota rest, are reported, delay no others, and go on once there is room',
  async (t) => {
    const { clock, leader, service, update, stats } = await start({ size: 1 });
    const { keepIdMs: _, ...retry } = JOB_DEFAULTS;
    const yearly = { cron: '0 0 1 1 *', timeZone: 'UTC', missed: 'once', ...retry } as const;
    const ops = numbers(300).flatMap((name) => [
      {
        op: 'set',
        key: `tenant/queues/${name}/schedules/s`,
        value: encodeSchedule({ ...yearly, nextAt: 2000 }),
      } as const,
      { op: 'set', key: `tenant/queues/${name}/schedule-values/s`, value } as const,
    ]);
    await update({ op: 'txn', checks: [], ops });
    const limit = (keysMax: number) =>
      clock.until(service.changeQuota({ op: 'quota', prefix: 'tenant/', keysMax, bytesMax: 0 }), 'a quota');
    await limit(ops.length);
    await clock.until(
      service.putSchedule({ ...yearly, key: 'queues/mail/', name: 's', value, cron: '* * * * * *' }),
      'a put',
    );
    let attempts = 0;
    const { update: original } = service;
    Object.assign(service, { update: (command: Update) => ((attempts += 1), original(command)) });
    await clock.run(6300 - clock.nowMs());
    t.true(attempts < 50, `${attempts} attempts`);
    t.like(await stats('queues/mail/'), { waiting: 6 });
    t.deepEqual(leader.schedules.blocked, { count: 300, prefix: 'tenant/' });
    await limit(10_000);
    await clock.run(2000);
    t.is(leader.schedules.blocked, undefined);
    t.like(await stats('tenant/queues/0299/'), { waiting: 1 });
  },
);
