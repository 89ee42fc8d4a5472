import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { deadlineAfter } from '../../../server/common/deadline.js';
import {
  LargeRequestQueue,
  SMALL_REQUEST_BYTES_MAX,
  WAITING_BYTES_MAX,
} from '../../../server/service/large-request-queue.js';

const OPS = [{ op: 'set', key: 'k', value: Buffer.alloc(SMALL_REQUEST_BYTES_MAX) }] as const;
const BYTES = OPS[0].key.length + SMALL_REQUEST_BYTES_MAX;
const DEADLINE = deadlineAfter({ nowMs: () => 0, after: () => () => undefined }, 5000);

test('a large request starts after the previous one, whatever its result, or is refused after half of its time', async (t) => {
  const timers: { readonly delayMs: number; readonly task: () => void }[] = [];
  const batches = new LargeRequestQueue({
    after(delayMs, task) {
      timers.push({ delayMs, task });
      return () => undefined;
    },
  });
  const seen: string[] = [];
  let fail = (): void => undefined;
  const work = (name: string) => (): Promise<string> => {
    seen.push(name);
    return Promise.resolve(name);
  };
  const first = batches.run(
    OPS,
    DEADLINE,
    () => new Promise((_, reject) => (fail = () => reject(new Error('lost')))),
  );
  const second = batches.run(OPS, DEADLINE, work('second'));
  const third = batches.run(OPS, DEADLINE, work('third'));
  await batches.run([{ op: 'delete', key: 'k' }], DEADLINE, work('short'));
  t.deepEqual(seen, ['short']);
  t.deepEqual(
    timers.map(({ delayMs }) => delayMs),
    [2500, 2500],
  );
  timers[0]!.task();
  await t.throwsAsync(second, { code: 'overloaded' });
  fail();
  await t.throwsAsync(first, { message: 'lost' });
  t.is(await third, 'third');
  t.is(await batches.run(OPS, DEADLINE, work('fourth')), 'fourth');
  t.deepEqual(seen, ['short', 'third', 'fourth']);
});

test('waiting requests are limited in bytes; further ones are refused at once', async (t) => {
  const batches = new LargeRequestQueue({ after: () => () => undefined });
  let end = (): void => undefined;
  const begun: number[] = [];
  const run = (at: number): Promise<void> =>
    batches.run(OPS, DEADLINE, () => {
      begun.push(at);
      return new Promise((resolve) => (end = resolve));
    });
  const first = run(0);
  const waiting = Array.from({ length: Math.floor(WAITING_BYTES_MAX / BYTES) }, (_, at) => run(1 + at));
  await t.throwsAsync(run(-1), { code: 'overloaded' });
  end();
  await first;
  // One more fits into the queue again.
  const last = run(100);
  for (const one of [...waiting, last]) {
    await nextTurn();
    end();
    await one;
  }
  t.is(begun.length, waiting.length + 2);
  t.is(begun.at(-1), 100);
});
