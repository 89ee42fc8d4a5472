/**
 * An entry may delete more keys than one batch of the state can hold. Its *first batch* removes as
 * many as fit, and decides the result. The other keys are *deferred*, in one of two ways:
 *
 * - A *pending delete* hides them at once. Later entries, the *purges*, remove their rows.
 * - Before state format 6, or if too many ranges are pending, they become the entry's *remainder*.
 *   Further batches of the same entry, its *continuations*, remove them while later entries wait.
 *
 * Say that entry 50 deletes 1,700 keys, and entry 51 sets another key. Each line is one batch:
 *
 *     with a pending delete                    with a remainder
 *     50  removes 1,000 keys, defers 700       50  removes 1,000 keys, defers 700
 *     51  sets its key                         50  a continuation removes 500
 *     52  a purge removes 500                  50  a continuation removes 200
 *     53  a purge removes 200                  51  sets its key
 *
 * Either way, all 1,700 keys end at revision 50, and no reader sees only some of them gone.
 */

import type { LeaseId } from '../codec/integers.js';
import { prefixRows } from '../key-order.js';
import { countExpiredKeys } from '../keys/expiry.js';
import { attachedRowsIn, keyRowOfAttached } from '../keys/leases.js';
import { measureKeys } from '../keys/measure.js';
import { releaseQuotaUsage } from '../keys/quotas.js';
import { readHeaders, scanPage } from '../keys/reads.js';
import { currentOrigin } from '../keys/note-change.js';
import { measureCopy } from '../kept/step-size.js';
import {
  PENDING_RANGES_MAX,
  findDelete,
  subtractRanges,
  type PendingDelete,
} from '../layout/pending-deletes.js';
import { addUsage, entryBytes, type Usage } from '../layout/stretches.js';
import type { RowReads } from '../row-reads.js';
import { KEY_ROWS, cover, intersect, type Row, type RowBounds } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

/**
 * The most keys, and bytes of rows, that the first batch deletes from ranges. Both limits are part
 * of the state format, since they decide the order of the entry's changes.
 */
export const FIRST_BATCH_KEYS_MAX = 1000;
const FIRST_BATCH_BYTES_MAX = 1024 * 1024;

/** The keys of the ranges that one entry deletes. */
export class DeferredDeletes {
  readonly #workingSet: WorkingSet;
  /** The deferred ranges, which never overlap. */
  readonly #ranges: RowBounds[] = [];
  #deferredKeys = 0;
  #keys = 0;
  #bytes = 0;

  constructor(workingSet: WorkingSet) {
    this.#workingSet = workingSet;
  }

  /**
   * Whether a scanned key must be deferred because the first batch is full. A key in the working
   * set is never deferred, since other operations of the transaction may use it.
   */
  defers(row: Row, record: Buffer): boolean {
    if (!supports(this.#workingSet.format, 'continuations') || this.#workingSet.has(row)) return false;
    if (this.#keys >= FIRST_BATCH_KEYS_MAX || this.#bytes >= FIRST_BATCH_BYTES_MAX) return true;
    this.#keys += 1;
    this.#bytes += row.length + record.length + measureCopy(this.#workingSet, row, record);
    return false;
  }

  /**
   * Defers the range's keys that aren't in the working set. Returns how many keys were newly
   * deferred, and how many of them have expired.
   */
  *add(bounds: RowBounds): RowReads<{ readonly count: number; readonly expired: number }> {
    const added = { count: 0, expired: 0 };
    for (const part of subtractRanges(bounds, this.#ranges)) {
      this.#ranges.push(part);
      const { keys } = yield* this.#measure(part);
      added.count += keys;
      if (keys > 0 && supports(this.#workingSet.format, 'liveRanges'))
        added.expired += yield* countExpiredKeys(this.#workingSet, part, keys);
    }
    this.#deferredKeys += added.count;
    return added;
  }

  /** Whether an earlier range has deferred the key, so that it counts as deleted. */
  has(row: Row): boolean {
    return this.#ranges.some(({ gte, lt }) => row >= gte && row < lt) && !this.#workingSet.has(row);
  }

  /** Whether an earlier range may have deferred keys within the bounds. */
  overlaps({ gte, lt }: RowBounds): boolean {
    return this.#ranges.some((range) => range.gte < lt && gte < range.lt);
  }

  /** Call once it is certain that the entry deletes the keys, and before it changes any. */
  *schedule(): RowReads {
    const [workingSet, ranges] = [this.#workingSet, this.#ranges];
    if (ranges.length === 0) return;
    if (mayBePending(workingSet, ranges))
      yield* addPending(workingSet, { kind: 'delete', keysLeft: this.#deferredKeys }, ranges, (part) =>
        this.#measure(part),
      );
    else for (const range of ranges) workingSet.tasks.push({ kind: 'delete-keys', ...range });
  }

  *#measure(bounds: RowBounds): RowReads<Usage> {
    const workingSet = this.#workingSet;
    const usage = yield* measureKeys(workingSet, bounds);
    // The command may already have deleted expired keys that the store, and so `usage`, still
    // counts.
    const gone = [...workingSet.changesIn(bounds)].flatMap(([row, record]) =>
      record === undefined ? row : [],
    );
    const stored =
      gone.length > 0 && supports(workingSet.format, 'liveRanges') ? yield* readHeaders(gone) : [];
    const expired = stored.filter((key) => findDelete(workingSet.pendingDeletes, ...key) === undefined);
    for (const [row, record] of [...workingSet.recordsIn(bounds), ...expired])
      addUsage(usage, { keys: 1, bytes: entryBytes(row, record, workingSet.order) }, -1);
    return usage;
  }
}

/** The keys of an ending lease that don't fit in the first batch. */
export interface DeferredLeaseKeys {
  readonly lease: LeaseId;
  readonly bounds: RowBounds;
  readonly keysLeft: number;
}

/**
 * @param first the row of the first deferred key
 * @param attachedCount how many keys are attached to the lease, from `first` on
 */
export function* findDeferredLeaseKeys(
  workingSet: WorkingSet,
  lease: LeaseId,
  first: Row,
  attachedCount: number,
): RowReads<DeferredLeaseKeys> {
  const { entries } = yield* scanPage(attachedRowsIn(lease, { gte: first, lt: KEY_ROWS.lt }), 1, true);
  const [last = first] = entries.map(([row]) => keyRowOfAttached(row));
  const bounds = { gte: first, lt: `${last}\0` };
  let keysLeft = attachedCount;
  for (const other of workingSet.pendingDeletes) {
    if (other.lease !== undefined && other.lease !== lease) continue;
    for (const { next, lt } of other.ranges)
      keysLeft -= (yield* measureAttached(workingSet, lease, intersect(bounds, { gte: next, lt }), other))
        .keys;
  }
  return { lease, bounds, keysLeft };
}

/** Call once it is certain that the lease ends. */
export function* scheduleLeaseKeys(
  workingSet: WorkingSet,
  keys: DeferredLeaseKeys,
  kind: PendingDelete['kind'],
): RowReads {
  const { lease, bounds, keysLeft } = keys;
  if (keysLeft === 0) return;
  if (mayBePending(workingSet, [bounds]))
    yield* addPending(workingSet, { kind, lease, keysLeft }, [bounds], (part) =>
      measureAttached(workingSet, lease, part),
    );
  else {
    const task = kind === 'expired' ? 'expire-attached' : 'delete-attached';
    workingSet.tasks.push({ kind: task, ...attachedRowsIn(lease, bounds) });
  }
}

/**
 * Measures a lease's keys in a range: those covered by the pending delete `deletedBy`, or the live
 * keys if it is omitted.
 */
function* measureAttached(
  workingSet: WorkingSet,
  lease: LeaseId,
  bounds: RowBounds,
  deletedBy?: PendingDelete,
): RowReads<Usage> {
  const usage = { keys: 0, bytes: 0 };
  for (let { gte } = bounds; gte < bounds.lt;) {
    const { entries, more } = yield* scanPage(attachedRowsIn(lease, { gte, lt: bounds.lt }));
    const rows = entries.map(([row]) => keyRowOfAttached(row));
    for (const [row, record] of yield* readHeaders(rows))
      if (findDelete(workingSet.pendingDeletes, row, record) === deletedBy)
        addUsage(usage, { keys: 1, bytes: entryBytes(row, record, workingSet.order) }, 1);
    gte = more ? `${rows.at(-1) ?? gte}\0` : bounds.lt;
  }
  return usage;
}

function mayBePending(workingSet: WorkingSet, ranges: readonly RowBounds[]): boolean {
  const count = workingSet.pendingDeletes.reduce((sum, one) => sum + one.ranges.length, ranges.length);
  return supports(workingSet.format, 'pendingDeletes') && count <= PENDING_RANGES_MAX;
}

/** Records a pending delete. Quota space is released immediately, so the range can be refilled. */
function* addPending(
  workingSet: WorkingSet,
  keys: Pick<PendingDelete, 'kind' | 'lease' | 'keysLeft'>,
  bounds: readonly RowBounds[],
  measure: (part: RowBounds) => RowReads<Usage>,
): RowReads {
  yield* releaseQuotaUsage(workingSet, bounds.reduce(cover), function* (prefix) {
    const usage = { keys: 0, bytes: 0 };
    for (const part of bounds.map((range) => intersect(range, prefixRows(prefix))))
      if (part.gte < part.lt) addUsage(usage, yield* measure(part));
    return usage;
  });
  const ranges = bounds.map(({ gte, lt }) => ({ gte, lt, next: gte }));
  const kept = workingSet.keepRules.length > 0 && { origin: currentOrigin(workingSet, keys.kind) };
  workingSet.pendingDeletes = [
    ...workingSet.pendingDeletes,
    { ...keys, ...kept, revision: workingSet.revision, changeCount: 0, ranges },
  ];
}
