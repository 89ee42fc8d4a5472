/** Transfers that restart, or are not needed any more. */

import { crc32 } from 'node:zlib';
import test from 'ava';
import { APPLIED, bytesOf, rowsOf } from '../samples.js';
import { until } from '../../server/rpc/fixtures.js';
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

/** A member that has received a whole snapshot, and has yet to restore it. */
async function memberWithSnapshot() {
  const [leader, node] = [await oneNode(), await oneNode()];
  const file = await leader.take(20);
  const send = (data: Buffer) =>
    node.receive({
      snapshot: file.position,
      chunk: { snapshotId: file.id, bytesTotal: file.bytes, offset: 0, data, checksum: crc32(data) },
    });
  const offer = () => send(Buffer.alloc(0));
  await offer();
  await send(await bytesOf(leader.store, file));
  return { node, file, offer };
}

test('a snapshot is reported as received once, however often it is offered', async (t) => {
  const { node, file, offer } = await memberWithSnapshot();
  t.deepEqual(await offer(), { offset: file.bytes });
  t.is(node.received.length, 1);
});

test('after a failed restore, one offer is refused, and the next starts the transfer again', async (t) => {
  const { node, file, offer } = await memberWithSnapshot();
  node.disk.capacityBytes = file.bytes;
  const snapshot = { ...APPLIED, ...file.position, configuration: APPLIED.configuration! };
  await new Promise((resolve) => node.snapshots.restore(snapshot, resolve));
  t.regex(node.failures.join(), /could not be restored: the state needs/);
  t.deepEqual(await offer(), { offset: 0, refusal: 'failed' });
  t.deepEqual(await offer(), { offset: 0 });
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

/** With a snapshot of entry 2, of a state of about 110,000 bytes. */
async function leaderWithSnapshot() {
  const node = await oneNode({}, rowsOf(1000, 100));
  node.follow('n2', 2);
  const { id } = await node.take(2);
  await until(() => node.compacted.length === 1, 'the log is compacted');
  const send = async (): Promise<number | undefined> => {
    node.send('n2');
    await until(() => node.snapshots.progress('n2') !== undefined, 'a snapshot is sent');
    return node.store.list().findLast((file) => node.store.isPinned(file.id))?.position.index;
  };
  return { node, id, send };
}

test('the log is kept for a member that catches up, while it is smaller than the state', async (t) => {
  const { node } = await leaderWithSnapshot();
  for (const [index, logBytes] of [
    [3, 100_000],
    [5, 100_000],
  ] as const) {
    const { length } = node.compacted;
    await node.apply(index, logBytes);
    await node.take(index + 1);
    await until(() => node.compacted.length > length, 'the log is compacted again');
  }
  t.deepEqual(node.compacted, [2, 2, 6]);
});

test('the log is kept for a spare, however much it lacks', async (t) => {
  const { node } = await leaderWithSnapshot();
  node.follow('n2', 2, true, true);
  await node.apply(3, 500_000);
  await node.take(4);
  await until(() => node.compacted.length > 1, 'the log is compacted again');
  t.deepEqual(node.compacted, [2, 2]);
});

test('the log that was kept for a member goes when it has caught up', async (t) => {
  const { node } = await leaderWithSnapshot();
  await node.take(5);
  await until(() => node.compacted.length === 2, 'the log is compacted again');
  node.follow('n2', 5);
  let nowMs = 0;
  await until(() => {
    node.snapshots.tick((nowMs += 60_000));
    return node.compacted.length > 2;
  }, 'a regular check');
  t.deepEqual(node.compacted.slice(0, 3), [2, 2, 5]);
});

/** Its member has installed the snapshot of entry 2, while the log grew by thrice the state. */
async function leaderAfterLongTransfer() {
  const { node, id, send } = await leaderWithSnapshot();
  const compactAt = async (index: number, logBytes: number): Promise<number | undefined> => {
    await node.apply(index - 1, logBytes);
    await node.take(index);
    // The compaction that this snapshot has begun waits for the state first.
    const { length } = node.compacted;
    await until(() => node.compacted.length > length, 'the log is compacted again');
    return node.compacted.at(-1);
  };
  await send();
  await compactAt(4, 330_000);
  node.answer({ from: 'n2', snapshotId: id, index: 2 });
  await until(() => node.ended.length > 0, 'the transfer has ended');
  return { node, compactAt };
}

test('the log that a long transfer has left is kept until its member falls further behind', async (t) => {
  const { compactAt } = await leaderAfterLongTransfer();
  t.is(await compactAt(6, 100_000), 2);
  t.is(await compactAt(8, 100_000), 8);
});

test('a member that has caught up after a long transfer has the usual bound again', async (t) => {
  const { node, compactAt } = await leaderAfterLongTransfer();
  node.follow('n2', 4);
  t.is(await compactAt(6, 10), 4);
  t.is(await compactAt(8, 200_000), 8);
});

test('a member gets a new snapshot if the log since the last is a quarter of the state', async (t) => {
  const { node, send } = await leaderWithSnapshot();
  await node.apply(3, 20_000);
  t.is(await send(), 2);
  await node.apply(4, 20_000);
  t.is(await send(), 4);
});

test('a member gets the stale snapshot if it has a part of it, or if no new one can be made', async (t) => {
  const { node, id, send } = await leaderWithSnapshot();
  await send();
  node.answer({ from: 'n2', snapshotId: id, index: 0, offset: 100 });
  await node.apply(3, 100_000);
  node.nowMs = 60_000;
  node.snapshots.tick(0);
  await until(() => node.ended.length === 1, 'the transfer is given up');
  t.is(await send(), 2);
  t.deepEqual(node.failures, []);

  node.answer({ from: 'n2', snapshotId: id, index: 2 });
  node.disk.writeFault = 'no space left on device';
  t.is(await send(), 2);
  t.is(node.failures.length, 1);
});

test('no snapshot is taken for a member that is away, and it gets a new one when it returns', async (t) => {
  const { node, send } = await leaderWithSnapshot();
  await node.apply(3, 100_000);
  node.follow('n2', 0, false);
  node.send('n2');
  await until(() => node.ended.length === 1, 'the core may try again');
  t.is(node.store.list().length, 1);
  node.follow('n2', 0);
  t.is(await send(), 3);
});
