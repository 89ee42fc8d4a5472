/** What a node does about its event loop: the window of writes, and large payloads. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { Admission } from '../../../server/admission/admission.js';
import {
  Contention,
  type Load,
  SHARED_FOR_MS,
  SHARED_WRITES_MIN,
} from '../../../server/admission/contention.js';
import { deadlineAfter } from '../../../server/common/deadline.js';

const WRITES_MAX = 2000;

function startContention(answer?: () => Load | undefined | Promise<Load>) {
  const time = { nowMs: 0, busyMs: 0 };
  const contention = new Contention({
    clock: { nowMs: () => time.nowMs, busyMs: () => time.busyMs },
    writesMax: () => WRITES_MAX,
    areWritesWaiting: () => true,
    askLeader: () => answer && Promise.resolve(answer()),
  });
  /** The window after two seconds in which the tenants write, and the event loop is that busy. */
  return async (busyShare: number, ...tenants: string[]): Promise<number> => {
    let window = 0;
    for (let step = 0; step < 20; step += 1) {
      time.nowMs += 100;
      time.busyMs += 100 * busyShare;
      const ends = tenants.map((tenant) => contention.enter(tenant));
      for (const tenant of tenants) contention.recordWrite(tenant);
      await nextTurn();
      ({ window } = contention);
      for (const end of ends) end();
    }
    return window;
  };
}

test('a shared node narrows its window while it is busy, and widens it while it waits for its peers', async (t) => {
  const measureWindow = startContention();
  t.is(await measureWindow(1, 'ann'), WRITES_MAX);
  t.is(await measureWindow(1, 'ann', 'bob'), SHARED_WRITES_MIN);
  t.is(await measureWindow(0.3, 'ann', 'bob'), WRITES_MAX);
  t.is(await measureWindow(1, 'ann', 'bob'), SHARED_WRITES_MIN);
});

test('an idle follower narrows its window only for a leader that is both shared and busy', async (t) => {
  t.is(await startContention(() => ({ isShared: true, isBusy: true }))(0, 'ann'), SHARED_WRITES_MIN);
  t.is(await startContention(() => ({ isShared: false, isBusy: true }))(0, 'ann'), WRITES_MAX);
  t.is(await startContention(() => ({ isShared: true, isBusy: false }))(0, 'ann'), WRITES_MAX);
});

test('tenants that never have work at the same time do not narrow the window', async (t) => {
  const measureWindow = startContention();
  for (const tenant of ['ann', 'bob', 'ann']) t.is(await measureWindow(1, tenant), WRITES_MAX);
  await measureWindow(1, 'ann', 'bob');
  t.is(await measureWindow(1, 'ann'), WRITES_MAX);
});

test('the last answer of a leader holds while it is too busy to give another one', async (t) => {
  const answers = [{ isShared: true, isBusy: true }];
  const onFollower = startContention(() => answers.pop() ?? new Promise<Load>(() => undefined));
  for (let seconds = 0; seconds < 4; seconds += 2) t.is(await onFollower(0, 'ann'), SHARED_WRITES_MIN);
});

test('the last answer of a leader also holds when later questions fail', async (t) => {
  const answers = [{ isShared: true, isBusy: true }];
  t.is(await startContention(() => answers.pop())(0, 'ann'), SHARED_WRITES_MIN);
});

test('a follower keeps its small window while a backlog of writes lasts, and goes on asking', async (t) => {
  let [nowMs, questions] = [0, 0];
  const clock = { nowMs: () => nowMs, after: () => () => undefined };
  const admission = new Admission({
    clock,
    proposalsMax: 10 * WRITES_MAX,
    memberCount: () => 1,
    askLeader: () => ((questions += 1), Promise.resolve({ isShared: true, isBusy: true })),
    mayBeApplied: () => Promise.resolve(false),
    hasResult: () => Promise.resolve(false),
  });
  const limits = () => ({ requestsPerSecond: 0, operationsPerSecond: 0, bytesPerSecond: 0 });
  const admitter = admission.admitterFor({ user: 'ann', connection: {}, limits, isGone: () => false });
  const commands = Array(SHARED_WRITES_MIN).fill({ op: 'set', key: 'key', value: Buffer.of() });
  const running: (() => void)[] = [];
  const start = () => new Promise<void>((end) => running.push(end));
  const deadline = deadlineAfter(clock, 60_000);
  const write = () => admitter.write({ commands, isPriority: false, deadline, start, refuse: start });
  void write();
  await nextTurn();
  for (let count = 0; count < 20; count += 1) void write();
  for (let round = 1; round <= 5; round += 1) {
    nowMs += 2 * SHARED_FOR_MS;
    running.shift()?.();
    await nextTurn();
    t.deepEqual([running.length, questions], [1, 1 + round]);
  }
});

/** Each step takes 5 ms, and a turn of the event loop. */
function startPayloads() {
  let nowMs = 0;
  const clock = {
    nowMs: () => nowMs,
    after: () => () => undefined,
  };
  const admission = new Admission({
    clock,
    proposalsMax: 100,
    memberCount: () => 1,
    askLeader: () => undefined,
    mayBeApplied: () => Promise.resolve(false),
    hasResult: () => Promise.resolve(false),
  });
  const steps: string[] = [];
  const compute = (user: string): Promise<unknown> => {
    const limits = () => ({ requestsPerSecond: 0, operationsPerSecond: 0, bytesPerSecond: 0 });
    const admitter = admission.admitterFor({ user, connection: {}, limits, isGone: () => false });
    const step = (): void => {
      nowMs += 5;
      steps.push(user);
    };
    return admitter.compute(step, (work) => nextTurn().then(work));
  };
  return { steps, compute };
}

test('the large body of one user does not wait behind a hundred of another', async (t) => {
  const { steps, compute } = startPayloads();
  await Promise.all([...Array.from({ length: 100 }, () => compute('bulk')), compute('quiet')]);
  t.is(steps.indexOf('quiet'), 1);
});
