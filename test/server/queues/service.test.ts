/** Waiting workers, quotas and schedules, on nodes with a virtual clock. */

import test from 'ava';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import { decodeJob, decodeSchedule, encodeSchedule } from '../../../state-machine/queues/records.js';
import { JUMPS } from '../../../server/node/time-of-day/steady-clock.js';
import { faultOf } from '../../robustness/simulation/workload/exchange.js';
import { type Cluster, type TestNode, startCluster } from '../cluster.js';
import { longTest } from '../../support/size.js';

const key = 'queues/mail/';
const value = Buffer.from('v');
const JOB = { value, delayMs: 0, ...JOB_DEFAULTS };
const { keepIdMs: _, ...RETRY } = JOB_DEFAULTS;
const SCHEDULE = { key, name: 's', value, timeZone: 'UTC', missed: 'once', ...RETRY } as const;
const HOUR_MS = 3_600_000;

function enqueue({ clock }: Cluster, { service }: TestNode, ...jobs: (typeof JOB)[]) {
  return clock.until(service.update({ op: 'enqueue', key, jobs }), 'the jobs are enqueued');
}

/** The outcome of each request; undefined while it waits. */
async function startWaiting(
  { clock }: Cluster,
  { service }: TestNode,
  signals: readonly { aborted: boolean }[],
) {
  const outcomes: unknown[] = signals.map(() => undefined);
  for (const [at, signal] of signals.entries()) {
    service.waitForJobs({ key, waitMs: 5000, signal }).then(
      (isReady) => (outcomes[at] = isReady),
      (error: unknown) => (outcomes[at] = faultOf(error).code),
    );
    await clock.run(10);
  }
  return outcomes;
}

const connected = (count: number) => Array.from({ length: count }, () => ({ aborted: false }));

longTest(
  'a new job wakes one waiting worker at once, and the others only if it stays unclaimed',
  async (t) => {
    const cluster = await startCluster({ sweeping: true });
    const { clock } = cluster;
    const leader = await cluster.leader();
    const follower = cluster.followers()[0]!;
    const outcomes = await startWaiting(cluster, follower, [{ aborted: true }, ...connected(4)]);
    const index = leader.node.appliedIndex;
    await clock.run(1000);
    t.is(leader.node.appliedIndex, index, 'waiting writes nothing');
    await enqueue(cluster, follower, JOB);
    await clock.run(5);
    t.deepEqual(outcomes, [false, true, undefined, undefined, undefined]);
    await clock.until(follower.service.update({ op: 'claim', key, limit: 1, ttlMs: 1000 }), 'a claim');
    await clock.run(900);
    t.is(outcomes[2], undefined);
    await clock.when(() => outcomes[2] === true, 'the job returns', 400);
    t.is(outcomes[3], undefined);
    await clock.run(300);
    t.deepEqual(outcomes, [false, true, true, true, true]);
    t.is(follower.service.watchStats().watches, 0);
  },
);

longTest('a wait ends at once if there are jobs, after its time, and when its node stops', async (t) => {
  const cluster = await startCluster({ sweeping: true });
  const leader = await cluster.leader();
  await enqueue(cluster, leader, { ...JOB, delayMs: 6000 });
  const first = await startWaiting(cluster, leader, connected(1));
  await cluster.clock.run(5000);
  t.deepEqual(first, [false]);
  const follower = cluster.followers()[0]!;
  const stopped = await startWaiting(cluster, follower, connected(1));
  follower.service.leave();
  const second = await startWaiting(cluster, leader, connected(1));
  await cluster.clock.run(1200);
  t.deepEqual([stopped, second], [['shutting-down'], [true]]);
  t.deepEqual(await startWaiting(cluster, leader, connected(1)), [true]);
});

test('at its quota a queue takes no job, but its workers can empty it', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const { clock } = cluster;
  const leader = await cluster.leader();
  const { service } = leader;
  await clock.until(service.changeQuota({ op: 'quota', prefix: key, keysMax: 3, bytesMax: 0 }), 'a quota');
  const add = (count: number) =>
    enqueue(cluster, leader, ...Array<typeof JOB>(count).fill(JOB)).then(
      () => 'added',
      (error: unknown) => faultOf(error).code,
    );
  t.deepEqual(
    [await add(3), await add(1), await add(1), await add(1)],
    ['disk-full', 'added', 'added', 'disk-full'],
  );
  const claimed = await clock.until(service.update({ op: 'claim', key, limit: 1, ttlMs: 1000 }), 'a claim');
  const jobs = [
    { action: 'complete', id: decodeJob(claimed.jobs[0]!.record)!.id, claim: claimed.revision },
  ] as const;
  await clock.until(service.update({ op: 'settle', key, jobs }), 'a completion');
  t.is(await add(1), 'added');
});

/** A cluster, and the due times of the jobs in its queue. */
async function startForSchedules() {
  const cluster = await startCluster();
  const page = { key, state: 'waiting', limit: 1000 } as const;
  const dueTimes = async ({ service }: TestNode) => {
    const { jobs } = await cluster.clock.until(service.jobPage(page, 'linearizable'), 'a listing');
    return jobs.map(({ dueAt }) => dueAt);
  };
  return { cluster, clock: cluster.clock, dueTimes, leader: await cluster.leader() };
}

test('each due time gets one job, across a failover, a clock that goes back, and a second put', async (t) => {
  const { cluster, clock, dueTimes, leader } = await startForSchedules();
  const [follower, other] = cluster.followers() as [TestNode, TestNode];
  const put = () => clock.until(follower.service.putSchedule({ ...SCHEDULE, cron: '* * * * * *' }), 'a put');
  const first = (await put()).nextAt!;
  await clock.run(1500);
  cluster.partition([leader], [follower, other]);
  clock.wallOffsetMs += 900;
  await cluster.leader([follower, other]);
  await put();
  await clock.run(1500);
  clock.wallOffsetMs -= 950;
  cluster.heal();
  await put();
  await clock.run(2900 - ((clock.nowMs() + clock.wallOffsetMs) % 1000) + 1000);
  const count = Math.floor((clock.nowMs() + clock.wallOffsetMs - first) / 1000) + 1;
  t.deepEqual(
    await dueTimes(other),
    Array.from({ length: count }, (__, at) => first + 1000 * at),
  );
});

longTest(
  'after the clocks were set, missed times follow the policy, and a broken schedule says why',
  async (t) => {
    const { clock, dueTimes, leader } = await startForSchedules();
    const { service } = leader;
    const hourly = { ...SCHEDULE, cron: '0 * * * *' };
    await clock.until(service.putSchedule(hourly), 'a put');
    await clock.until(service.putSchedule({ ...hourly, name: 'skips', missed: 'skip' }), 'a put');
    const broken = `${key}schedules/broken`;
    const record = encodeSchedule({ ...hourly, nextAt: 0 });
    await clock.until(service.update({ op: 'set', key: broken, value: record }), 'a set');
    await clock.run(1000);
    clock.wallOffsetMs += 5.5 * HOUR_MS;
    await clock.run(JUMPS.settleMs + 14_000);
    t.deepEqual(await dueTimes(leader), [5 * HOUR_MS]);
    const { entries } = await clock.until(service.read([broken, `${key}schedules/skips`], 'stale'), 'a read');
    t.like(
      entries.map((entry) => decodeSchedule(entry!.value)),
      [
        { nextAt: undefined, error: 'the key with the value of its jobs is missing' },
        { nextAt: 6 * HOUR_MS },
      ],
    );
  },
);

/** A schedule is due every second, and each of its commits takes ten. */
async function startLateSchedule(settings: object = {}) {
  const { clock, dueTimes, leader } = await startForSchedules();
  const { service } = leader;
  await clock.until(service.putSchedule({ ...SCHEDULE, cron: '* * * * * *', ...settings }), 'a put');
  const { update } = service;
  const updateSlowly: typeof update = async (command) => {
    await new Promise<void>((resolve) => void clock.after(10_000, resolve));
    return update(command);
  };
  Object.assign(service, { update: updateSlowly });
  return { clock, leader, update, dueTimes: () => dueTimes(leader) };
}

longTest('a schedule misses no time while commits take longer than its period', async (t) => {
  const { clock, dueTimes } = await startLateSchedule();
  await clock.run(95_000);
  t.deepEqual(
    (await dueTimes()).slice(0, 75),
    Array.from({ length: 75 }, (__, at) => 1000 + 1000 * at),
  );
});

longTest('a late schedule adds one job if its quota has no room for more', async (t) => {
  const { clock, dueTimes, leader } = await startLateSchedule();
  const quota = { op: 'quota', prefix: key, keysMax: leader.node.keyCount + 2, bytesMax: 0 } as const;
  await clock.until(leader.service.changeQuota(quota), 'a quota');
  await clock.run(25_000);
  t.is(leader.schedules.blocked, undefined);
  await clock.run(10_000);
  t.deepEqual(await dueTimes(), [1000, 2000]);
});

longTest('a late schedule whose jobs must not overlap adds one', async (t) => {
  const { clock, dueTimes, update } = await startLateSchedule({ overlap: 'skip' });
  await clock.run(15_000);
  const cancel = { action: 'cancel', id: `s@${new Date(1000).toISOString()}` } as const;
  await clock.until(update({ op: 'settle', key, jobs: [cancel] }), 'a cancel');
  await clock.run(20_000);
  t.deepEqual(await dueTimes(), [3000]);
});

test('a schedule that is deleted while the leader plans its job adds none, and stays deleted', async (t) => {
  const { clock, leader } = await startForSchedules();
  const { service, node } = leader;
  await clock.until(service.putSchedule({ ...SCHEDULE, cron: '* * * * * *' }), 'a put');
  const { update } = service;
  const deleteFirst: typeof update = async (command) => {
    await update({ op: 'delete-prefix', prefix: key });
    return update(command);
  };
  Object.assign(service, { update: deleteFirst });
  await clock.run(2500);
  t.is(node.keyCount, 0);
});

longTest('a schedule may skip its times while its last job is waiting, active or delayed', async (t) => {
  const { clock, dueTimes, leader } = await startForSchedules();
  const { service } = leader;
  const schedule = { ...SCHEDULE, cron: '* * * * * *', overlap: 'skip', priority: 3 } as const;
  const first = (await clock.until(service.putSchedule(schedule), 'a put')).nextAt!;
  await clock.run(first + 1500 - clock.nowMs());
  t.deepEqual(await dueTimes(leader), [first]);
  const claimed = await clock.until(service.update({ op: 'claim', key, limit: 1, ttlMs: 9000 }), 'a claim');
  const { id, priority } = decodeJob(claimed.jobs[0]!.record)!;
  t.is(priority, 3);
  for (const action of [
    { action: 'fail', id, claim: claimed.revision, delayMs: HOUR_MS },
    { action: 'cancel', id },
  ] as const) {
    await clock.run(1000);
    t.deepEqual(await dueTimes(leader), []);
    await clock.until(service.update({ op: 'settle', key, jobs: [action] }), 'a settlement');
  }
  await clock.run(2000);
  t.deepEqual(await dueTimes(leader), [first + 4000]);
});

test('settings that arrive together are all kept, also beside the first schedule', async (t) => {
  const { clock, leader } = await startForSchedules();
  const { service } = leader;
  const calls = [
    service.configureQueue({ key, paused: true }),
    service.configureQueue({ key, concurrency: 2 }),
    service.putSchedule({ ...SCHEDULE, cron: '@daily' }),
  ];
  await clock.until(Promise.all(calls), 'the calls');
  t.like(await clock.until(service.queueStats(key, 'stale'), 'a read'), {
    paused: true,
    concurrency: 2,
    schedules: 1,
  });
});

test('six fields with a "?" count the days of the week from Monday, as Spring does', async (t) => {
  const { clock, leader } = await startForSchedules();
  // 1 January 1970 was a Thursday.
  const firstDates = { '1-5': 1, '1': 5, '2': 6, '6,7': 3, '7': 4, '2#2': 13, '5L': 30 };
  for (const [days, date] of Object.entries(firstDates)) {
    const put = leader.service.putSchedule({ ...SCHEDULE, cron: `0 0 9 ? * ${days}` });
    t.like(await clock.until(put, 'a put'), { nextAt: Date.UTC(1970, 0, date, 9) }, days);
  }
});

longTest('a day of the week with two meanings is refused, unless the schedule has it already', async (t) => {
  const { clock, leader, dueTimes } = await startForSchedules();
  const { service } = leader;
  const put = (cron: string, name = 's') =>
    clock.until(service.putSchedule({ ...SCHEDULE, name, cron }), 'a put');
  await t.throwsAsync(put('0 0 12 ? * 2 *'), { message: /"2" means MON in Quartz, but TUE in Spring/ });
  for (const days of ['2', '2-6', '1,7', '6L', '2#1', '2/2', 'MON,4', '7'])
    await t.throwsAsync(put(`0 0 12 ? * ${days} 2031`), { message: /must name its days of the week/ }, days);
  const certain = ['MON', 'mon-fri', 'FRI#2', '*', '*/2', '1-7', '0', '0-4'].map(
    (days) => `0 0 12 ? * ${days} *`,
  );
  for (const cron of [
    ...certain,
    '0 12 * * 2',
    '0 12 ? * 2',
    '0 0 12 * * 2 *',
    '0 12 ? * 2 *',
    '0 0 12 * * ?',
  ])
    t.like(await put(cron), { cron });

  // As an earlier release has stored it. 1 January 1970 was a Thursday, so this is Friday.
  const stored = { ...SCHEDULE, name: 'old', cron: '0 0 0 ? * 5 *', nextAt: 0 };
  await clock.until(service.update({ op: 'set', key: `${key}schedule-values/old`, value }), 'a set');
  await clock.until(
    service.update({ op: 'set', key: `${key}schedules/old`, value: encodeSchedule(stored) }),
    'a set',
  );
  await clock.run(2000);
  t.deepEqual(await dueTimes(leader), [0]);
  t.like(await put(stored.cron, 'old'), { nextAt: 24 * HOUR_MS });
});
