import { MACHINE } from '../../state-machine/machine.js';
import { takeBatch } from '../../state-machine/kv/apply.js';
import type { Command, CommandResult } from '../../state-machine/command.js';
import type { KeyOrder } from '../../state-machine/kv/key-order.js';
import { decodeHeader, inlineValue, blobRowOf } from '../../state-machine/kv/layout/records.js';
import { decodeCount, encodeCount, type Row } from '../../state-machine/kv/rows.js';
import { FORMAT_ROW, STATE_FORMAT, keyOrderOf } from '../../state-machine/kv/state-format.js';
import {
  PENDING_DELETES_ROW,
  decodePendingDeletes,
  type PendingDelete,
} from '../../state-machine/kv/layout/pending-deletes.js';
import { applyToRows, factsOf } from '../../apps/testing/invariants/apply-to-rows.js';

class CountingMap extends Map<Row, Buffer> {
  #lookups = 0;

  /** How many rows were looked up. Tests that compare two maps don't see this. */
  get lookups(): number {
    return this.#lookups;
  }

  override get(row: Row): Buffer | undefined {
    this.#lookups += 1;
    return super.get(row);
  }
}

/** A state machine on a map of rows, driven like the server's applier. */
export class Machine {
  readonly rows = new CountingMap();
  index = 0;
  /** The size of the continuations of a large entry; by default that of the server. */
  continuationRows: number | undefined;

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
    const left = entries.map((commands) => ({ commands, index: ++this.index, stampMs }));
    const results: (readonly CommandResult[])[] = [];
    while (results.length < entries.length) {
      const batch = takeBatch(MACHINE, left.slice(results.length));
      results.push(...applyToRows(this.rows, batch, this.continuationRows).results);
    }
    return results.flat();
  }

  /** Purges all pending deletes, as a leader would. */
  purge(): void {
    for (let [next] = this.pendingDeletes; next !== undefined; [next] = this.pendingDeletes)
      this.apply(0, { op: 'purge', revision: next.revision, rowsMax: 5000 });
  }

  get pendingDeletes(): readonly PendingDelete[] {
    return decodePendingDeletes(this.rows.get(PENDING_DELETES_ROW));
  }

  register(stampMs: number, ttlMs: number, sessionsMax = 10): number {
    const [result] = this.apply(stampMs, { op: 'register', ttlMs, sessionsMax });
    if (result?.status !== 'registered') throw new Error(`not registered: ${result?.status}`);
    return result.clientId;
  }

  rowsUnder(prefix: string): Row[] {
    const { gte, lt } = this.#order.prefixRows(prefix);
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
      return { key: this.#order.keyOfRow(row), value: value.toString('hex'), revision, deadlineMs };
    });
  }

  get #order(): KeyOrder {
    return keyOrderOf(factsOf(this.rows).stateFormat);
  }

  #sorted(): Row[] {
    return [...this.rows.keys()].toSorted();
  }
}
