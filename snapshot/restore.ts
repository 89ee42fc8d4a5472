/**
 * Restores the state from a snapshot. The old state is replaced only when the whole file was
 * verified, and then completely.
 */

import type { StateRestore, StateStore } from '../persistence/state-store.js';
import { SnapshotError } from './errors.js';
import { readSnapshot, type ReadOptions, type ReadSnapshot } from './read.js';

/**
 * The file is read twice, unless `verified` is given, and `progress` restarts for the second pass.
 * `cancelled` cancels the restore until the new state replaces the old one.
 */
export interface RestoreOptions extends Omit<ReadOptions, 'rows'> {
  readonly state: Pick<StateStore, 'beginRestore'>;
  /**
   * Skips the first pass. Pass the result of `readSnapshot` for this file, or `checksum` if the
   * caller has verified the whole file's checksum and doesn't need `checkSpace`.
   */
  readonly verified?: ReadSnapshot | 'checksum' | undefined;
  /** Called after verification, before the state is changed; cancels the restore if it rejects. */
  readonly checkSpace?: (verified: ReadSnapshot) => Promise<void>;
}

/**
 * If it fails, the state is unchanged. A failure of the state store is fatal, and the result never
 * settles.
 */
export async function restoreSnapshot(options: RestoreOptions): Promise<ReadSnapshot> {
  const { state, checkSpace } = options;
  const isCancelled = (): boolean => options.cancelled?.() === true;
  const checkCancelled = (): void => {
    if (isCancelled()) throw new SnapshotError('cancelled', 'the restore was cancelled');
  };
  const verified = options.verified ?? (await readSnapshot(options));
  if (verified !== 'checksum') await checkSpace?.(verified);
  checkCancelled();
  const restore = await new Promise<StateRestore>((resolve) => state.beginRestore(resolve));
  let read: ReadSnapshot;
  try {
    // Verified again, since the file is read again.
    read = await readSnapshot({
      ...options,
      rows: (rows) => new Promise((resolve) => restore.write(rows, resolve)),
    });
    if (verified !== 'checksum' && read.digest !== verified.digest)
      throw new SnapshotError('damaged', 'the snapshot changed while it was being restored');
    checkCancelled();
  } catch (error) {
    // After a cancel, the store is about to be closed and must not be called. Closing drops the new
    // state.
    if (!isCancelled()) await new Promise<void>((resolve) => restore.abandon(resolve));
    throw error;
  }
  await new Promise<void>((resolve) => restore.finish(read.header.applied, resolve));
  return read;
}
