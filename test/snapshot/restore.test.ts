import path from 'node:path';
import test from 'ava';
import { openDiskStateStore } from '../../persistence/state/disk-state-store.js';
import type { StateStore } from '../../persistence/state-store.js';
import { NOTHING_APPLIED } from '../../persistence/state-store.js';
import { openSnapshotDirectory } from '../../snapshot/files/directory.js';
import { ZLIB_CODEC } from '../../snapshot/files/zlib-codec.js';
import type { SnapshotFile } from '../../snapshot/snapshot-id.js';
import { createSnapshot } from '../../snapshot/create.js';
import { memorySnapshotDisk } from '../../apps/testing/memory/snapshot-directory.js';
import type { SnapshotSource } from '../../snapshot/decoder.js';
import { SnapshotError, snapshotErrorOf } from '../../snapshot/errors.js';
import { readSnapshot, sourceOf as storedSource, type ReadSnapshot } from '../../snapshot/read.js';
import { restoreSnapshot } from '../../snapshot/restore.js';
import { openSnapshotStore, type SnapshotWriter } from '../../snapshot/store.js';
import { closed, nextOf, viewOf } from '../support/contracts/state-restore.js';
import { batchOf, scanOf, written } from '../support/contracts/state-store.js';
import { anyEngine as engine } from '../persistence/engines.js';
import { inTemporaryDirectory, unexpected } from '../persistence/directories.js';
import { bySize, longTest } from '../support/size.js';
import {
  APPLIED,
  PLAIN,
  bytesOf,
  snapshotOf,
  rowsOf,
  sample,
  sourceOf,
  stateOf,
  storeInMemory,
} from './samples.js';

/** The result of a restore, or its error. */
function restored(
  state: StateStore,
  source: SnapshotSource,
  identity?: SnapshotFile,
  codec = ZLIB_CODEC,
): Promise<ReadSnapshot | SnapshotError> {
  return restoreSnapshot({ state, source, codec, identity }).catch(snapshotErrorOf);
}

function faultOf(outcome: unknown): string | undefined {
  return outcome instanceof SnapshotError ? outcome.fault : undefined;
}

const MADE = { codec: PLAIN, clusterId: 'c', nodeId: 'n', createdAtMs: 0 };

async function contentOf(state: StateStore): Promise<{ rows: unknown; applied: unknown }> {
  const view = await viewOf(state);
  const rows = await nextOf(view);
  await closed(view);
  return { rows, applied: view.applied };
}

test('a restored state equals the original, on real disks, during writes', (t) =>
  inTemporaryDirectory(async (root) => {
    const rows = rowsOf(bySize({ short: 1000, long: 3000 }), 120);
    const first = await openDiskStateStore({
      engine,
      directory: path.join(root, 'first'),
      fatal: unexpected,
    });
    await written(first, { applied: APPLIED, puts: rows, deletes: [] });
    const store = await openSnapshotStore(await openSnapshotDirectory(path.join(root, 'snapshots')));
    let index = APPLIED.index;
    const creation = { on: true };
    const progress: number[] = [];
    const made = createSnapshot({
      ...MADE,
      state: first,
      store,
      codec: ZLIB_CODEC,
      progress: ({ stateBytes }) => progress.push(stateBytes),
    }).finally(() => (creation.on = false));
    while (creation.on) {
      index += 1;
      await written(first, {
        ...batchOf(index, { key0000001: 'later', [`new${index}`]: '' }),
        applied: { ...APPLIED, index },
      });
    }
    const file = await made;
    t.deepEqual(file.position, { index: APPLIED.index, term: APPLIED.term });
    t.is(
      progress.at(-1),
      rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0),
    );
    t.true(index > APPLIED.index);

    const second = await openDiskStateStore({
      engine,
      directory: path.join(root, 'second'),
      fatal: unexpected,
    });
    await written(second, batchOf(1000, { old: 'content' }));
    t.is(faultOf(await restored(second, storedSource(store, file), file)), undefined);
    t.deepEqual(await contentOf(second), { rows, applied: APPLIED });
    await Promise.all([first.close(), second.close(), store.close()]);
    const again = await openDiskStateStore({
      engine,
      directory: path.join(root, 'second'),
      fatal: unexpected,
    });
    t.deepEqual(again.recovered, APPLIED);
    t.deepEqual(await contentOf(again), { rows, applied: APPLIED });
    await again.close();
  }));

test('an empty state', async (t) => {
  const store = await storeInMemory();
  const file = await snapshotOf(await stateOf([], NOTHING_APPLIED), store, PLAIN);
  const state = await stateOf(rowsOf(3, 3));
  t.is(faultOf(await restored(state, sourceOf(await bytesOf(store, file)), file, PLAIN)), undefined);
  t.deepEqual(await contentOf(state), { rows: [], applied: NOTHING_APPLIED });
});

longTest('a damaged snapshot changes nothing, wherever it is damaged', async (t) => {
  const bytes = await sample(rowsOf(2000, 100), ZLIB_CODEC);
  const state = await stateOf(rowsOf(2, 2));
  const before = await contentOf(state);
  let begun = 0;
  const spy: StateStore = {
    ...state,
    beginRestore: (done) => {
      begun += 1;
      state.beginRestore(done);
    },
  };
  for (let i = 0; i < 40; i += 1) {
    const flipped = Buffer.from(bytes);
    const at = Math.floor((i / 40) * bytes.length);
    flipped.writeUInt8(flipped.readUInt8(at) ^ 0x10, at);
    t.true((await restored(spy, sourceOf(flipped))) instanceof SnapshotError);
  }
  t.is(begun, 0);
  t.deepEqual(await contentOf(state), before);
});

test('a snapshot that is damaged between the two passes is abandoned', async (t) => {
  const bytes = await sample(rowsOf(2000, 100), PLAIN);
  const state = await stateOf(rowsOf(2, 2));
  const before = await contentOf(state);
  let reads = 0;
  const source: SnapshotSource = {
    bytes: bytes.length,
    read(offset, count) {
      reads += offset === 0 ? 1 : 0;
      const data = Buffer.from(bytes);
      if (reads === 2) data.writeUInt8(data.readUInt8(150_000) ^ 1, 150_000);
      return sourceOf(data).read(offset, count);
    },
  };
  t.is(faultOf(await restored(state, source, undefined, PLAIN)), 'damaged');
  t.deepEqual(await contentOf(state), before);
  // And the state can be written and restored again.
  await written(state, { ...batchOf(900, { x: 'y' }), applied: { ...APPLIED, index: 900 } });
  t.is(faultOf(await restored(state, sourceOf(bytes), undefined, PLAIN)), undefined);
});

test('a snapshot that was verified before is read once, and refused if it has changed since', async (t) => {
  const bytes = await sample(rowsOf(2000, 100), PLAIN);
  const verified = await readSnapshot({ source: sourceOf(bytes), codec: PLAIN });
  const state = await stateOf(rowsOf(2, 2));
  const before = await contentOf(state);
  const restore = (source: SnapshotSource): Promise<unknown> =>
    restoreSnapshot({ state, source, codec: PLAIN, verified }).catch(snapshotErrorOf);
  const flipped = Buffer.from(bytes);
  flipped.writeUInt8(flipped.readUInt8(150_000) ^ 1, 150_000);
  for (const changed of [flipped, await sample(rowsOf(5, 5), PLAIN)]) {
    t.is(faultOf(await restore(sourceOf(changed))), 'damaged');
    t.deepEqual(await contentOf(state), before);
  }
  let passes = 0;
  const read: SnapshotSource['read'] = (offset, count) => {
    passes += offset === 0 ? 1 : 0;
    return sourceOf(bytes).read(offset, count);
  };
  t.is(faultOf(await restore({ bytes: bytes.length, read })), undefined);
  t.is(passes, 1);
});

test('an intact snapshot with the name of another one is refused', async (t) => {
  const store = await storeInMemory();
  const one = await snapshotOf(await stateOf(rowsOf(5, 5)), store, PLAIN);
  const two = await snapshotOf(await stateOf(rowsOf(6, 5)), store, PLAIN);
  const state = await stateOf([]);
  const source = sourceOf(await bytesOf(store, one));
  const outcome = await restored(state, source, two, PLAIN);
  t.true(outcome instanceof SnapshotError && /does not match its name/.test(outcome.message));
  const later = { ...one, position: { ...one.position, index: one.position.index + 1 } };
  t.is(faultOf(await restored(state, source, later, PLAIN)), 'damaged');
  t.is(faultOf(await restored(state, source, one, PLAIN)), undefined);
});

test('creating and restoring can be cancelled, and leave nothing behind', async (t) => {
  const disk = memorySnapshotDisk();
  const store = await storeInMemory(disk);
  const state = await stateOf(rowsOf(3000, 100));
  let isCancelled = false;
  const creation = createSnapshot({
    ...{ ...MADE, state, store },
    progress: () => (isCancelled = true),
    cancelled: () => isCancelled,
  });
  await t.throwsAsync(creation, { instanceOf: SnapshotError, message: /cancelled/ });
  t.is(disk.files.size, 0);
  const bytes = await sample(rowsOf(3000, 100), PLAIN);
  const other = await stateOf(rowsOf(1, 1));
  for (const checksMax of [2, 12]) {
    let checks = 0;
    const cancelled = (): boolean => (checks += 1) > checksMax;
    const restoring = restoreSnapshot({ state: other, source: sourceOf(bytes), codec: PLAIN, cancelled });
    await t.throwsAsync(restoring, { instanceOf: SnapshotError, message: /cancelled/ });
  }
  t.is((await scanOf(other)).entries.length, 1);
});

test('creating pauses after each block', async (t) => {
  const state = await stateOf(rowsOf(3000, 100));
  let pauses = 0;
  const pause = (): Promise<void> => {
    pauses += 1;
    return new Promise((resolve) => setImmediate(resolve));
  };
  await createSnapshot({ ...MADE, state, store: await storeInMemory(), pause });
  t.true(pauses > 4);
});

test('a state that is closed while a snapshot of it is created is not read any more', async (t) => {
  for (let blocks = 1; blocks <= 6; blocks += 1) {
    const disk = memorySnapshotDisk();
    const store = await storeInMemory(disk);
    const state = await stateOf(rowsOf(3000, 100));
    let left = blocks;
    const create = (): SnapshotWriter => {
      const writer = store.create();
      const append = writer.append.bind(writer);
      // In the middle of a write, as in a shutdown.
      writer.append = async (data) => {
        await append(data);
        left -= 1;
        if (left === 0) void state.close();
      };
      return writer;
    };
    const creation = createSnapshot({ ...MADE, state, store: { create }, cancelled: () => left <= 0 });
    const fault = faultOf(await creation.catch(snapshotErrorOf));
    t.true(fault === undefined || fault === 'cancelled');
    t.is(disk.files.size, fault === undefined ? 1 : 0);
  }
});

test("a snapshot that can't be written is reported and removed, and the next one succeeds", async (t) => {
  const disk = memorySnapshotDisk();
  const store = await storeInMemory(disk);
  const state = await stateOf(rowsOf(3000, 100));
  const progress = ({ fileBytes }: { readonly fileBytes: number }): void => {
    if (fileBytes > 100_000) disk.writeFault = 'no space left on device';
  };
  const creation = createSnapshot({ ...MADE, state, store, progress });
  await t.throwsAsync(creation, { instanceOf: SnapshotError, message: /no space/ });
  t.is(disk.files.size, 0);
  disk.writeFault = undefined;
  const file = await snapshotOf(state, store, PLAIN);
  t.deepEqual(store.list(), [file]);
});
