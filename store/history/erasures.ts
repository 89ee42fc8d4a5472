/** Hides the versions of keys that `kv history --erase` has erased. */

import { keyOfRow } from '../../state-machine/kv/key-order.js';
import { decodeErasure, erasureRows, type Erasure } from '../../state-machine/kv/layout/erasure-rows.js';
import type { Origin } from '../../state-machine/kv/layout/kept-rows.js';
import { decodeHeader, identifyRecord } from '../../state-machine/kv/layout/records.js';
import type { Row } from '../../state-machine/kv/rows.js';
import type { Index } from '../../raft/entry.js';
import { ErasedError } from '../queries.js';
import type { StateReads } from '../reads/state-reads.js';

export class Erasures {
  /** The newest erasure of each key. */
  readonly #byKey = new Map<string, Erasure>();

  /**
   * Reads the erasures that can hide a value of the revision `from` or later. Call this before
   * reading the versions, since an erasure is pruned together with the versions that it hides.
   */
  static async read(state: StateReads, from: Index): Promise<Erasures> {
    const erasures = new Erasures();
    for (const [, record] of (await state.unmetered.all(erasureRows(from - 1))).toReversed()) {
      const erasure = decodeErasure(record);
      erasures.#byKey.set(erasure.key, erasure);
    }
    return erasures;
  }

  /** Who has erased the value of this record; undefined if it isn't erased. */
  find(key: string, record: Buffer | undefined): Origin | undefined {
    const erasure = this.#byKey.get(key);
    if (erasure === undefined || record === undefined || record.length === 0) return undefined;
    const { etcdRevision, changeIndex } = identifyRecord(record);
    const order = etcdRevision - erasure.etcdRevision || changeIndex - erasure.changeIndex;
    return order < 0 ? erasure.origin : undefined;
  }

  /** @throws ErasedError if one of the records of these key rows is erased */
  check(rows: readonly (readonly [Row, Buffer | undefined])[]): void {
    if (this.#byKey.size === 0) return;
    for (const [row, record] of rows)
      if (record !== undefined && this.find(keyOfRow(row), record) !== undefined)
        throw new ErasedError(keyOfRow(row), decodeHeader(record).revision);
  }
}
