/** What a restore from the archive reads of a full backup, and which rows it passes on. */

import { buffer } from 'node:stream/consumers';
import { crc32 } from 'node:zlib';
import { INLINE_BYTES_MAX, encodeRecord, isBlob } from '../../state-machine/kv/layout/records.js';
import { blobRowAt } from '../../state-machine/kv/rows.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { SnapshotSource } from '../../snapshot/decoder.js';
import { readSnapshot } from '../../snapshot/read.js';
import { RestoredState } from '../../store/restored-state.js';
import { ScratchState } from '../../store/scratch-state.js';
import { inTemporaryDirectory } from '../persistence/directories.js';
import { PLAIN, sample, sourceOf } from '../snapshot/samples.js';
import { longTest } from '../support/size.js';

/** Several pages and blocks of keys. Every third has a blob, which follows it. */
const ROWS = Array.from({ length: 2500 }, (_, at): StateRow[] => {
  const value = Buffer.alloc(at % 3 === 0 ? INLINE_BYTES_MAX + 1 : 200, `${at} `);
  const record = encodeRecord({ revision: 1, changeIndex: at, deadlineMs: 0 }, value);
  const key: StateRow = [`k${10_000 + at}`, record];
  return isBlob(value.length) ? [key, [blobRowAt(1, at), value]] : [key];
}).flat();

const digest = (rows: readonly StateRow[]): string[] =>
  rows.map(([row, record]) => `${row} ${crc32(record)}`);

longTest('a restore reads its full backup once, and writes each key with its blob', (t) =>
  inTemporaryDirectory(async (directory) => {
    const full = sourceOf(await sample(ROWS, PLAIN));
    let readBytes = 0;
    const read: SnapshotSource['read'] = async (offset, count) => {
      const data = await full.read(offset, count);
      readBytes += data.length;
      return data;
    };
    const state = await ScratchState.open(directory, false);
    try {
      const { header } = await state.load({ source: { bytes: full.bytes, read }, codec: PLAIN });
      t.is(readBytes, full.bytes);
      const restored = await RestoredState.read(state, header);
      const source = sourceOf(await buffer(restored.encodeBackup(undefined, () => undefined)));
      const written: StateRow[] = [];
      await readSnapshot({
        source,
        codec: PLAIN,
        rows: (rows) => Promise.resolve(void written.push(...rows)),
      });
      t.deepEqual(digest(written), digest(ROWS));
    } finally {
      await state.close();
    }
  }),
);
