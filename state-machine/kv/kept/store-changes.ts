/** Adds kept changes to their rules, and drops the oldest ones. */

import { decode, encode } from '../codec/fields.js';
import { invariant } from '../invariant.js';
import { fetchRows, scanCurrent } from '../keys/reads.js';
import {
  KEPT_CHANGE,
  KEPT_REFS,
  decodeKeptRefs,
  keptChangeRow,
  keptChangeRows,
  keptRefsRow,
  keptValueRow,
  measureExcess,
  numberOfKeptRow,
  type KeepRule,
  type KeptRef,
} from '../layout/kept-rows.js';
import { blobRowOf, decodeHeader, inlineValue } from '../layout/records.js';
import type { RowReads } from '../row-reads.js';
import type { Row } from '../rows.js';
import type { ChangeToKeep, WorkingSet } from '../working-set.js';

/**
 * Once an entry has copied this many bytes of values, it keeps further changes without values. A
 * transaction can't be split into steps, so it could otherwise exhaust the memory of every node.
 * Part of the state format.
 */
export const ENTRY_COPY_BYTES_MAX = 64 * 1024 * 1024;

/**
 * How many old changes each new change may evict. More than 1, so that eviction outpaces writes.
 * Part of the state format.
 */
const DROPS_PER_CHANGE = 2;

/**
 * Stores an entry's kept changes, and evicts a bounded number of old ones. If a rule is still too
 * large, the leader proposes `trim-kept`.
 */
export function* storeAndTrim(workingSet: WorkingSet): RowReads {
  const counts = new Map<number, number>();
  for (const { rule } of workingSet.changesToKeep) counts.set(rule.id, (counts.get(rule.id) ?? 0) + 1);
  yield* storeChanges(workingSet);
  for (const rule of workingSet.keepRules)
    yield* trimRule(workingSet, rule, DROPS_PER_CHANGE * (counts.get(rule.id) ?? 0));
}

/**
 * Stores `changesToKeep`. The resulting rows don't depend on how changes are split across calls.
 */
export function* storeChanges(workingSet: WorkingSet): RowReads {
  const noted = workingSet.changesToKeep.splice(0);
  yield* fetchRows(
    workingSet,
    noted.map(({ rule, change }) => keptRefsRow(rule, change.key)),
  );
  let copiedBytes = 0;
  for (const one of noted) {
    const previous = one.change.previous?.length === 0 ? undefined : one.change.previous;
    const fits =
      previous !== undefined &&
      copiedBytes < ENTRY_COPY_BYTES_MAX &&
      decodeHeader(previous).valueBytes < one.rule.bytesMax;
    const value = fits ? yield* readValue(workingSet, previous) : undefined;
    copiedBytes += value?.length ?? 0;
    addChange(workingSet, one, previous, value);
  }
}

/**
 * Reads the value to copy. A kept change can't share a blob with the history, since each node
 * prunes its history at a different time.
 */
function* readValue(workingSet: WorkingSet, record: Buffer): RowReads<Buffer> {
  const row = blobRowOf(decodeHeader(record));
  if (row === undefined) return inlineValue(record);
  yield* fetchRows(workingSet, [row]);
  const blob = workingSet.get(row);
  invariant(blob !== undefined, 'the blob of a replaced record is missing');
  return blob;
}

function addChange(
  workingSet: WorkingSet,
  { rule, change: { kind, key, record }, revision, origin }: ChangeToKeep,
  previous: Buffer | undefined,
  value: Buffer | undefined,
): void {
  // All rules share one sequence, so that a listing can merge their changes.
  const number = workingSet.keepRules.reduce((highest, { next }) => Math.max(highest, next), 0);
  const [written, replaced] = [record && withoutValue(record), previous && withoutValue(previous)];
  const hasValue = value !== undefined;
  const stored = encode(KEPT_CHANGE, { kind, key, revision, origin, written, replaced, hasValue });
  putNew(workingSet, keptChangeRow(rule, number), stored);
  if (hasValue) putNew(workingSet, keptValueRow(rule, number), value);
  const bytes = stored.length + (value?.length ?? 0);
  updateRule(workingSet, rule, (now) => ({
    next: number + 1,
    changes: now.changes + 1,
    bytes: now.bytes + bytes,
  }));
  const refs = [...readRefs(workingSet, rule, key), { number, bytes }];
  // If the replaced value couldn't be kept, drop the key's older changes too. With a gap in a key's
  // versions, a revert would restore the wrong one.
  const keptCount = previous !== undefined && !hasValue ? 1 : rule.changesMax;
  dropOldest(workingSet, rule, key, refs, Math.max(0, refs.length - keptCount));
}

function withoutValue(record: Buffer): Buffer {
  return record.subarray(0, record.length - inlineValue(record).length);
}

/** Marks the row as new, so that deleting it before it is flushed writes no tombstone. */
function putNew(workingSet: WorkingSet, row: Row, record: Buffer): void {
  workingSet.addFetched(row, undefined);
  workingSet.put(row, record);
}

/** Drops the rule's oldest changes while it is too large, and returns their number. */
export function* trimRule(workingSet: WorkingSet, rule: KeepRule, countMax: number): RowReads<number> {
  let excess = measureExcess(rule);
  if (excess === 0 || countMax === 0) return 0;
  const oldest = (yield* scanCurrent(workingSet, keptChangeRows(rule), countMax)).map(([row, record]) => ({
    number: numberOfKeptRow(row),
    key: decode(KEPT_CHANGE, record).key,
  }));
  yield* fetchRows(
    workingSet,
    oldest.map(({ key }) => keptRefsRow(rule, key)),
  );
  let count = 0;
  for (const { number, key } of oldest) {
    const refs = readRefs(workingSet, rule, key);
    invariant(refs[0]?.number === number, "a rule's oldest kept change is not the oldest change of its key");
    dropOldest(workingSet, rule, key, refs, 1);
    updateRule(workingSet, rule, () => ({ first: number + 1 }));
    count += 1;
    excess -= refs[0].bytes;
    if (excess <= 0) break;
  }
  return count;
}

export function readRefs(workingSet: WorkingSet, rule: KeepRule, key: string): readonly KeptRef[] {
  return decodeKeptRefs(workingSet.get(keptRefsRow(rule, key)));
}

/** Drops the key's `count` oldest kept changes, and stores the list of the remaining ones. */
function dropOldest(
  workingSet: WorkingSet,
  rule: KeepRule,
  key: string,
  refs: readonly KeptRef[],
  count: number,
): void {
  for (const { number, bytes } of refs.slice(0, count)) {
    workingSet.delete(keptChangeRow(rule, number));
    workingSet.delete(keptValueRow(rule, number));
    updateRule(workingSet, rule, (now) => ({ changes: now.changes - 1, bytes: now.bytes - bytes }));
  }
  if (count === refs.length) workingSet.delete(keptRefsRow(rule, key));
  else workingSet.put(keptRefsRow(rule, key), encode(KEPT_REFS, refs.slice(count)));
}

/** Updates a rule. A removed rule is deleted once its last change is gone. */
export function updateRule(
  workingSet: WorkingSet,
  { id }: KeepRule,
  change: (now: KeepRule) => Partial<KeepRule>,
): void {
  workingSet.keepRules = workingSet.keepRules
    .map((rule) => (rule.id === id ? { ...rule, ...change(rule) } : rule))
    .filter(({ isRemoved, changes }) => isRemoved !== true || changes > 0);
}
