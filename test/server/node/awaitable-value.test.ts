import test from 'ava';
import { AwaitableValue } from '../../../server/node/awaitable-value.js';

test('callers wait until the value meets their condition, they time out, they cancel, or it stops', (t) => {
  const timers: (() => void)[] = [];
  const after = (_: number, task: () => void): (() => void) => {
    timers.push(task);
    return () => undefined;
  };
  const applied = new AwaitableValue({ after }, 3);
  const events: string[] = [];
  const watch = (name: string, index: number): (() => void) =>
    applied.watch(
      (value) => value >= index,
      100,
      (isReached) => events.push(`${name} ${isReached}`),
    );
  watch('now', 3);
  watch('a', 5);
  watch('b', 5);
  watch('c', 6);
  watch('d', 9);
  const cancel = watch('e', 9);
  timers[2]?.();
  applied.set(4);
  t.deepEqual(events, ['now true', 'b false']);
  applied.set(6);
  cancel();
  t.deepEqual(events.slice(2), ['a true', 'c true']);
  t.is(applied.size, 1);
  applied.stop();
  watch('late', 9);
  t.deepEqual(events.slice(4), ['d false', 'late false']);
  t.is(applied.size, 0);
});
