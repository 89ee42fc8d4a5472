/** The cluster's time of day, as delayed jobs, schedules and the history show it. */

import test from 'ava';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import { JUMPS } from '../../../server/node/time-of-day/steady-clock.js';
import { DRIFT_MS_MAX } from '../../../server/node/time-of-day/time-of-day.js';
import { startCluster, type TestNode } from '../cluster.js';
import { longTest, tableTest } from '../../support/size.js';

const HOUR_MS = 3_600_000;
const FORTY_DAYS_MS = 40 * 24 * HOUR_MS;
const EPOCH_MS = Date.UTC(2030, 0);
const key = 'queues/mail/';
const value = Buffer.from('v');
const { keepIdMs: _, ...RETRY } = JOB_DEFAULTS;
const SCHEDULE = {
  key,
  name: 's',
  value,
  cron: '* * * * * *',
  timeZone: 'UTC',
  missed: 'once',
  ...RETRY,
} as const;

/** A cluster with a job that is due in an hour. */
async function start(size: number) {
  const ids = ['n1', 'n2', 'n3'].slice(0, size);
  const wallOffsetsMs = new Map(ids.map((id) => [id, EPOCH_MS]));
  const cluster = await startCluster({ size, sweeping: true, wallOffsetsMs });
  const { clock } = cluster;
  const leader = await cluster.leader();
  const jobs = [{ value, delayMs: HOUR_MS, ...JOB_DEFAULTS }];
  await clock.until(leader.service.update({ op: 'enqueue', key, jobs }), 'a job');
  const trueMs = (): number => EPOCH_MS + clock.nowMs() + clock.wallOffsetMs;
  const stats = ({ service }: TestNode) => clock.until(service.queueStats(key, 'linearizable'), 'counts');
  return {
    cluster,
    clock,
    leader,
    trueMs,
    stats,
    skew: (skewMs: number, of = ids): void => {
      for (const id of of) wallOffsetsMs.set(id, EPOCH_MS + skewMs);
    },
    outage: async (durationMs: number): Promise<void> => {
      for (const id of ids) await cluster.stop(id);
      clock.wallOffsetMs += durationMs;
      for (const id of ids) await cluster.start(id);
    },
    /** How far the time of that node is off once it has answered a read, in whole seconds. */
    errorOf: async (on: TestNode): Promise<number> => {
      await stats(on);
      return Math.round(Math.abs(on.store.timeOfDayMs() - trueMs()) / 1000);
    },
  };
}

for (const size of [1, 3]) {
  tableTest(`the delay of a job counts outages, with ${size} nodes`, async (t) => {
    const { cluster, clock, outage, stats } = await start(size);
    await outage(HOUR_MS - 3000);
    await clock.run(2000);
    t.like(await stats(cluster.node('n1')), { delayed: 1, waiting: 0 });
    await clock.run(1200);
    t.like(await stats(cluster.node('n1')), { delayed: 0, waiting: 1 });
  });

  test(`the first write after an outage has the time of day, with ${size} nodes`, async (t) => {
    const { cluster, clock, outage, trueMs } = await start(size);
    await outage(HOUR_MS);
    const { service } = cluster.node('n1');
    const beforeMs = trueMs();
    await clock.until(service.update({ op: 'set', key: 'a', value }), 'a write');
    const { items } = await clock.until(service.keyHistory({ key: 'a', limit: 1 }, 'stale'), 'a history');
    t.true(items[0]!.timeMs! >= beforeMs - DRIFT_MS_MAX && items[0]!.timeMs! <= trueMs());
  });

  for (const skewMs of [FORTY_DAYS_MS, -FORTY_DAYS_MS])
    longTest(
      `a jump of ${size} clocks by ${skewMs} ms for three seconds moves no job and no schedule`,
      async (t) => {
        const { clock, leader, skew, stats } = await start(size);
        await clock.until(leader.service.putSchedule(SCHEDULE), 'a schedule');
        await clock.run(1500 - (clock.nowMs() % 1000));
        const { waiting } = await stats(leader);
        skew(skewMs);
        await clock.run(3000);
        t.true(Math.abs((await clock.until(leader.timeOfDay.measureSkewMs(), 'a skew'))! - skewMs) < 100);
        skew(0);
        await clock.run(3000);
        t.like(await stats(leader), { delayed: 1, waiting: waiting + 6 });
      },
    );
}

for (const skewMs of [FORTY_DAYS_MS, -FORTY_DAYS_MS])
  longTest(`a leader whose clock stays ${skewMs} ms off is outvoted, also after an outage`, async (t) => {
    const { cluster, clock, skew, outage, stats, errorOf } = await start(3);
    skew(skewMs, ['n1']);
    await outage(60_000);
    const wrong = cluster.node('n1');
    t.is(await errorOf(wrong), 0);
    (await cluster.leader()).node.transfer('n1');
    await clock.when(() => wrong.service.isLeader(), 'it leads');
    await clock.run(JUMPS.settleMs + 3000);
    t.is(await errorOf(wrong), 0);
    await cluster.stop('n2');
    await clock.run(3000);
    t.is(await errorOf(wrong), 0, 'one clock against one moves nothing');
    t.like(await stats(wrong), { delayed: 1 });
    const skews = await clock.until(
      Promise.all(cluster.nodes.map((one) => one.timeOfDay.measureSkewMs())),
      'skews',
    );
    t.deepEqual(
      skews.map((ms) => Math.abs(ms!) > 1000),
      [true, false],
    );
  });

longTest('a single node follows a time that lasts, and its schedules come back with its clock', async (t) => {
  const { clock, leader, skew, stats, errorOf } = await start(1);
  await clock.until(leader.service.putSchedule(SCHEDULE), 'a schedule');
  skew(FORTY_DAYS_MS);
  await clock.run(JUMPS.settleMs + 3000);
  t.is(await errorOf(leader), FORTY_DAYS_MS / 1000);
  skew(0);
  await clock.run(JUMPS.settleMs + 3500 - (clock.nowMs() % 1000));
  t.is(await errorOf(leader), 0);
  const { waiting } = await stats(leader);
  await clock.run(5000);
  t.like(await stats(leader), { delayed: 0, waiting: waiting + 5 });
});

test('a single node that starts with its clock in the past counts on from its last write', async (t) => {
  const { cluster, skew, outage, errorOf } = await start(1);
  skew(-EPOCH_MS);
  await outage(0);
  t.is(await errorOf(cluster.node('n1')), 0);
});

test('a distant date does not wake a single node', async (t) => {
  const { clock } = await start(1);
  await clock.run(10_000);
  const { wakeUps } = clock;
  await clock.run(20_000);
  t.true(clock.wakeUps - wakeUps <= 12, `${clock.wakeUps - wakeUps}; it looks at its disk every 2 s`);
});
