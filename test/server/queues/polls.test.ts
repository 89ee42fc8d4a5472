/** Polls of workers, and of callers that await results, on nodes with a virtual clock. */

import test from 'ava';
import { JOB_DEFAULTS, POLL_ITEMS_MAX } from '../../../api/queues.js';
import type { Update } from '../../../state-machine/command.js';
import type { JobInput } from '../../../state-machine/queues/command.js';
import { FIRST_FORMAT, STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { KeyRights } from '../../../server/access/key-rights.js';
import { JOB_WAITERS_MAX } from '../../../server/service/queues/polls/polls.js';
import { WORKER_SEEN_MS } from '../../../server/service/queues/seen-workers.js';
import type { Interest, PollQuery } from '../../../server/service/queues/types.js';
import { ServiceError } from '../../../api/service-error.js';
import { faultOf } from '../../robustness/simulation/workload/exchange.js';
import { restrictTo } from '../access/restrict.js';
import { startCluster, type ClusterOptions } from '../cluster.js';
import { longTest } from '../../support/size.js';

const key = 'queues/mail/';
const JOB = { value: Buffer.from('v'), delayMs: 0, ...JOB_DEFAULTS };

/** `outcome` is undefined while the promise is pending, and the code if it rejects. */
function track(promise: Promise<unknown>): { outcome?: unknown } {
  const tracked: { outcome?: unknown } = {};
  promise.then(
    (outcome) => (tracked.outcome = outcome),
    (error: unknown) => (tracked.outcome = faultOf(error).code),
  );
  return tracked;
}

async function start(options: ClusterOptions = { size: 1 }) {
  const cluster = await startCluster({ sweeping: true, ...options });
  const { clock } = cluster;
  const { service } = await cluster.leader();
  /** Also leaves the polls a moment to answer. */
  const run = async <T>(call: Promise<T>): Promise<T> => {
    const result = await clock.until(call, 'an answer');
    await clock.run(10);
    return result;
  };
  const update = <C extends Update>(command: C) => run(service.update(command));
  return {
    ...{ cluster, clock, service, run, update },
    enqueue: (ids: string, more: Partial<JobInput> = {}, queue = key) =>
      update({ op: 'enqueue', key: queue, jobs: ids.split('').map((id) => ({ ...JOB, id, ...more })) }),
    claim: async (limit = 1) =>
      (await update({ op: 'claim', key, limit, ttlMs: 60_000, worker: 'w' })).revision,
    poll: async (interest: Partial<Interest>, query: Partial<PollQuery> = {}) => {
      const tracked = track(service.pollQueues({ queues: [{ key, ...interest }], waitMs: 30_000, ...query }));
      await clock.run(10);
      return tracked;
    },
  };
}

const ready = (count: number) => ({ outcome: [{ index: 0, ready: count }] });

test('idle workers get equal shares of a burst, as far as their slots allow', async (t) => {
  for (const [slots, shares] of [
    [
      [8, 8, 8, 8],
      [2, 2, 2, 2],
    ],
    [
      [8, 1, 8, 1],
      [3, 1, 3, 1],
    ],
  ] as const) {
    const { poll, enqueue } = await start();
    const polls = [];
    for (const free of slots) polls.push(await poll({ slots: free }));
    await enqueue('abcdefgh');
    t.deepEqual(polls, shares.map(ready));
  }
});

test('one job wakes the worker that runs the fewest, and the next job the next worker', async (t) => {
  const { poll, enqueue, claim, clock } = await start();
  const polls = [];
  for (const slots of [1, 4, 3]) polls.push(await poll({ slots, concurrency: 4 }));
  await enqueue('a');
  t.deepEqual(polls, [{}, ready(1), {}]);
  await claim();
  await enqueue('b');
  t.deepEqual(polls, [{}, ready(1), ready(1)]);
  await clock.run(300);
  t.deepEqual(polls[0], ready(1), 'since the job has stayed unclaimed');
});

test('a share is kept from other workers, but not from its own one that asks again', async (t) => {
  const { poll, enqueue } = await start();
  await enqueue('a');
  t.deepEqual(await poll({ slots: 1, worker: 'first' }), ready(1));
  t.deepEqual(await poll({ slots: 1, worker: 'first' }), ready(1));
  t.deepEqual(await poll({ slots: 1, worker: 'second' }), {});
});

test('a worker sleeps through a pause, a limit and a blocked group, and wakes at their ends', async (t) => {
  const { service, poll, enqueue, claim, update, run, clock } = await start();
  const expectWake = async (why: string, cause: () => Promise<unknown>) => {
    const polled = await poll({ slots: 5 });
    await clock.run(1000);
    t.deepEqual(polled, {}, why);
    await cause();
    t.deepEqual(polled, ready(1), why);
    return claim();
  };
  const complete = (id: string, held: number) => () =>
    update({ op: 'settle', key, jobs: [{ action: 'complete', id, claim: held }] });
  await run(service.configureQueue({ key, paused: true }));
  await enqueue('ab', { group: 'g' });
  const first = await expectWake('pause', () => run(service.configureQueue({ key, paused: false })));
  const second = await expectWake('group', complete('a', first));
  await run(service.configureQueue({ key, concurrency: 1 }));
  await enqueue('cdef');
  await expectWake('concurrency', complete('b', second));
  await run(service.configureQueue({ key, concurrency: null, rate: { max: 1, perMs: 1100 } }));
  await claim();
  await expectWake('rate', () => clock.run(100));
});

test('a poll reports a cancelled claim and an ended job at once, and nothing else', async (t) => {
  const { poll, enqueue, claim, update } = await start();
  await enqueue('a/cd');
  const held = await claim(3);
  const worker = await poll({ claims: ['a', '/'].map((id) => ({ id, claim: held })) });
  const callers = [await poll({ results: ['c'] }), await poll({ results: ['d'] })];
  await update({ op: 'settle', key, jobs: [{ action: 'extend', id: 'a', claim: held, ttlMs: 9000 }] });
  await update({ op: 'settle', key, jobs: [{ action: 'fail', id: 'c', claim: held, isFinal: true }] });
  t.deepEqual([worker, ...callers], [{}, { outcome: [{ index: 0, ended: ['c'] }] }, {}]);
  await update({ op: 'txn', checks: [], ops: [{ op: 'cancel', key, id: '/' }] });
  t.deepEqual(worker.outcome, [{ index: 0, lost: [{ id: '/', claim: String(held) }] }]);
  await update({ op: 'delete-prefix', prefix: key });
  t.deepEqual(callers[1]!.outcome, [{ index: 0, ended: ['d'] }]);
});

test('one poll serves a thousand queues, and ends the earlier one of its poller', async (t) => {
  const { poll, enqueue } = await start();
  const queues = Array.from({ length: 1000 }, (_, at) => ({ key: `queues/${at}/`, slots: 1 }));
  const earlier = await poll({ slots: 1 }, { poller: 'p' });
  const later = await poll({}, { poller: 'p', queues });
  await poll({}, { poller: 'p', client: 'another user' });
  await enqueue('a', {}, 'queues/700/');
  t.deepEqual([earlier.outcome, later.outcome], [[], [{ index: 700, ready: 1 }]]);
});

longTest(
  'the waits of a reader take no watches, leave room for others, and end when it leaves',
  async (t) => {
    const { service, clock, poll } = await start();
    const principal = {
      name: 'eve',
      keys: new KeyRights([{ prefix: 'queues/', right: 'read' }]),
      isAdmin: false,
    };
    const reader = restrictTo(service, principal, () => new ServiceError('forbidden', ''));
    const waiting = { waitMs: 60_000, signal: { aborted: false } };
    const wait = track(reader.waitForJobs({ key, ...waiting }));
    await clock.run(10);
    t.is(service.watchStats().watches, 0);
    const queues = Array<Interest>(POLL_ITEMS_MAX).fill({ key });
    const polls = Array.from({ length: JOB_WAITERS_MAX / POLL_ITEMS_MAX / 2 }, () =>
      track(reader.pollQueues({ queues, ...waiting })),
    );
    await clock.run(10);
    t.deepEqual(polls.slice(-2), [{}, { outcome: 'overloaded' }]);
    t.deepEqual(await poll({}, { queues, client: 'shop' }), {});
    waiting.signal.aborted = true;
    await clock.run(1000);
    t.deepEqual([wait.outcome, polls[0]!.outcome], [false, []]);
    t.deepEqual(await poll({}, { queues, client: 'eve' }), {});
  },
);

longTest('a follower lists the workers of the leader, until they stop asking', async (t) => {
  const { cluster, clock, poll, run } = await start({});
  const { service } = cluster.followers()[0]!;
  await poll({ worker: 'a', concurrency: 4, slots: 0 }, { waitMs: WORKER_SEEN_MS });
  await poll({ worker: 'b', concurrency: 1, slots: 1 }, { waitMs: 1 });
  t.like(await run(service.queueStats(key, 'linearizable')), { workers: 2 });
  await clock.run(WORKER_SEEN_MS);
  t.deepEqual((await run(service.queueActivity(key, 'stale'))).workers, [
    { name: 'a', concurrency: 4, slots: 0 },
  ]);
});

test('a poll on a node that has lost its leader fails', async (t) => {
  const { cluster, clock, poll } = await start({});
  const polled = await poll({ slots: 1 });
  cluster.partition([await cluster.leader()], cluster.followers());
  await clock.when(() => polled.outcome !== undefined, 'an answer', 10_000);
  t.is(polled.outcome, 'no-leader');
});

test('the claims and jobs of state format 6 outlast the upgrade', async (t) => {
  const formats = new Map<string, number>(['n1', 'n2', 'n3'].map((id) => [id, FIRST_FORMAT.queues]));
  const { service, clock, poll, enqueue, update, run } = await start({ formats });
  await run(service.maintain({ op: 'upgrade', format: FIRST_FORMAT.queues }));
  await enqueue('abc');
  const { revision } = await update({ op: 'claim', key, limit: 1, ttlMs: 60_000 });
  const claims = [{ id: 'a', claim: revision }];
  const page = { key, state: 'waiting', limit: 1 } as const;

  formats.clear();
  await run(service.maintain({ op: 'upgrade', format: STATE_FORMAT }));
  const busy = await poll({ claims, results: ['b'] });
  const first = await run(service.jobPage(page, 'stale'));
  t.like(first.jobs, [{ id: 'b' }]);
  await clock.run(2000);
  t.deepEqual(busy, {});
  t.like(await run(service.job({ key, id: 'a' }, 'stale')), { state: 'active' });
  t.like(await run(service.queueStats(key, 'stale')), { waiting: 2, active: 1, completed: 0 });
  const rest = await run(service.jobPage({ ...page, limit: 5, after: first.next }, 'stale'));
  t.is(rest.jobs.at(-1)?.id, 'c');
});
