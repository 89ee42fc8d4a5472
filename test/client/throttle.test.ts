import test from 'ava';
import { Throttle } from '../../client/calls/throttle.js';
import { systemClock } from '../../client/clock.js';

const createCall = (rank: number) => ({
  rank,
  passesBursts: false,
  isPaused: true,
  unpause: () => undefined,
});

test('a paused call holds later ones only until it gives up', (t) => {
  const timers: (() => void)[] = [];
  const throttle = new Throttle({ ...systemClock, after: (_, task) => (timers.push(task), () => undefined) });
  throttle.recordRefusal({ code: 'rate-limited', message: '', field: 'limits.operationsPerSecond' });
  const calls = Array.from({ length: 20 }, (_, rank) => createCall(rank));
  for (const call of calls) throttle.add(call);
  // The pause ends, and lets only some of them go.
  timers[0]!();
  t.true(throttle.holds(createCall(20)));
  for (const call of calls) call.isPaused = false;
  t.false(throttle.holds(createCall(20)));
});
