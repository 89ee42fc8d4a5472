/** The hash is what commit 624df7c8 computes. A node replays its log, so it never changes. */

import { createHash } from 'node:crypto';
import test from 'ava';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { job, key, TestQueue } from './test-queue.js';

test('timers, messages and children keep their effect in state format 8', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.stepJournal);
  queue.enqueue(job('', { id: 'a', group: 'g' }));
  const parent = queue.take();
  const call = (claim: typeof parent, name: string, group: string) =>
    queue.commit({ op: 'call', key, ...claim, name, child: { key, ...job('', { group }) } });
  for (const kind of ['sleep', 'receive'] as const)
    queue.commit({ op: 'step', key, ...parent, name: kind, kind, pending: true, waitMs: 100, holdMs: 5 });
  call(parent, 'blocked', 'g');
  call(parent, 'child', 'h');
  const child = queue.take();
  call(child, 'grandchild', 'g');
  queue.commit({ op: 'send', key, id: 'a', name: 'early' });
  t.deepEqual(queue.settle({ action: 'suspend', ...parent, messages: 2, timer: 'sleep' }), ['delayed']);
  queue.pass(200);
  queue.commit({ op: 'send', key, id: 'a', name: 'receive' });
  queue.complete(child);
  const rows = [...queue.machine.rows].map(([row, bytes]) => JSON.stringify([row, bytes.toString('hex')]));
  t.is(
    createHash('sha256').update(rows.toSorted().join()).digest('hex'),
    '502f4b765386997a413945bbe8272612f95d6920fc3f9db29284a31b45158c4a',
  );
});
