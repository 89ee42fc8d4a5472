/** The contract of the snapshot store, on any directory. */

import type { TestFn } from 'ava';
import type { SnapshotDirectory } from '../../../snapshot/directory.js';
import { SnapshotError } from '../../../snapshot/errors.js';
import type { SnapshotFile } from '../../../snapshot/snapshot-id.js';
import { snapshotId } from '../../../snapshot/snapshot-id.js';
import type { IncomingOffer } from '../../../snapshot/store.js';
import { SYNC_BYTES, openSnapshotStore } from '../../../snapshot/store.js';

/** A directory that survives any number of restarts. */
export interface DirectoryHarness {
  /** The previous store must be closed first. */
  open(): Promise<SnapshotDirectory>;
  /** The file names in the directory. */
  names(): Promise<readonly string[]>;
  dispose(): Promise<void>;
}

export function offerOf(index: number, totalBytes: number, digit = 'a'): IncomingOffer {
  return { position: { index, term: 1 }, digest: digit.repeat(64), totalBytes };
}

export function snapshotStoreContract(
  test: TestFn,
  name: string,
  makeHarness: () => Promise<DirectoryHarness>,
): void {
  const withHarness = async (body: (harness: DirectoryHarness) => Promise<void>): Promise<void> => {
    const harness = await makeHarness();
    try {
      await body(harness);
    } finally {
      await harness.dispose();
    }
  };

  test(`${name}: reports the free space of its disk`, (t) =>
    withHarness(async (harness) => {
      const store = await openSnapshotStore(await harness.open());
      t.true((await store.freeBytes()) > 0);
      await store.close();
    }));

  test(`${name}: a finished snapshot is listed and readable, also after a restart`, (t) =>
    withHarness(async (harness) => {
      const first = await openSnapshotStore(await harness.open());
      t.deepEqual(first.list(), []);
      const identities = [
        { position: { index: 20, term: 3 }, digest: 'b'.repeat(64) },
        { position: { index: 7, term: 2 }, digest: 'a'.repeat(64) },
      ];
      for (const identity of identities) {
        const writer = first.create();
        await writer.append(Buffer.from('hello '));
        await writer.append(Buffer.from('world'));
        t.is(writer.bytes, 11);
        const before = first.list().length;
        const file = await writer.finish(identity);
        t.deepEqual(file, { ...identity, id: snapshotId(identity), bytes: 11 });
        t.is(first.list().length, before + 1);
      }
      await first.close();
      const store = await openSnapshotStore(await harness.open());
      t.deepEqual(
        store.list().map(({ position, bytes }) => [position, bytes]),
        [
          [{ index: 7, term: 2 }, 11],
          [{ index: 20, term: 3 }, 11],
        ],
      );
      const [file] = store.list();
      t.is((await store.read(file!.id, 0, 100)).toString(), 'hello world');
      t.is((await store.read(file!.id, 6, 3)).toString(), 'wor');
      t.is((await store.read(file!.id, 11, 3)).length, 0);
      await store.close();
    }));

  test(`${name}: an unfinished snapshot is not listed, and removed by a restart`, (t) =>
    withHarness(async (harness) => {
      const first = await openSnapshotStore(await harness.open());
      await first.create().append(Buffer.from('unfinished'));
      const abandoned = first.create();
      await abandoned.append(Buffer.from('abandoned'));
      t.is((await harness.names()).length, 2);
      await abandoned.abandon();
      t.is((await harness.names()).length, 1);
      t.deepEqual(first.list(), []);
      await first.close();
      const store = await openSnapshotStore(await harness.open());
      t.deepEqual(store.list(), []);
      t.deepEqual(await harness.names(), []);
      await store.close();
    }));

  test(`${name}: a pinned snapshot is readable until its last pin is released, even if removed`, (t) =>
    withHarness(async (harness) => {
      const store = await openSnapshotStore(await harness.open());
      t.is(store.pin('nothing'), undefined);
      const writer = store.create();
      await writer.append(Buffer.from('x'));
      const { id } = await writer.finish(offerOf(1, 1));
      const first = store.pin(id)!;
      const second = store.pin(id)!;
      first();
      // Releasing a pin twice counts once.
      first();
      t.true(store.isPinned(id));
      await store.remove(id);
      t.deepEqual(store.list(), []);
      t.is(store.pin(id), undefined);
      t.is((await store.read(id, 0, 1)).toString(), 'x');
      second();
      t.false(store.isPinned(id));
      await t.throwsAsync(store.remove(id), { instanceOf: SnapshotError });
      // Closing waits for what is in flight.
      await store.close();
      t.deepEqual(await harness.names(), []);
    }));

  test(`${name}: a snapshot that was removed while pinned, and created again, is kept`, (t) =>
    withHarness(async (harness) => {
      const store = await openSnapshotStore(await harness.open());
      const make = async (): Promise<SnapshotFile> => {
        const writer = store.create();
        await writer.append(Buffer.from('x'));
        return writer.finish(offerOf(1, 1));
      };
      const { id } = await make();
      const unpin = store.pin(id)!;
      await store.remove(id);
      t.is((await make()).id, id);
      unpin();
      t.is((await store.read(id, 0, 1)).toString(), 'x');
      t.deepEqual((await harness.names()).length, 1);
      await store.close();
    }));

  test(`${name}: a transfer survives a restart, and becomes a snapshot`, (t) =>
    withHarness(async (harness) => {
      const first = await openSnapshotStore(await harness.open());
      t.is(first.incoming(), undefined);
      const offer = offerOf(5, 10);
      const begun = first.beginIncoming(offer);
      t.is(first.incoming(), begun);
      t.throws(() => first.beginIncoming(offerOf(6, 10)), { message: /already/ });
      await begun.append(Buffer.from('hello w'));
      await first.close();
      const store = await openSnapshotStore(await harness.open());
      const incoming = store.incoming()!;
      t.deepEqual(incoming.offer, offer);
      t.is(incoming.bytes, 7);
      await incoming.truncate(5);
      t.is(incoming.bytes, 5);
      await incoming.append(Buffer.from(' moon'));
      t.is((await incoming.read(2, 100)).toString(), 'llo moon');
      const file = await incoming.finish(offer);
      t.deepEqual(store.list(), [file]);
      t.is(store.incoming(), undefined);
      const other = store.beginIncoming(offerOf(9, 3));
      await other.append(Buffer.from('x'));
      await other.abandon();
      t.is(store.incoming(), undefined);
      t.is((await harness.names()).length, 1);
      await store.close();
    }));

  test(`${name}: only the newest unfinished transfer is kept`, (t) =>
    withHarness(async (harness) => {
      const directory = await harness.open();
      for (const index of [3, 12, 5]) {
        const file = `${snapshotId(offerOf(index, 10))}.10.incoming`;
        await directory.append(file, Buffer.from('part'));
      }
      for (const odd of ['notes.txt', 'x.snap']) {
        await directory.append(odd, Buffer.from('?'));
      }
      const store = await openSnapshotStore(directory);
      t.is(store.incoming()?.offer.position.index, 12);
      // Other files are not removed.
      t.is((await harness.names()).length, 3);
      t.deepEqual(store.list(), []);
      await store.close();
    }));

  test(`${name}: large files, and failures as errors`, (t) =>
    withHarness(async (harness) => {
      const store = await openSnapshotStore(await harness.open());
      const writer = store.create();
      const piece = Buffer.alloc(SYNC_BYTES / 2 + 1, 7);
      for (let i = 0; i < 3; i += 1) await writer.append(piece);
      const { id, bytes } = await writer.finish(offerOf(1, 1));
      t.is(bytes, 3 * piece.length);
      t.deepEqual(await store.read(id, piece.length, 10), piece.subarray(0, 10));
      const error = await t.throwsAsync(store.read('missing', 0, 1), { instanceOf: SnapshotError });
      t.is(error.fault, 'io');
      await store.close();
    }));
}
