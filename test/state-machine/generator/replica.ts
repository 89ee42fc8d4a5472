import type { RowReads, RowPage } from '../../../state-machine/kv/row-reads.js';
import { MACHINE } from '../../../state-machine/machine.js';
import assert from 'node:assert/strict';
import { factsOf, finishEntry, readFrom } from '../../../apps/testing/invariants/apply-to-rows.js';
import { applyBatch, takeBatch, type Metadata } from '../../../state-machine/kv/apply.js';
import type { CommandEntry, CommandResult } from '../../../state-machine/command.js';
import { isHistoryRow } from '../../../state-machine/kv/history.js';
import { keyOfRow } from '../../../state-machine/kv/key-order.js';
import {
  blobRowOf,
  decodeHeader,
  inlineValue,
  type RecordHeader,
} from '../../../state-machine/kv/layout/records.js';
import {
  PENDING_DELETES_ROW,
  decodePendingDeletes,
  type PendingDelete,
} from '../../../state-machine/kv/layout/pending-deletes.js';
import {
  KEEP_RULES_ROW,
  decodeKeepRules,
  type KeepRule,
} from '../../../state-machine/kv/layout/kept-rows.js';
import type { KeyChange } from '../../../state-machine/kv/layout/version-rows.js';
import {
  CLOCK_ROW,
  HISTORY_TRIMMED_ROW,
  WALL_CLOCK_ROW,
  decodeTime,
  encodeCount,
  isKeyRow,
  type Row,
} from '../../../state-machine/kv/rows.js';

export interface StoredKey extends RecordHeader {
  readonly key: string;
  readonly row: Row;
  readonly record: Buffer;
  readonly value: Buffer;
}

/** Part of the keys that only serve to make a delete large. */
export const FILLER = '#';

/** The state of one node, on a map of rows. */
export class Replica {
  readonly rows = new Map<Row, Buffer>();
  index = 0;
  /** Of the latest batch: the rows that it has asked for or scanned, and the size of its writes. */
  readonly work = { rows: 0, writtenBytes: 0 };
  /** The changes of keys in the latest batch, without purges. */
  changes: readonly KeyChange[] = [];
  #metadata: Metadata | undefined;
  #keys: StoredKey[] | undefined;

  /** Applies as many of the entries as may share a batch, and returns their results. */
  applyBatch(entries: readonly CommandEntry[]): readonly (readonly CommandResult[])[] {
    const { rows } = this;
    const facts = { ...factsOf(rows), metadata: this.#metadata };
    const { workingSet, results, metadata } = readFrom(
      rows,
      this.#count(applyBatch(MACHINE, takeBatch(MACHINE, entries), facts)),
    );
    const { puts, deletes } = workingSet.changes();
    this.work.writtenBytes = puts.reduce((sum, [, { length }]) => sum + length, 0);
    for (const [row, record, isNew] of puts) {
      // The store would drop a later delete of it, unless it has flushed in between.
      if (isNew && rows.has(row)) assert.fail(`a stored row is written as new: ${JSON.stringify(row)}`);
      rows.set(row, record);
    }
    for (const row of deletes) rows.delete(row);
    const continuations = finishEntry(rows);
    this.changes = [{ workingSet }, ...continuations].flatMap((one) =>
      one.workingSet.entryChanges.flatMap(({ changes }) => changes),
    );
    this.#metadata = continuations.at(-1)?.metadata ?? metadata;
    this.index += results.length;
    this.#keys = undefined;
    return results;
  }

  *#count<T>(reading: RowReads<T>): RowReads<T> {
    const { work } = this;
    work.rows = 0;
    for (let step = reading.next(); ; step = reading.next()) {
      if (step.done === true) return step.value;
      const request = step.value;
      if ('rows' in request) {
        work.rows += request.rows.length;
        yield request;
      } else {
        const take = (page: RowPage): void => {
          work.rows += page.entries.length;
          request.take(page);
        };
        yield { ...request, take };
      }
    }
  }

  restart(): void {
    this.#metadata = undefined;
  }

  /** Keeps what the smallest snapshot has: copies of the rows, without any history. */
  installSnapshot(): void {
    this.restart();
    for (const [row, record] of this.rows)
      if (isHistoryRow(row)) this.rows.delete(row);
      else this.rows.set(row, Buffer.from(record));
    this.rows.set(HISTORY_TRIMMED_ROW, encodeCount(this.index));
  }

  get format(): number {
    return factsOf(this.rows).stateFormat;
  }

  get nowMs(): number {
    return Math.floor(decodeTime(this.rows.get(CLOCK_ROW)) + decodeTime(this.rows.get(WALL_CLOCK_ROW)));
  }

  get pendingDeletes(): readonly PendingDelete[] {
    return decodePendingDeletes(this.rows.get(PENDING_DELETES_ROW));
  }

  get keepRules(): readonly KeepRule[] {
    return decodeKeepRules(this.rows.get(KEEP_RULES_ROW));
  }

  /** Without the fillers. */
  keys(): readonly StoredKey[] {
    return (this.#keys ??= this.readKeys((row) => !row.includes(FILLER)));
  }

  /** With those that await their purge. */
  readKeys(isWanted: (row: Row) => boolean = () => true): StoredKey[] {
    const keys: StoredKey[] = [];
    this.rows.forEach((record, row) => {
      if (!isKeyRow(row) || !isWanted(row)) return;
      const header = decodeHeader(record);
      const blobRow = blobRowOf(header);
      const value = blobRow === undefined ? inlineValue(record) : this.rows.get(blobRow);
      assert(value !== undefined, 'a key has lost its blob');
      keys.push({ key: keyOfRow(row), row, record, value, ...header });
    });
    return keys;
  }
}
