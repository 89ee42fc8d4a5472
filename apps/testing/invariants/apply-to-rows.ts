/** Runs the state machine on a map of rows, without a store. */

import {
  QUOTA_COUNT_ROW,
  QUOTA_ROWS,
  QUOTAS_ROW,
  decodeQuotas,
  type Quota,
} from '../../../state-machine/kv/layout/quota-rows.js';
import { MACHINE } from '../../../state-machine/machine.js';
import {
  applyBatch,
  applyContinuation,
  type AppliedBatch,
  type AppliedChanges,
  type StateFacts,
} from '../../../state-machine/kv/apply.js';
import type { CommandEntry, CommandResult } from '../../../state-machine/command.js';
import type { RowReads } from '../../../state-machine/kv/row-reads.js';
import { PREVIOUS_SINCE_ROW, decodeCount, type Row, type RowBounds } from '../../../state-machine/kv/rows.js';
import { FORMAT_ROW, decodeFormat } from '../../../state-machine/kv/state-format.js';
import { REMAINDER_ROW, decodeRemainder } from '../../../state-machine/kv/layout/remainder.js';
import type { KeyChange } from '../../../state-machine/kv/layout/version-rows.js';

/** Serves the reads of the state machine from a map, and truncates what it may. */
export function readFrom<T>(rows: ReadonlyMap<Row, Buffer>, reading: RowReads<T>): T {
  for (;;) {
    const step = reading.next();
    if (step.done === true) return step.value;
    const request = step.value;
    if ('rows' in request) {
      request.take(request.rows.map((row) => rows.get(row)?.subarray(0, request.headBytes)));
      continue;
    }
    const { range } = request;
    const found = findRows(rows, { gte: 'gt' in range ? `${range.gt}\0` : range.gte, lt: range.lt });
    if (range.reverse === true) found.reverse();
    request.take({ entries: found.slice(0, range.limit), more: found.length > range.limit });
  }
}

/** The rows within the bounds, in order. */
function findRows(rows: ReadonlyMap<Row, Buffer>, { gte, lt }: RowBounds): [Row, Buffer][] {
  // Most rows are of another kind. Their first byte shows that faster than a comparison of strings.
  const [kindMin, kindMax] = [gte.charCodeAt(0), lt.charCodeAt(0)];
  const found: [Row, Buffer][] = [];
  rows.forEach((value, row) => {
    const kind = row.charCodeAt(0);
    if (kind < kindMin || kind > kindMax) return;
    if (row >= gte && row < lt) found.push([row, value]);
  });
  return found.sort(([a], [b]) => (a < b ? -1 : 1));
}

export function factsOf(rows: ReadonlyMap<Row, Buffer>): StateFacts {
  return {
    stateFormat: decodeFormat(rows.get(FORMAT_ROW)),
    previousSince: decodeCount(rows.get(PREVIOUS_SINCE_ROW)),
  };
}

/** The quotas in either layout. */
export function listQuotas(rows: ReadonlyMap<Row, Buffer>): readonly Quota[] {
  const own = rows.has(QUOTA_COUNT_ROW)
    ? [...rows.keys()].filter((row) => row.startsWith(QUOTA_ROWS.gte))
    : [];
  return [QUOTAS_ROW, ...own.sort()].flatMap((row) => decodeQuotas(rows.get(row)));
}

function writeTo(rows: Map<Row, Buffer>, { workingSet }: Pick<AppliedBatch, 'workingSet'>): void {
  const { puts, deletes } = workingSet.changes();
  for (const row of deletes) rows.delete(row);
  for (const [row, value] of puts) rows.set(row, value);
}

/** Applies entries that may share a batch to the map, with all of their continuations. */
export function applyToRows(
  rows: Map<Row, Buffer>,
  entries: readonly CommandEntry[],
  continuationRows?: number,
  metadata?: StateFacts['metadata'],
): AppliedBatch<CommandResult> & { readonly changes: readonly KeyChange[] } {
  const applied = readFrom(rows, applyBatch(MACHINE, entries, { ...factsOf(rows), metadata }));
  writeTo(rows, applied);
  const continuations = finishEntry(rows, continuationRows);
  const changes = [applied, ...continuations].flatMap(({ workingSet }) =>
    workingSet.entryChanges.flatMap((entry) => entry.changes),
  );
  if (applied.results.length === entries.length)
    return { ...applied, changes, metadata: continuations.at(-1)?.metadata ?? applied.metadata };
  const rest = applyToRows(rows, entries.slice(applied.results.length), continuationRows);
  return { ...rest, results: [...applied.results, ...rest.results], changes: [...changes, ...rest.changes] };
}

/** Takes the continuations that are left. It starts from the rows alone, as after a crash. */
export function finishEntry(rows: Map<Row, Buffer>, continuationRows?: number): AppliedChanges[] {
  const continuations: AppliedChanges[] = [];
  for (let record; (record = rows.get(REMAINDER_ROW)) !== undefined;) {
    const continuation = readFrom(
      rows,
      applyContinuation(
        MACHINE,
        decodeRemainder(record),
        { ...factsOf(rows), metadata: continuations.at(-1)?.metadata },
        continuationRows,
      ),
    );
    writeTo(rows, continuation);
    continuations.push(continuation);
  }
  return continuations;
}
