/** Creates a snapshot of the state: it is read from one view, block by block, in the background. */

import { FORMAT_ROW, decodeFormat } from '../state-machine/kv/state-format.js';
import { reusedMemory } from '../persistence/reused-memory.js';
import type { StateRow, StateStore, StateView } from '../persistence/state-store.js';
import type { Codec } from './codec.js';
import { readBlocks, skippedTables, type ContentSource } from './content/content.js';
import { SnapshotError, snapshotErrorOf } from './errors.js';
import { SnapshotEncoder, blockBytesAfter, encodeRows } from './format.js';
import type { SnapshotFile } from './snapshot-id.js';
import type { SnapshotStore, SnapshotWriter } from './store.js';

export interface CreateOptions {
  readonly state: Pick<StateStore, 'openView' | 'getMany' | 'scan'>;
  readonly store: Pick<SnapshotStore, 'create'>;
  readonly codec: Codec;
  /** A lower bound of the state's format. From format 5 on, old history is left out. */
  readonly stateFormat?: number;
  readonly clusterId: string;
  readonly nodeId: string;
  /** The wall clock, for information. */
  readonly createdAtMs: number;
  /** Pauses after each block. */
  readonly pause?: () => Promise<void>;
  /**
   * Checks the disk space at the start and while the file grows; cancels the snapshot if it
   * rejects.
   */
  readonly checkSpace?: () => Promise<void>;
  /** Called after each block. */
  readonly progress?: (progress: CreationProgress) => void;
  /** Must return true before the state is closed, so that the snapshot stops reading the state. */
  readonly cancelled?: () => boolean;
}

/** The interval of checks of the disk space. */
const SPACE_CHECK_BYTES = 4 * 1024 * 1024;

export interface CreationProgress {
  /** Size of the rows so far. */
  readonly stateBytes: number;
  readonly fileBytes: number;
}

/**
 * Holds one block in memory at a time, or one larger row. Rejects with a SnapshotError, and then
 * leaves no file.
 */
export async function createSnapshot(options: CreateOptions): Promise<SnapshotFile> {
  const { stateFormat: format = 1 } = options;
  const view = await readUnlessCancelled<StateView>(options, (done) =>
    options.state.openView(done, skippedTables(format)),
  );
  const writer = options.store.create();
  try {
    return await write(options, view, format, writer);
  } catch (error) {
    await writer.abandon().catch(snapshotErrorOf);
    throw error;
  } finally {
    if (options.cancelled?.() !== true) await new Promise<void>((resolve) => view.close(resolve));
  }
}

function readUnlessCancelled<T>(
  { cancelled }: CreateOptions,
  read: (done: (result: T) => void) => void,
): Promise<T> {
  if (cancelled?.() !== true) return new Promise(read);
  return Promise.reject(new SnapshotError('cancelled', 'the snapshot was cancelled'));
}

function getMany(options: CreateOptions, rows: readonly string[]): Promise<readonly (Buffer | undefined)[]> {
  return readUnlessCancelled(options, (done) => options.state.getMany(rows, done));
}

async function readFormat(options: CreateOptions): Promise<number> {
  const [format] = await getMany(options, [FORMAT_ROW]);
  return decodeFormat(format);
}

function createSource(options: CreateOptions, view: StateView, blockBytes: () => number): ContentSource {
  return {
    applied: view.applied.index,
    blockBytes,
    next: () => readUnlessCancelled(options, (done) => view.next(blockBytes(), done)),
    scan: (range) => readUnlessCancelled(options, (done) => options.state.scan(range, done)),
    getOne: async (row) => (await getMany(options, [row]))[0],
    async getAll(rows) {
      const records = await getMany(options, rows);
      return rows.map((row, at): StateRow => {
        const record = records[at];
        if (record !== undefined) return [row, record];
        throw new SnapshotError('cancelled', 'the snapshot refers to a row that is no longer in the state');
      });
    },
  };
}

/** @param formatBefore the format of the state before the view was opened */
async function write(
  options: CreateOptions,
  view: StateView,
  formatBefore: number,
  writer: SnapshotWriter,
): Promise<SnapshotFile> {
  const { codec, clusterId, nodeId, createdAtMs, checkSpace, pause, progress } = options;
  const { applied } = view;
  // Read after the view was opened, so the format is at least that of the view.
  const format = await readFormat(options);
  // The encoder reuses its buffers. New ones for each block would more than double the number of
  // full garbage collections.
  const encoder = new SnapshotEncoder(format, reusedMemory());
  const blockMemory = reusedMemory();
  await checkSpace?.();
  await writer.append(encoder.header({ clusterId, nodeId, createdAtMs, applied, codec: codec.id }));
  let stateBytes = 0;
  let checkedBytes = 0;
  const source = createSource(options, view, () => blockBytesAfter(stateBytes));
  const blocks = readBlocks(source, formatBefore);
  for (;;) {
    if (writer.bytes >= checkedBytes + SPACE_CHECK_BYTES) {
      checkedBytes = writer.bytes;
      await checkSpace?.();
    }
    progress?.({ stateBytes, fileBytes: writer.bytes });
    const next = await blocks.next();
    if (next.done === true) break;
    const block = encodeRows(next.value, blockMemory);
    await writer.append(encoder.block(block, await codec.compress(block.raw)));
    stateBytes += block.bytes;
    await pause?.();
  }
  const { data, digest } = encoder.footer();
  await writer.append(data);
  const { index, term } = applied;
  return writer.finish({ position: { index, term }, digest });
}
