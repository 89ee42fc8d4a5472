/** Waits until this node has deleted what was compacted, for etcd's `physical`. */

import { historyRow } from '../../state-machine/kv/layout/change-rows.js';
import { countKeysLeft, deletesThrough } from '../../state-machine/kv/layout/pending-deletes.js';
import { ServiceError } from '../../api/service-error.js';
import type { StoreHost } from '../host.js';
import { readExtent } from './past-reads.js';
import type { StateReads } from '../reads/state-reads.js';

const POLL_MS = 20;

/**
 * Waits until the compacted history is deleted, including the rows of large deletes that were
 * compacted before their last purge. Pruning pauses while a snapshot is written, so growth of
 * `snapshotBytes` counts as progress. Rejects with `timeout` after `stallMs` without progress.
 */
export async function waitForPruning(
  state: StateReads,
  clock: StoreHost['clock'],
  stallMs: number,
  snapshotBytes: () => number | undefined,
): Promise<void> {
  const { lost } = await readExtent(state);
  let progress = { counts: '', atMs: 0 };
  for (;;) {
    // Read the pending deletes before the history, since each purge adds rows to the history.
    const keysLeft = countKeysLeft(deletesThrough(await state.pendingDeletes(), lost));
    const { trimmed, pruned } = await readExtent(state);
    const range = { gte: historyRow(trimmed), lt: historyRow(lost + 1), limit: 1, bytesMax: 1 };
    if (keysLeft === 0 && (trimmed > lost || (await state.scan(range)).entries.length === 0)) return;
    const counts = [pruned.bytes, keysLeft, snapshotBytes()].join();
    if (counts !== progress.counts) progress = { counts, atMs: clock.nowMs() };
    if (clock.nowMs() - progress.atMs >= stallMs)
      throw new ServiceError(
        'timeout',
        'the history was compacted, but deleting the old data has stalled; it will continue automatically',
      );
    await new Promise<void>((resolve) => void clock.after(POLL_MS, resolve));
  }
}
