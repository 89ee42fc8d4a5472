/** Durations, dates and schedules on a single node that sleeps, boots, or has its clock set. */

import test from 'ava';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import type { JobState } from '../../../api/types.js';
import type { JobInput } from '../../../state-machine/queues/command.js';
import { JUMPS } from '../../../server/node/time-of-day/steady-clock.js';
import type { StoreService } from '../../../server/service/store-service.js';
import { startCluster } from '../cluster.js';
import { longTest, tableTest, thinOut } from '../../support/size.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const YEAR_MS = 365 * DAY_MS;
const EPOCH_MS = Date.UTC(2030, 0, 15);
const key = 'queues/mail/';
const value = Buffer.from('v');

async function start(skewMs = 0) {
  const wallOffsetsMs = new Map([['n1', EPOCH_MS + skewMs]]);
  const warnings: object[] = [];
  const onWarning = (_: string, fields: object) => warnings.push(fields);
  const cluster = await startCluster({ size: 1, sweeping: true, wallOffsetsMs, onWarning });
  const { clock } = cluster;
  await cluster.leader();
  const ask = <T>(call: (service: StoreService) => Promise<T>) =>
    clock.until(call(cluster.node('n1').service), 'an answer');
  const update = (command: Parameters<StoreService['update']>[0]) =>
    ask((service) => service.update(command));
  const skew = (ms: number): void => void wallOffsetsMs.set('n1', EPOCH_MS + ms);
  const list = async (state: JobState) =>
    (await ask((service) => service.jobPage({ key, state, limit: 1000 }, 'linearizable'))).jobs;
  return {
    ...{ clock, ask, update, skew, warnings },
    settle: () => clock.run(JUMPS.settleMs + 5000),
    boot: async (ms: number): Promise<void> => {
      await cluster.stop('n1');
      skew(ms);
      await cluster.start('n1');
    },
    enqueue: (...jobs: Partial<JobInput>[]) =>
      update({
        op: 'enqueue',
        key,
        jobs: jobs.map((job) => ({ value, delayMs: 0, ...JOB_DEFAULTS, ...job })),
      }),
    has: async (name: string) =>
      (await ask((service) => service.read([name], 'linearizable'))).entries[0] !== undefined,
    ids: async (state: JobState) => (await list(state)).map(({ id }) => id),
    minutesLeft: async () =>
      (await list('delayed')).map(({ id, ttlMs }) => [id, Math.ceil(ttlMs! / MINUTE_MS)]),
  };
}

test('an idle node notices that it has slept', async (t) => {
  const { update, skew, settle, has } = await start();
  await update({ op: 'set', key: 'a', value, expiresAt: EPOCH_MS + HOUR_MS });
  await settle();
  skew(8 * HOUR_MS);
  await settle();
  t.false(await has('a'));
});

for (const way of ['skew', 'boot'] as const)
  test(`a first start in 1970 ends no duration when a ${way} sets the clock`, async (t) => {
    const node = await start(-EPOCH_MS);
    await node.update({ op: 'set', key: 'a', value, ttlMs: 30 * DAY_MS });
    await node.enqueue({ id: 'a', delayMs: HOUR_MS });
    await node[way](0);
    await node.settle();
    t.true(await node.has('a'));
    t.deepEqual(await node.minutesLeft(), [['a', 60]]);
    t.deepEqual(node.warnings, []);
    await node.boot(31 * DAY_MS);
    t.false(await node.has('a'));
  });

test('a start with the clock far ahead warns of the step, if anything can expire', async (t) => {
  const { update, boot, has, warnings } = await start();
  await update({ op: 'set', key: 'b', value });
  await boot(DAY_MS);
  await update({ op: 'set', key: 'a', value, ttlMs: DAY_MS });
  await boot(DAY_MS + 10 * MINUTE_MS);
  t.true(await has('a'));
  t.deepEqual(warnings, []);
  await boot(3 * DAY_MS + 10 * MINUTE_MS);
  t.false(await has('a'));
  t.deepEqual(
    (warnings as { stepMs: number }[]).map(({ stepMs }) => Math.round(stepMs / HOUR_MS)),
    [48],
  );
});

longTest('a sleep counts only for the delays that began before it, and a later outage for all', async (t) => {
  const { enqueue, skew, settle, boot, minutesLeft } = await start();
  await enqueue({ id: 'before', delayMs: 11 * HOUR_MS });
  skew(8 * HOUR_MS);
  await enqueue({ id: 'after', delayMs: 2 * HOUR_MS });
  await settle();
  await boot(9 * HOUR_MS);
  t.deepEqual(Object.fromEntries(await minutesLeft()), { after: 60, before: 120 });
});

longTest('a delay that begins just after a sleep counts the later ones', async (t) => {
  const { enqueue, skew, settle, minutesLeft } = await start();
  skew(8 * HOUR_MS);
  await enqueue({ id: 'a', delayMs: 3 * HOUR_MS });
  for (const hours of [9, 10]) {
    skew(hours * HOUR_MS);
    await settle();
  }
  t.deepEqual(await minutesLeft(), [['a', 59]]);
});

for (const way of ['skew', 'boot'] as const)
  tableTest(`a clock that is ahead after a ${way} and comes back changes no delay`, async (t) => {
    const node = await start();
    await node.enqueue({ id: 'before', delayMs: 3 * HOUR_MS });
    await node[way](2 * HOUR_MS);
    await node.settle();
    await node.enqueue({ id: 'meanwhile', delayMs: HOUR_MS });
    node.skew(0);
    await node.settle();
    t.deepEqual(Object.fromEntries(await node.minutesLeft()), { before: 179, meanwhile: 60 });
  });

longTest('a wait for a message that begins after a sleep lasts its whole time', async (t) => {
  const { update, enqueue, skew, settle, minutesLeft } = await start();
  await enqueue({ id: 'a' });
  skew(8 * HOUR_MS);
  const claimed = await update({ op: 'claim', key, limit: 1, ttlMs: 1000 });
  const job = { id: 'a', claim: claimed.status === 'claimed' ? claimed.revision : 0 };
  const wait = { name: 'paid', kind: 'receive', pending: true, waitMs: HOUR_MS } as const;
  await update({ op: 'txn', checks: [], ops: [{ op: 'step', key, ...job, ...wait }] });
  await update({ op: 'settle', key, jobs: [{ action: 'suspend', ...job, messages: 0, timer: 'paid' }] });
  await settle();
  t.deepEqual(await minutesLeft(), [['a', 60]]);
});

for (const year of thinOut([1970, 2025], 2))
  longTest(`a boot in ${year} gives no due time a second job, and ends no delay`, async (t) => {
    const { ask, update, enqueue, skew, settle, boot, ids } = await start();
    const { keepIdMs: _, ...retry } = JOB_DEFAULTS;
    const times = { cron: '0 0 1 * *', timeZone: 'UTC', missed: 'once' } as const;
    await ask((service) => service.putSchedule({ key, name: 'bill', value, ...times, ...retry }));
    await boot(20 * DAY_MS);
    await settle();
    const id = 'bill@2030-02-01T00:00:00.000Z';
    t.deepEqual(await ids('waiting'), [id]);
    await update({ op: 'settle', key, jobs: [{ action: 'remove', id }] });
    await boot(Date.UTC(year, 0, 2) - EPOCH_MS);
    await settle();
    await enqueue({ id: 'later', delayMs: HOUR_MS });
    skew(21 * DAY_MS);
    await settle();
    await settle();
    t.deepEqual(await ids('waiting'), []);
  });

longTest('a clock that returns after several boots in the past ends no delay', async (t) => {
  const { enqueue, skew, settle, boot, minutesLeft } = await start();
  await enqueue({ id: 'a', delayMs: HOUR_MS });
  // Without a battery, each boot begins at the same date, and so is a further step back.
  for (const behindMs of [YEAR_MS, YEAR_MS + MINUTE_MS]) {
    await boot(-behindMs);
    await settle();
  }
  skew(0);
  await settle();
  t.deepEqual(await minutesLeft(), [['a', 59]]);
});

longTest('a schedule adds no job by a time that is in doubt', async (t) => {
  const { ask, skew, settle, boot, ids } = await start(DAY_MS - 10_000);
  const { keepIdMs: _, ...retry } = JOB_DEFAULTS;
  const times = { cron: '0 0 16 * *', timeZone: 'UTC', missed: 'once' } as const;
  await ask((service) => service.putSchedule({ key, name: 'bill', value, ...times, ...retry }));
  skew(0);
  await settle();
  t.deepEqual(await ids('waiting'), []);
  await boot(DAY_MS);
  await settle();
  t.deepEqual(await ids('waiting'), ['bill@2030-01-16T00:00:00.000Z']);
});

longTest('a correction by a year moves a date, and no backoff', async (t) => {
  const { clock, update, enqueue, skew, settle, ids } = await start(YEAR_MS);
  await enqueue(
    { id: 'failed', group: 'g', backoffMs: 5 * MINUTE_MS },
    { id: 'dated', runAt: EPOCH_MS + YEAR_MS + MINUTE_MS },
  );
  const claimed = await update({ op: 'claim', key, limit: 1, ttlMs: 1000 });
  const claim = claimed.status === 'claimed' ? claimed.revision : 0;
  await update({ op: 'settle', key, jobs: [{ action: 'fail', id: 'failed', claim }] });
  skew(0);
  await settle();
  t.deepEqual(await ids('delayed'), ['failed', 'dated']);
  await clock.run(5 * MINUTE_MS);
  t.deepEqual(await ids('waiting'), ['failed']);
});

for (const way of ['skew', 'boot'] as const)
  tableTest(`a time that is in doubt after a ${way} deletes only what has expired either way`, async (t) => {
    const node = await start(YEAR_MS);
    await node.update({ op: 'set', key: 'first', value });
    await node[way](0);
    await node.update({ op: 'set', key: 'future', value, expiresAt: EPOCH_MS + 30 * DAY_MS });
    await node.update({ op: 'set', key: 'past', value, expiresAt: EPOCH_MS - DAY_MS });
    t.false(await node.has('past'));
    await node.settle();
    t.true(await node.has('future'));
  });

longTest('jobs that are due together keep their order, over several rounds of the sweeper', async (t) => {
  const { clock, enqueue, ids } = await start();
  const parts = Array.from({ length: 600 }, (_, at) => `part-${at}`);
  for (let at = 0; at < parts.length; at += 100)
    await enqueue(...parts.slice(at, at + 100).map((id) => ({ id, runAt: EPOCH_MS + 5000 })));
  t.deepEqual(await ids('delayed'), parts);
  await clock.run(6000);
  t.deepEqual(await ids('waiting'), parts);
});

longTest(
  'jobs with a delay and jobs with a date are listed and become due in one common order',
  async (t) => {
    const { enqueue, skew, settle, boot, ids } = await start(YEAR_MS);
    const jobs = Array.from({ length: 40 }, (_, at) => ({ id: `j${at}`, delayMs: (at + 1) * HOUR_MS }));
    await enqueue(...jobs.filter((_, at) => at % 3 === 0));
    skew(0);
    await enqueue(...jobs.filter((_, at) => at % 3 === 1));
    await settle();
    await enqueue(
      ...jobs.filter((_, at) => at % 3 === 2).map(({ id, delayMs }) => ({ id, runAt: EPOCH_MS + delayMs })),
    );
    const all = jobs.map(({ id }) => id);
    t.deepEqual(await ids('delayed'), all);
    await boot(2 * DAY_MS);
    await settle();
    t.deepEqual(await ids('waiting'), all);
  },
);
