/** What a quiet process repeats for months must leave nothing on its heap. */

import test from 'ava';
import { EventReader } from '../../../../client/calls/streams/event-reader.js';
import { Subscription } from '../../../../client/calls/streams/subscription.js';
import { systemClock as clientClock } from '../../../../client/clock.js';
import { systemClock } from '../../../../system/clock.js';
import { measureGrowth, POOL_BYTES } from '../../../server/memory/measure.js';

const DAY_MS = 86_400_000;

const TIMERS: Record<string, (number: number, task: () => void) => () => void> = {
  node: (number, task) => systemClock.background(DAY_MS - number, task),
  client: (number, task) => clientClock.after(DAY_MS + number, task, true),
};

for (const [name, start] of Object.entries(TIMERS))
  test.serial(`a cancelled background timer of a ${name} leaves nothing`, async (t) => {
    const bytes = await measureGrowth(40_000, (number) => start(number, () => t.fail('it was cancelled'))());
    t.true(bytes < 40, `${bytes} bytes for each timer`);
  });

test.serial('the unread events of a watch do not keep what has arrived with them', async (t) => {
  const reader = new EventReader();
  const subscription = new Subscription({ key: 'a', lastEventId: '1.0' });
  const message = { id: '1000000000000.1', event: 'put', data: '{"key":"a","value":"1"}' };
  const chunk = Buffer.from(
    `: ${'x'.repeat(POOL_BYTES)}\nid: ${message.id}\nevent: put\ndata: ${message.data}\n\n`,
  );
  const bytes = await measureGrowth(200, () => subscription.push(reader.read(chunk).get(0)!));
  t.true(bytes < POOL_BYTES / 4, `${bytes} bytes for each event`);
  t.deepEqual(
    await subscription.take(),
    Array.from({ length: 200 }, () => message),
  );
});
