/** Transfers that restart, or are not needed any more. */

import { crc32 } from 'node:zlib';
import test from 'ava';
import { bytesOf } from '../../snapshot/samples.js';
import { until } from '../rpc/fixtures.js';
import { oneNode } from './one-node.js';

test('a member that is wiped during a transfer gets another snapshot, without interruption', async (t) => {
  const node = await oneNode();
  await node.take(2);
  node.send('n2');
  // It has joined again: the core knows of no transfer to it.
  node.send('n2');
  await new Promise(setImmediate);
  t.deepEqual(node.ended, []);
  t.is(node.snapshots.progress('n2')?.phase, 'sending');
  node.answer({ from: 'n2', snapshotId: node.store.list()[0]!.id, index: 2 });
  await new Promise(setImmediate);
  t.deepEqual(node.ended, ['n2']);
  t.is(node.snapshots.progress('n2'), undefined);
});

test('a transfer is cancelled once the log has brought the state to the same index', async (t) => {
  const other = await oneNode();
  const made = await other.take(20);
  const { id: snapshotId, bytes: bytesTotal, position: snapshot } = made;
  const file = { snapshotId, bytesTotal, offset: 0 };
  const data = (await bytesOf(other.store, made)).subarray(0, 100);

  const node = await oneNode();
  await node.receive({ snapshot, chunk: { ...file, data: Buffer.alloc(0), checksum: 0 } });
  await node.receive({ snapshot, chunk: { ...file, data, checksum: crc32(data) } });
  node.snapshots.applied({ index: 19, term: 6 }, 10);
  await new Promise(setImmediate);
  t.deepEqual(node.snapshots.progress(undefined), { phase: 'receiving', bytes: 100, totalBytes: bytesTotal });
  node.snapshots.applied({ index: 20, term: 6 }, 10);
  await until(() => node.store.incoming() === undefined, 'it is dropped');
  t.is(node.snapshots.progress(undefined), undefined);
  t.deepEqual([...node.disk.files], []);
});

test('the log is kept for a follower that receives a snapshot, and not for a backup', async (t) => {
  const node = await oneNode();
  await node.take(2);
  await until(() => node.compacted.length === 1, 'the log is compacted');
  const unpin = node.store.pin(node.store.list()[0]!.id);
  await node.take(5);
  await until(() => node.compacted.length === 2, 'the log is compacted again');
  unpin?.();
  node.send('n2');
  await node.take(9);
  await until(() => node.compacted.length === 3, 'the log is compacted up to what is sent');
  t.deepEqual(node.compacted, [2, 5, 5]);
});
