/**
 * A transaction that only reads needs no log entry. It runs through the executor of the state
 * machine, on the keys as they were at one revision.
 */

import { METADATA_ROWS, rowsToFetch } from '../../kv/apply.js';
import type { CommandResult } from '../../kv/command.js';
import { findExpiredKeys } from '../../kv/commands/expired-keys.js';
import { applyCompareTxn, newestBefore } from '../../kv/compare-txn/apply.js';
import type { CompareTxnCommand } from '../../kv/compare-txn/command.js';
import { WorkingSet } from '../../kv/working-set.js';
import { ServiceError } from '../../api/service-error.js';
import { scanAt } from '../history/past-reads.js';
import type { Reader } from './reader.js';

/**
 * Requires state format 5. Undefined if it needs an entry after all: it names an expired key, or
 * the history lost the revision during the read.
 */
export async function readTxn(
  { store, state }: Reader,
  txn: CompareTxnCommand,
  isStale: boolean,
): Promise<CommandResult | undefined> {
  // One read has the keys that it names and the newest revision, so they are of one view.
  const rows = [...METADATA_ROWS, ...rowsToFetch([{ commands: [txn], index: 0 }])];
  const set = new WorkingSet(rows, await state.get(rows));
  const at = newestBefore(set);
  set.revision = Math.max(store.appliedIndex, at.revision);
  set.logTimeMs = store.now().logTimeMs;
  if (!isStale && findExpiredKeys(set, txn).length > 0) return undefined;
  const reading = applyCompareTxn(set, txn);
  try {
    for (let step = reading.next(); ; step = reading.next()) {
      if (step.done === true) return step.value;
      const request = step.value;
      if ('range' in request) request.take(await scanAt(state, request.range, at));
      else {
        // All that is left to get are blobs, which never change.
        const blobs = await state.get(request.rows);
        if (blobs.includes(undefined)) return undefined;
        request.take(blobs);
      }
    }
  } catch (error) {
    if (error instanceof ServiceError && error.code === 'revision-compacted') return undefined;
    throw error;
  }
}
