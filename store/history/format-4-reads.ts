/**
 * Reads at a revision from before state format 5, which has no version rows
 * (`state-machine/kv/older-formats/history.ts`). A key's record at that revision is the previous
 * record stored with its first later change. If there is no such change, it is the key's record at
 * the upgrade to format 5.
 */

import {
  HISTORY_ROWS,
  historyRow,
  isFormat5,
  revisionOfHistoryRow,
} from '../../state-machine/kv/layout/change-rows.js';
import { keyRow } from '../../state-machine/kv/key-order.js';
import type { CommandPosition } from '../../state-machine/kv/layout/etcd-revision.js';
import { decodeHeader } from '../../state-machine/kv/layout/records.js';
import { decodeChanges, type HistoryChange } from '../../state-machine/kv/older-formats/history.js';
import {
  HISTORY_TRIMMED_ROW,
  PREVIOUS_SINCE_ROW,
  decodeCount,
  type Row,
} from '../../state-machine/kv/rows.js';
import type { Range, Scan, StateRow } from '../../persistence/state-store.js';
import { boundsOf } from '../../persistence/state/range.js';
import type { Index } from '../../raft/entry.js';
import { ServiceError } from '../../api/service-error.js';
import type { Moment } from '../queries.js';
import type { StateReads } from '../reads/state-reads.js';

/**
 * A page of the history or of the current keys. It is small, since decoding it blocks the event
 * loop.
 */
const PAGE = { limit: 1000, bytesMax: 1024 * 1024 };

type Rows = Pick<Scan, 'entries' | 'more'>;

/** The state whose changes are undone. */
export interface LaterState {
  /** Scans the state. The rows include no changes after the entry `through`. */
  readonly scan: (range: Range) => Promise<Rows & { readonly through: Index }>;
}

/**
 * Rejects with `revision-compacted` if a change lacks its previous record. The caller checks
 * afterwards that no changes were deleted.
 */
export async function undoChanges(
  state: StateReads,
  range: Range,
  at: Moment,
  later: LaterState,
): Promise<Rows> {
  const replaced = new PreviousRecords(range, at, state, later);
  const { rows, more } = await runExclusively(state, () => replaced.page());
  if (replaced.isUnknown) throw await readCompactedError(state);
  return { entries: rows, more };
}

const WAITING_MAX = 1000;
const queues = new WeakMap<StateReads, { size: number; last: Promise<unknown> }>();

/** One read at a time, since each may hold as many records as the history has. */
async function runExclusively<T>(state: StateReads, read: () => Promise<T>): Promise<T> {
  const queue = queues.get(state) ?? { size: 0, last: Promise.resolve() };
  queues.set(state, queue);
  if (queue.size >= WAITING_MAX)
    throw new ServiceError(
      'overloaded',
      `${WAITING_MAX} reads are already waiting for the history; try again later`,
    );
  const result = queue.last.then(read);
  queue.size += 1;
  queue.last = Promise.allSettled([result]).then(() => undefined);
  try {
    return await result;
  } finally {
    queue.size -= 1;
  }
}

function isAfter({ revision, commandIndex = Infinity }: Moment, command: CommandPosition): boolean {
  return (
    command.revision > revision || (command.revision === revision && command.commandIndex > commandIndex)
  );
}

/** The last entry that was completely applied at that moment. */
function lastCompleteIndex({ revision, commandIndex }: Moment): Index {
  return commandIndex === undefined ? revision : Math.max(0, revision - 1);
}

async function readCompactedError(state: StateReads): Promise<ServiceError> {
  const [lost = 0, since = 0] = (await state.get([HISTORY_TRIMMED_ROW, PREVIOUS_SINCE_ROW])).map(decodeCount);
  if (since === 0)
    return new ServiceError(
      'revision-compacted',
      'this cluster did not keep the values of earlier revisions before version 0.3.0',
    );
  const oldestRevision = Math.max(lost, since) + 1;
  const message = `values are only kept from revision ${oldestRevision} onward`;
  return new ServiceError('revision-compacted', message, { oldestRevision });
}

/** The records of a range that were replaced since a moment, as far as the history was read. */
class PreviousRecords {
  /** Whether the history lacks one of these records. */
  isUnknown = false;
  readonly #range: Range;
  readonly #at: Moment;
  readonly #state: StateReads;
  readonly #later: LaterState;
  /** By the row of the key; empty: there was no such key. */
  readonly #records = new Map<Row, Buffer>();
  #seen: Index;

  constructor(range: Range, at: Moment, state: StateReads, later: LaterState) {
    this.#range = range;
    this.#at = at;
    this.#state = state;
    this.#later = later;
    this.#seen = lastCompleteIndex(at);
  }

  /** The keys that existed at that moment, in the order of the query, up to its limits. */
  async page(): Promise<{ readonly rows: readonly StateRow[]; readonly more: boolean }> {
    const { limit, bytesMax, reverse } = this.#range;
    const rows: StateRow[] = [];
    let bytes = 0;
    let range: Range = { ...this.#range, limit: Math.max(limit, PAGE.limit) };
    for (;;) {
      const { entries, more, through } = await this.#later.scan(range);
      await this.#readTo(through);
      const last = more ? entries.at(-1)?.[0] : undefined;
      const part = last === undefined ? range : { ...range, ...(reverse ? { gte: last } : { lte: last }) };
      for (const row of this.#merge(entries, part)) {
        if (rows.length === limit || bytes >= bytesMax) return { rows, more: true };
        rows.push(row);
        bytes += row[0].length + decodeHeader(row[1]).valueBytes;
      }
      if (last === undefined) return { rows, more: false };
      range = { ...range, ...(reverse ? { lt: last } : { gt: last }) };
    }
  }

  /** The earlier rows of a part of the range, given its current rows. */
  #merge(entries: readonly StateRow[], part: Range): readonly StateRow[] {
    const same = entries.filter(([row]) => !this.#records.has(row));
    const others = [...this.#records].filter(([row, record]) => record.length > 0 && isWithin(part, row));
    if (others.length === 0) return same;
    const sorted = [...same, ...others].sort(([one], [other]) => (one < other ? -1 : 1));
    return this.#range.reverse ? sorted.reverse() : sorted;
  }

  /** Reads the history up to this entry at least. */
  async #readTo(index: Index): Promise<void> {
    while (this.#seen < index) {
      const range = { gt: historyRow(this.#seen), lt: HISTORY_ROWS.lt, ...PAGE };
      const { entries, more, applied } = await this.#state.scan(range);
      for (const [row, record] of entries) {
        // The old-format rows end here. If the upgrade happened during this read, the caller
        // repeats it.
        if (isFormat5(record)) {
          this.#seen = Infinity;
          return;
        }
        this.#seen = revisionOfHistoryRow(row);
        for (const change of decodeChanges(this.#seen, record)) this.#take(this.#seen, change);
      }
      if (!more) this.#seen = Math.max(this.#seen, applied.index);
    }
  }

  /** Only the first change of a key counts. */
  #take(revision: Index, { key, commandIndex = 0, previous }: HistoryChange): void {
    const row = keyRow(key);
    if (this.#records.has(row) || !isWithin(this.#range, row)) return;
    if (!isAfter(this.#at, { revision, commandIndex })) return;
    if (previous === undefined) this.isUnknown = true;
    // Store a copy, since a slice would keep all of the entry's changes in memory.
    else this.#records.set(row, Buffer.from(previous));
  }
}

function isWithin(range: Range, row: Row): boolean {
  const { from, end } = boundsOf(range);
  return row >= from && (end === undefined || row < end);
}
