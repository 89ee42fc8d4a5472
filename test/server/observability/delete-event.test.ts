import test from 'ava';
import { createDeleteRecorder } from '../../../server/observability/delete-event.js';
import type { NewEvent } from '../../../server/observability/event-log.js';
import { rangeOfPrefix } from '../../../state-machine/kv/key-order.js';

test("routine deletes leave few events, and hide neither a large delete nor another user's", (t) => {
  const events: NewEvent[] = [];
  let nowMs = 0;
  const record = createDeleteRecorder(
    (event) => events.push(event),
    () => nowMs,
  );
  const remove = (user: string, prefix: string, count: number) =>
    record({ range: rangeOfPrefix(prefix), count, revision: 1 }, { user });
  // Two and a half hours.
  for (let at = 0; at < 3000; at += 1) {
    remove('shop', `cache/user/${at}/`, 1 + (at % 9));
    nowMs += 3000;
  }
  t.is(events.length, 22);
  remove('shop', 'cache/', 50_000);
  remove('admin', 'orders/', 3);
  t.like(events.slice(22), [
    { client: { name: 'shop' }, details: { prefix: 'cache/', count: 50_000 } },
    { client: { name: 'admin' }, details: { prefix: 'orders/', count: 3 } },
  ]);
});
