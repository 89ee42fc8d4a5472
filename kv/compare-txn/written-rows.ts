/** What the earlier operations of a transaction would write, before anything is changed. */

import { countBelow, type Row, type RowBounds } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

export class WrittenRows {
  readonly #set: WorkingSet;
  /** The length of each value; undefined for a deleted key. */
  readonly #lengths = new Map<Row, number | undefined>();
  /** The keys that exist only through these writes. Sorted, since later ranges search them. */
  readonly #added: Row[] = [];

  constructor(set: WorkingSet) {
    this.#set = set;
  }

  /** @param length of the value; undefined deletes the key */
  write(row: Row, length: number | undefined): void {
    if (this.#set.get(row) === undefined && this.exists(row) !== (length !== undefined)) {
      const at = countBelow(this.#added, row);
      if (length === undefined) this.#added.splice(at, 1);
      else this.#added.splice(at, 0, row);
    }
    this.#lengths.set(row, length);
  }

  has(row: Row): boolean {
    return this.#lengths.has(row);
  }

  lengthOf(row: Row): number | undefined {
    return this.#lengths.get(row);
  }

  exists(row: Row): boolean {
    return (this.#lengths.has(row) ? this.#lengths.get(row) : this.#set.get(row)) !== undefined;
  }

  /** The rows that exist in a range after the writes, in order; `rows` are those of the state. */
  rowsIn({ gte, lt, rows }: RowBounds & { readonly rows: readonly Row[] }): readonly Row[] {
    if (this.#lengths.size === 0) return rows;
    const added = this.#added.slice(countBelow(this.#added, gte), countBelow(this.#added, lt));
    const merged: Row[] = [];
    let from = 0;
    for (const row of rows.filter((one) => this.exists(one))) {
      const to = countBelow(added, row);
      merged.push(...added.slice(from, to), row);
      from = to;
    }
    return merged.concat(added.slice(from));
  }
}
