/** Writes planned changes, each only if its key is still as it was in the comparison. */

import { toWritableDate } from '../../../../api/write-options.js';
import type { Context } from '../../context.js';
import type { Change } from './plan.js';

/** Well within the limits of a transaction, so that other clients don't wait long for one. */
const BATCH_CHANGES_MAX = 250;
const BATCH_BYTES_MAX = 512 * 1024;

/** Groups changes into transactions. A change that is larger than a batch is alone in its own. */
export async function* inBatches(changes: AsyncIterable<Change>): AsyncGenerator<Change[]> {
  let batch: Change[] = [];
  let bytes = 0;
  for await (const change of changes) {
    const size = 2 * Buffer.byteLength(change.key) + ('value' in change ? change.value.length : 0);
    if (batch.length === BATCH_CHANGES_MAX || (batch.length > 0 && bytes + size > BATCH_BYTES_MAX)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(change);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

/** Resolves with the keys that others have changed meanwhile, and that are left as they are. */
export async function applyBatch(
  { client, signal }: Pick<Context, 'client' | 'signal'>,
  batch: readonly Change[],
): Promise<ReadonlySet<string>> {
  const conflicts = new Set<string>();
  while (conflicts.size < batch.length) {
    const transaction = client.atomic();
    for (const change of batch.filter(({ key }) => !conflicts.has(key))) {
      transaction.check(change.key, change.revision);
      if (change.action === 'delete') transaction.delete(change.key);
      else if (change.pausedTtlMs !== undefined)
        transaction.set(change.key, change.value, { ttlMs: `${change.pausedTtlMs}ms`, pauseTtl: true });
      else if (change.hasDate === true && change.expiresAtMs !== undefined)
        transaction.set(change.key, change.value, { expiresAt: toWritableDate(change.expiresAtMs) });
      else transaction.set(change.key, change.value, { ttlMs: formatTimeLeft(change.expiresAtMs) });
    }
    const result = await transaction.commit({ signal });
    if (result.ok) break;
    for (const key of result.failed) conflicts.add(key);
  }
  return conflicts;
}

/** With a unit, the SDK accepts even a stored TTL that looks like a timestamp. */
function formatTimeLeft(expiresAtMs: number | undefined): string | undefined {
  return expiresAtMs === undefined ? undefined : `${Math.max(1, Math.floor(expiresAtMs - Date.now()))}ms`;
}
