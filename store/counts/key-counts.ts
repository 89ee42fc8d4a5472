/**
 * A node's key counts by range, called stretches (`state-machine/kv/layout/stretches.ts`). They are
 * always exact: the applier adds each batch's changes, and writes the changed stretches in the same
 * batch. Only splitting and joining happen in the background (`balancer.ts`). A state without
 * stretch rows starts with a single stretch, based on its total counters.
 */

import { decodeStretches, encodeUsage, stretchRow } from '../../state-machine/kv/layout/stretch-rows.js';
import {
  addUsage,
  countEndedBy,
  findStretch,
  sumUsage,
  type Stretch,
  type Usage,
  type UsageChange,
} from '../../state-machine/kv/layout/stretches.js';
import type { KeyOrder } from '../../state-machine/kv/key-order.js';
import { KEY_ROWS, type Row } from '../../state-machine/kv/rows.js';
import { STATE_FORMAT, keyOrderOf, supports } from '../../state-machine/kv/state-format.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { Index } from '../../raft/entry.js';

/** A batch's writes, to which the rows of changed stretches are added. */
interface BatchRows {
  readonly puts: [row: Row, value: Buffer, isNew: boolean][];
  readonly deletes: Row[];
}

export class KeyCounts {
  #stretches: Stretch[] = [{ ...KEY_ROWS, keys: 0, bytes: 0 }];
  #format = STATE_FORMAT;
  #revision: Index = 0;
  /** Whether the store has all changes that the stretches have. */
  #isSettled = true;
  /** Callbacks of `whenSettled`. Their number is bounded by the requests in progress. */
  #waiting: { readonly revision: Index; readonly read: () => void }[] = [];
  /** The starts of the stretches that have changed, or are gone, since the last batch. */
  readonly #unwritten = new Set<Row>();
  /** The stretches whose size the balancer has yet to check. It removes those that are fine. */
  readonly unchecked = new Set<Stretch>();
  /** Gets the changes of each batch. */
  onBatch: ((revision: Index, changes: readonly UsageChange[]) => void) | undefined;

  /** The stretches change with every batch; see `whenSettled`. */
  get stretches(): readonly Stretch[] {
    return this.#stretches;
  }

  /** The last entry whose changes the stretches have. */
  get revision(): Index {
    return this.#revision;
  }

  get order(): KeyOrder {
    return keyOrderOf(this.#format);
  }

  /** Starts from the table of stretches, unless it disagrees with the state's `total`. */
  load(rows: readonly StateRow[], total: Usage, format: number, revision: Index): void {
    this.#replaceAll(decodeStretches(rows));
    this.#format = format;
    this.#revision = revision;
    this.#isSettled = false;
    this.#unwritten.clear();
    const { keys, bytes } = sumUsage(this.#stretches);
    if (this.#stretches[0]?.gte !== KEY_ROWS.gte || keys !== total.keys || bytes !== total.bytes)
      this.#reset(total);
  }

  /** Adds the changes of a batch that is about to be written, and puts their rows into it. */
  addBatch(changes: readonly UsageChange[], format: number, revision: Index, rows: BatchRows): void {
    this.#revision = revision;
    this.#isSettled = false;
    if (format !== this.#format) this.#upgrade(format);
    for (const change of changes) this.#add(change);
    this.onBatch?.(revision, changes);
    if (this.#unwritten.size === 0) return;
    for (const gte of this.#unwritten) {
      const stretch = this.#stretches.length > 1 ? findStretch(this.#stretches, gte) : undefined;
      if (stretch?.gte === gte) rows.puts.push([stretchRow(gte), encodeUsage(stretch), false]);
      else rows.deletes.push(stretchRow(gte));
    }
    this.#unwritten.clear();
  }

  /** To be called when readers see the whole entry of `revision`. */
  settle(): void {
    this.#isSettled = true;
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { revision, read } of waiting) this.whenSettled(revision, read);
  }

  /** Calls `read` once the stretches and the store are at the same entry, `revision` or later. */
  whenSettled(revision: Index, read: () => void): void {
    if (this.#isSettled && this.#revision >= revision) read();
    else this.#waiting.push({ revision, read });
  }

  /** Joins the stretches from index `first` to `last` into one. */
  join(first: number, last: number): void {
    const parts = this.#stretches.slice(first, last + 1);
    const [gte, lt] = [parts[0]?.gte, parts.at(-1)?.lt];
    if (gte === undefined || lt === undefined) return;
    this.#stretches.splice(first, parts.length, { gte, lt, ...sumUsage(parts) });
    for (const part of parts) {
      this.unchecked.delete(part);
      this.#markUnwritten(part);
    }
  }

  /**
   * Replaces a stretch by its parts, unless it no longer exists. The last part gets the unread
   * keys.
   */
  split(stretch: Stretch, parts: readonly Stretch[]): void {
    const at = countEndedBy(this.#stretches, stretch.gte);
    const last = parts.at(-1);
    if (this.#stretches[at] !== stretch || last === undefined) return;
    addUsage(last, sumUsage(parts), -1);
    addUsage(last, stretch);
    this.#stretches.splice(at, 1, ...parts);
    this.unchecked.delete(stretch);
    for (const part of parts) {
      this.unchecked.add(part);
      this.#markUnwritten(part);
    }
  }

  #add(change: UsageChange): void {
    const stretch = findStretch(this.#stretches, change.row);
    if (stretch === undefined) return;
    addUsage(stretch, change);
    if (change.keys !== 0) this.unchecked.add(stretch);
    // A single stretch needs no row.
    if (this.#stretches.length > 1) this.#markUnwritten(stretch);
  }

  #upgrade(format: number): void {
    if (keyOrderOf(format) !== this.order) this.#reset(sumUsage(this.#stretches));
    this.#format = format;
    if (this.#stretches.length > 1) for (const stretch of this.#stretches) this.#markUnwritten(stretch);
  }

  #reset({ keys, bytes }: Usage): void {
    for (const stretch of this.#stretches) this.#markUnwritten(stretch);
    this.#replaceAll([{ ...KEY_ROWS, keys, bytes }]);
  }

  #replaceAll(stretches: Stretch[]): void {
    this.#stretches = stretches;
    this.unchecked.clear();
    for (const stretch of stretches) this.unchecked.add(stretch);
  }

  #markUnwritten({ gte }: Stretch): void {
    if (supports(this.#format, 'stretchRows')) this.#unwritten.add(gte);
  }
}
