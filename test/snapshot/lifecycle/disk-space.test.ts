/** Snapshots leave the last free disk space to the log and the state. */

import test from 'ava';
import { checkSpaceForState } from '../../../snapshot/lifecycle/disk-space.js';
import { SnapshotError } from '../../../snapshot/errors.js';
import { defer, rowsOf } from '../samples.js';
import { longTest } from '../../support/size.js';
import type { OneNode } from './one-node.js';
import { oneNode } from './one-node.js';

const FREE_BYTES = 100_000;

function usedBytes({ disk }: OneNode): number {
  return [...disk.files.values()].reduce((sum, { data }) => sum + data.length, 0);
}

test('without space for a new snapshot, older ones are removed, except those in use', async (t) => {
  const node = await oneNode({ freeBytes: FREE_BYTES });
  for (const index of [2, 3, 4, 5]) await node.take(index);
  const [first, , , newest] = node.store.list();
  node.store.pin(first!.id);
  // It is expected to be as large as the last one, and must leave half of the reserve. Removing one
  // of them frees enough.
  const { bytes } = newest!;
  node.disk.capacityBytes = usedBytes(node) + FREE_BYTES / 2 + 0.5 * bytes;
  await node.take(6);
  t.deepEqual(
    node.store.list().map(({ position }) => position.index),
    [2, 4, 5, 6],
  );

  node.disk.capacityBytes = FREE_BYTES / 2 + 1.5 * bytes;
  for (const index of [7, 8]) {
    const error = await t.throwsAsync(node.take(index), { instanceOf: SnapshotError });
    t.is(error.fault, 'full');
  }
  t.false(node.store.list().some(({ id }) => id === newest!.id));
  t.deepEqual([...node.disk.files.keys()], [`${first!.id}.snap`, `${node.store.list().at(-1)!.id}.snap`]);
  // Reported once, with the remedy.
  t.is(node.failures.length, 1);
  t.regex(node.failures[0]!, /bytes are free.*free up disk space/);

  node.disk.capacityBytes = Infinity;
  await node.take(9);
});

longTest(
  'a snapshot that fills the disk is cancelled while it is written, and its file removed',
  async (t) => {
    const mebibyte = 1024 ** 2;
    const node = await oneNode({ freeBytes: FREE_BYTES }, rowsOf(12, mebibyte));
    node.disk.capacityBytes = 6 * mebibyte + FREE_BYTES;
    const error = await t.throwsAsync(node.take(2), { instanceOf: SnapshotError });
    t.is(error.fault, 'full');
    t.deepEqual([...node.disk.files], []);
  },
);

test('a state without space beside the present one is not restored; older snapshots are removed first', async (t) => {
  const node = await oneNode();
  for (const index of [2, 3]) await node.take(index);
  const [older, newest] = node.store.list();
  const { bytes } = newest!;
  const totals = { rows: 10, bytes: 1.5 * bytes, blocks: 1 };
  const checked = () => checkSpaceForState(node.store, { bytes, totals });
  node.disk.capacityBytes = usedBytes(node) + bytes;
  await checked();
  t.deepEqual(node.store.list(), [newest], `${older!.id} was in the way`);
  node.disk.capacityBytes = usedBytes(node) + bytes;
  const error = await t.throwsAsync(checked, { instanceOf: SnapshotError });
  t.is(error.fault, 'full');
  t.deepEqual(node.store.list(), [newest]);
});

test('with little disk space, no trailing log is kept and snapshots are due sooner', async (t) => {
  const node = await oneNode({ freeBytes: FREE_BYTES, trailingLogBytes: 80 });
  for (let index = 2; index <= 12; index += 1) await node.take(index);
  let nowMs = 0;
  const check = async (): Promise<void> => {
    node.snapshots.tick((nowMs += 100_000));
    for (let turn = 0; turn < 100; turn += 1) await new Promise<void>(defer);
  };
  await check();
  t.is(node.compacted.at(-1), 4);
  await node.apply(13);
  await node.apply(14, 2000);
  await check();
  t.is(node.store.list().at(-1)!.position.index, 12);

  node.disk.capacityBytes = usedBytes(node) + 0.9 * FREE_BYTES;
  await check();
  t.is(node.store.list().at(-1)!.position.index, 14);
  t.is(node.compacted.at(-1), 14);
});
