import test from 'ava';
import { shuttingDown } from '../../../api/service-error.js';
import {
  NEXT_INTERVAL,
  Scheduler,
  UNTIL_CHANGE,
  ignoreShutdown,
  type Task,
} from '../../../server/node/scheduler.js';
import { virtualClock } from '../virtual-clock.js';

const DAY_MS = 24 * 60 * 60 * 1000;

/** A task with an interval of 100 ms, and the times at which it has started. */
function schedule(task: Task) {
  const clock = virtualClock(() => undefined);
  const scheduler = new Scheduler(clock);
  const runs: number[] = [];
  const remove = scheduler.schedule(100, () => {
    runs.push(clock.nowMs());
    return task();
  });
  return { clock, scheduler, runs, remove };
}

test('a task without a deadline has no timer, and runs within its interval after a change', async (t) => {
  const { clock, scheduler, runs } = schedule(() => UNTIL_CHANGE);
  await clock.run(5000);
  t.is(clock.pendingTimers, 0);
  scheduler.wake();
  await clock.run(5000);
  t.deepEqual(runs, [100, 5100]);
});

test('a task runs at its deadline, which a change does not postpone', async (t) => {
  const { clock, scheduler, runs } = schedule(() => 1000);
  await clock.run(1050);
  scheduler.wake();
  await clock.run(1500);
  t.deepEqual(runs, [100, 1100, 2100]);
});

test('neither changes nor deadlines run a task more often than its interval', async (t) => {
  for (const idleMs of [UNTIL_CHANGE, NEXT_INTERVAL, -5]) {
    const { clock, scheduler, runs } = schedule(() => idleMs);
    clock.every(1, () => scheduler.wake());
    await clock.run(350);
    t.is(runs.length, 3);
  }
});

test('a change during a run causes another run, after that one', async (t) => {
  const { clock, scheduler, runs } = schedule(
    () => new Promise((resolve) => void clock.after(300, () => resolve(UNTIL_CHANGE))),
  );
  await clock.run(150);
  scheduler.wake();
  await clock.run(5000);
  t.deepEqual(runs, [100, 500]);
});

test('a deadline beyond the range of timers is approached day by day', async (t) => {
  const { clock, runs } = schedule(() => 365 * DAY_MS);
  await clock.run(2 * DAY_MS);
  t.deepEqual(runs, [100, 100 + DAY_MS]);
});

test('a task that is removed or stopped during its run does not run again', async (t) => {
  for (const end of ['remove', 'stop']) {
    const { clock, scheduler, runs, remove } = schedule(() => {
      if (end === 'remove') remove();
      else scheduler.stop();
      return NEXT_INTERVAL;
    });
    await clock.run(150);
    scheduler.wake();
    t.is(clock.pendingTimers, 0);
    t.deepEqual(runs, [100]);
  }
});

test('a task whose read the stop cuts short leaves no unhandled rejection', async (t) => {
  const { clock, scheduler, runs } = schedule(() => {
    scheduler.stop();
    return Promise.reject(shuttingDown());
  });
  await clock.run(5000);
  t.deepEqual(runs, [100]);
  t.throws(() => ignoreShutdown(new Error('a bug')), { message: 'a bug' });
});
