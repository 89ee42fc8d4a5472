/**
 * Collects, during replay, what must be known about the entries of a log: the size of each, and the
 * few that change the members.
 */

import type { ConfigurationAt, Index, Position, Term } from '../../../raft/entry.js';
import { ENTRY_OVERHEAD_BYTES } from '../../../raft/entry.js';
import { TermRuns } from '../../../raft/log/term-runs.js';
import type { RecoveredLog } from '../../log-store.js';
import { damaged } from '../../errors.js';
import { readConfiguration } from '../../records.js';

export class LogContents {
  #first: Index = 1;
  /** Payload size of each entry. */
  readonly #bytes = new Sizes();
  #terms = new TermRuns([]);
  readonly #configurations: ConfigurationAt[] = [];

  /**
   * @param bytes size of the payload
   * @throws StorageError `damaged` for an entry that does not follow the last one
   */
  add(index: Index, term: Term, bytes: number): void {
    if (this.#bytes.length === 0) this.#first = index;
    const next = this.#first + this.#bytes.length;
    if (index !== next) throw damaged(`log entry ${next}`, `it is missing; the next entry is ${index}`);
    const termBefore = this.#terms.runs.at(-1)?.term ?? 0;
    if (term < termBefore) throw damaged(`log entry ${index}`, `its term ${term} is below ${termBefore}`);
    this.#terms.push(index, term);
    this.#bytes.push(bytes);
  }

  /** @throws StorageError `damaged` */
  addConfiguration(index: Index, data: Buffer): void {
    this.#configurations.push({ index, configuration: readConfiguration(`log entry ${index}`, data) });
  }

  /** Removes the entries up to `base` and those above `last`. */
  keep(base: Index, last: Index): void {
    const dropped = Math.max(0, base + 1 - this.#first);
    this.#bytes.keep(dropped, last + 1 - this.#first);
    this.#first += dropped;
    this.#terms.truncateFrom(last + 1);
    // If no entries are left, forget the terms too, since later entries may have any term.
    if (this.#bytes.length === 0) this.#terms = new TermRuns([]);
    else this.#terms.compactTo(base);
    const kept = this.#configurations.filter(({ index }) => index > base && index <= last);
    this.#configurations.splice(0, Infinity, ...kept);
  }

  /**
   * @param base the position before the first entry
   * @throws StorageError `damaged`
   */
  recovered({ index, term }: Position): Pick<RecoveredLog, 'configurations' | 'bytes' | 'termRuns'> {
    const { runs } = this.#terms;
    const [first] = runs;
    if (first !== undefined && first.term < term)
      throw damaged(`log entry ${index + 1}`, `its term ${first.term} is below ${term}`);
    return {
      configurations: this.#configurations,
      bytes: this.#bytes.sum() + this.#bytes.length * ENTRY_OVERHEAD_BYTES,
      termRuns: runs,
    };
  }

  /**
   * The index from which the newest entries fit into `bytesMax`, as `entryBytes` counts. If not
   * even the last entry fits, this is the index after it.
   */
  tailFrom(bytesMax: number): Index {
    let from = this.#bytes.length;
    for (let left = bytesMax; from > 0; from -= 1) {
      left -= this.#bytes.at(from - 1) + ENTRY_OVERHEAD_BYTES;
      if (left < 0) break;
    }
    return this.#first + from;
  }
}

/**
 * The sizes of many entries, four bytes each, outside V8's heap: an array of numbers takes twice as
 * much of the heap, and ends the process at a few hundred million.
 */
export class Sizes {
  #values = new Uint32Array(1024);
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** 0 beyond the end. */
  at(position: number): number {
    return position < this.#length ? (this.#values[position] ?? 0) : 0;
  }

  sum(): number {
    return this.#values.subarray(0, this.#length).reduce((sum, bytes) => sum + bytes, 0);
  }

  push(bytes: number): void {
    if (this.#length === this.#values.length) {
      const values = new Uint32Array(2 * this.#length);
      values.set(this.#values);
      this.#values = values;
    }
    this.#values[this.#length] = bytes;
    this.#length += 1;
  }

  /** Keeps only the values from position `from` up to, but not including, `to`. */
  keep(from: number, to: number): void {
    if (from > 0) this.#values.copyWithin(0, from, this.#length);
    this.#length = Math.max(0, Math.min(to, this.#length) - from);
  }
}
