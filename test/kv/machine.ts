import type { PrefixRows, CommandEntry } from '../../kv/apply.js';
import { applyAll, rowsToFetch, dependentRowsToFetch, mustApplyAlone } from '../../kv/apply.js';
import type { Command, CommandResult } from '../../kv/command.js';
import { attachedRows, keyRowOfAttached } from '../../kv/keys/leases.js';
import { decodeHeader, headerOf, inlineValue, blobRowOf } from '../../kv/keys/records.js';
import type { Row } from '../../kv/rows.js';
import {
  PREVIOUS_SINCE_ROW,
  decodeCount,
  encodeCount,
  isKeyRow,
  keyOfRow,
  prefixRows,
} from '../../kv/rows.js';
import { FORMAT_ROW, STATE_FORMAT } from '../../kv/state-format.js';
import { WorkingSet } from '../../kv/working-set.js';
import { readTxn } from './read-txn.js';

/** A state machine on a map of rows, driven like the server's applier. */
export class Machine {
  readonly rows = new Map<Row, Buffer>();
  index = 0;

  /** @param format the state format */
  constructor(format = STATE_FORMAT) {
    if (format > 1) this.rows.set(FORMAT_ROW, encodeCount(format));
  }

  /** Applies each command as its own entry. */
  apply(stampMs: number, ...commands: readonly Command[]): CommandResult[] {
    return this.applyEntries(
      stampMs,
      commands.map((command) => [command]),
    );
  }

  applyEntries(stampMs: number, entries: readonly (readonly Command[])[]): CommandResult[] {
    const batches: (readonly Command[])[][] = [];
    let closed = true;
    for (const entry of entries) {
      const alone = entry.some(mustApplyAlone);
      if (closed || alone) batches.push([]);
      batches.at(-1)!.push(entry);
      closed = alone;
    }
    return batches.flatMap((batch) => this.#applyBatch(stampMs, batch));
  }

  #applyBatch(stampMs: number, batch: readonly (readonly Command[])[]): CommandResult[] {
    const commands = batch.flat();
    const [first] = commands;
    const found = this.#found(first);
    const read = [...rowsToFetch(commands), ...(found ?? [])];
    const set = new WorkingSet(
      read,
      read.map((row) => {
        const record = this.rows.get(row);
        const isHeader = first?.op === 'compare-txn' && isKeyRow(row) && !this.rows.has(PREVIOUS_SINCE_ROW);
        return isHeader ? record && headerOf(record) : record;
      }),
    );
    for (const row of dependentRowsToFetch(set, commands)) set.addFetched(row, this.rows.get(row));
    if (first?.op === 'compare-txn' && mustApplyAlone(first)) readTxn(set, first, this.rows);
    const results = applyAll(
      set,
      batch.map((commands): CommandEntry => ({
        commands,
        index: ++this.index,
        stampMs,
        ...(found !== undefined && { prefixRows: found satisfies PrefixRows }),
      })),
    );
    const { puts, deletes } = set.changes();
    for (const row of deletes) this.rows.delete(row);
    for (const [row, value] of puts) this.rows.set(row, value);
    return results.flat();
  }

  /** The rows that the server's applier would fetch for a prefix or a lease. */
  #found(command: Command | undefined): Row[] | undefined {
    if (command?.op === 'delete-prefix' || command?.op === 'quota') return this.rowsUnder(command.prefix);
    if (command?.op !== 'end-lease') return undefined;
    const { gte, lt } = attachedRows(command.id);
    return this.#sorted()
      .filter((row) => row >= gte && row < lt)
      .map(keyRowOfAttached);
  }

  register(stampMs: number, ttlMs: number, sessionsMax = 10): number {
    const [result] = this.apply(stampMs, { op: 'register', ttlMs, sessionsMax });
    if (result?.status !== 'registered') throw new Error(`not registered: ${result?.status}`);
    return result.clientId;
  }

  rowsUnder(prefix: string): Row[] {
    const { gte, lt } = prefixRows(prefix);
    return this.#sorted().filter((row) => row >= gte && row < lt);
  }

  /** Rows of one kind, in order. */
  rowsOf(letter: string): Row[] {
    return this.#sorted().filter((row) => row.startsWith(letter));
  }

  count(row: Row): number {
    return decodeCount(this.rows.get(row));
  }

  /** Every key in byte order. */
  entries(): { key: string; value: string; revision: number; deadlineMs: number }[] {
    return this.rowsOf('k').map((row) => {
      const record = this.rows.get(row)!;
      const header = decodeHeader(record);
      const { revision, deadlineMs } = header;
      const blobRow = blobRowOf(header);
      const value = blobRow === undefined ? inlineValue(record) : this.rows.get(blobRow)!;
      return { key: keyOfRow(row), value: value.toString('hex'), revision, deadlineMs };
    });
  }

  #sorted(): Row[] {
    return [...this.rows.keys()].toSorted();
  }
}
