/**
 * What is committed is applied behind the acknowledgement that others wait for, and never much
 * later.
 */

import test from 'ava';
import type { Message } from '../../../raft/messages.js';
import type { Append, CommittedEntries } from '../../../raft/ready.js';
import { ApplyOrder } from '../../../server/node/apply-order.js';
import { virtualClock } from '../virtual-clock.js';

const answer = { type: 'appendEntriesResponse' } as Message;
const appendWith = (messages: readonly Message[]): Append => ({
  ...{ newBase: undefined, entries: [], hardState: undefined },
  messages,
});
const upTo = (to: number): CommittedEntries => ({ from: to, to, entries: [] });

function begin(waiting?: 'watch' | 'request') {
  const applied: number[] = [];
  const clock = virtualClock(() => undefined);
  const order = new ApplyOrder(clock, ({ to }) => applied.push(to), {
    requests: () => waiting === 'request',
    watches: () => waiting === 'watch',
  });
  return { applied, clock, order };
}

test('entries wait for an append that others wait for, and for its acknowledgement to be sent', async (t) => {
  const { applied, clock, order } = begin('watch');
  order.appendBegan(appendWith([answer]));
  order.take(upTo(1));
  t.deepEqual(applied, []);
  order.appendEnded();
  t.deepEqual(applied, []);
  await clock.when(() => applied.length > 0, 'it is applied', 0);
  t.deepEqual(applied, [1]);
  order.tick();
  t.deepEqual(applied, [1]);
});

test('entries are applied at once without an append, or during one of the leader', (t) => {
  const { applied, order } = begin();
  order.take(upTo(1));
  order.appendBegan(appendWith([]));
  order.take(upTo(2));
  t.deepEqual(applied, [1, 2]);
});

test('a request does not wait for an append of later entries', async (t) => {
  const [before, after] = [begin('request'), begin()];
  for (const { order } of [before, after]) {
    order.appendBegan(appendWith([answer]));
    order.take(upTo(1));
  }
  t.deepEqual([before.applied, after.applied], [[1], []]);
  after.order.waiterAdded();
  await after.clock.run(1);
  t.deepEqual(after.applied, [1]);
});

test('a slow disk is waited for until the next tick', async (t) => {
  const { applied, clock, order } = begin();
  order.appendBegan(appendWith([answer]));
  order.take(upTo(1));
  order.tick();
  t.deepEqual(applied, [1]);
  order.appendEnded();
  await clock.run(1);
  t.deepEqual(applied, [1]);
});

test('if nobody waits for the entries: at the next tick, or as soon as somebody waits', async (t) => {
  const { applied, clock, order } = begin();
  const hold = (to: number): void => {
    order.appendBegan(appendWith([answer]));
    order.take(upTo(to));
    order.appendEnded();
  };
  hold(1);
  await clock.run(1);
  t.deepEqual(applied, []);
  order.tick();
  t.deepEqual(applied, [1]);
  hold(2);
  order.waiterAdded();
  await clock.run(1);
  t.deepEqual(applied, [1, 2]);
});

test('large entries, and those that must be read from disk, do not wait for a tick', async (t) => {
  const { applied, clock, order } = begin();
  const long = { index: 1, term: 1, type: 'command', data: Buffer.alloc(100_000) } as const;
  for (const committed of [
    { ...upTo(1), entries: [long] },
    { ...upTo(2), entries: undefined },
  ]) {
    order.appendBegan(appendWith([answer]));
    order.take(committed);
    order.appendEnded();
    await clock.run(1);
  }
  t.deepEqual(applied, [1, 2]);
});
