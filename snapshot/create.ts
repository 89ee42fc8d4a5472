/** Creates a snapshot of the state: it is read from one view, block by block, in the background. */

import { FORMAT_ROW, decodeFormat } from '../kv/state-format.js';
import type { StateRow, StateStore, StateView } from '../persistence/state-store.js';
import type { Codec } from './codec.js';
import { SnapshotError, snapshotErrorOf } from './errors.js';
import { BLOCK_BYTES, SnapshotEncoder, encodeRows } from './format.js';
import type { SnapshotFile } from './snapshot-id.js';
import type { SnapshotStore, SnapshotWriter } from './store.js';

export interface CreateOptions {
  readonly state: Pick<StateStore, 'openView' | 'getMany'>;
  readonly store: Pick<SnapshotStore, 'create'>;
  readonly codec: Codec;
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
  /** Must be true before the state is closed: then nothing is read from it any more. */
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
  const view = await readUnlessCancelled<StateView>(options, (done) => options.state.openView(done));
  const writer = options.store.create();
  try {
    return await write(options, view, writer);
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

async function write(options: CreateOptions, view: StateView, writer: SnapshotWriter): Promise<SnapshotFile> {
  const { state, codec, clusterId, nodeId, createdAtMs, checkSpace, pause, progress } = options;
  const { applied } = view;
  // Read after the view was opened, so the format is at least that of the view.
  const [format] = await readUnlessCancelled<readonly (Buffer | undefined)[]>(options, (done) =>
    state.getMany([FORMAT_ROW], done),
  );
  const encoder = new SnapshotEncoder(decodeFormat(format));
  await checkSpace?.();
  await writer.append(encoder.header({ clusterId, nodeId, createdAtMs, applied, codec: codec.id }));
  let stateBytes = 0;
  let checkedBytes = 0;
  for (;;) {
    if (writer.bytes >= checkedBytes + SPACE_CHECK_BYTES) {
      checkedBytes = writer.bytes;
      await checkSpace?.();
    }
    progress?.({ stateBytes, fileBytes: writer.bytes });
    const rows = await readUnlessCancelled<readonly StateRow[]>(options, (done) =>
      view.next(BLOCK_BYTES, done),
    );
    if (rows.length === 0) break;
    const block = encodeRows(rows);
    await writer.append(encoder.block(block, await codec.compress(block.raw)));
    stateBytes += block.bytes;
    await pause?.();
  }
  const { data, digest } = encoder.footer();
  await writer.append(data);
  const { index, term } = applied;
  return writer.finish({ position: { index, term }, digest });
}
