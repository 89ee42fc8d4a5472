/**
 * Estimates the keys and bytes that a command adds and frees, so that the leader can check limits
 * before proposing it. The plan assumes the worst case for every key that the leader hasn't read.
 */

import { countBelow, type KeyRange } from '../key-order.js';
import { decodeHeader, inlineValue } from '../layout/records.js';
import type { Row } from '../rows.js';
import { keyOrderOf } from '../state-format.js';
import type { DeleteOp, GetOp, SetOp } from './operation.js';

/** An operation, as limits and quotas see it. */
export type PlannedOp = (GetOp | SetOp | DeleteOp) & {
  /** The operation may be skipped even if its branch runs. */
  readonly isOptional?: boolean;
  /** The state machine skips the write if a quota is full, so the leader needn't refuse it. */
  readonly ifRoom?: boolean;
  /** What the state machine stores besides the value. */
  readonly extraBytes?: number;
};

interface ReadKeys {
  /** Undefined for a missing key. */
  readonly records: ReadonlyMap<string, Buffer | undefined>;
  readonly format: number;
  /** The approximate revision that the command will get. */
  readonly revision: number;
}

/** The keys that the leader has read, without those that earlier operations may change. */
export class KnownKeys {
  readonly #read: ReadKeys;
  readonly #parent: KnownKeys | undefined;
  readonly #forgotten = new Set<string>();
  /** The sorted rows of the existing keys that `takeRange` hasn't returned yet. */
  #rows: Row[] | undefined;

  constructor(read: ReadKeys, parent?: KnownKeys) {
    this.#read = read;
    this.#parent = parent;
  }

  get revision(): number {
    return this.#read.revision;
  }

  get format(): number {
    return this.#read.format;
  }

  /** A copy that can forget keys without effect on this one. */
  fork(): KnownKeys {
    return new KnownKeys(this.#read, this);
  }

  has(key: string): boolean {
    return !this.#forgotten.has(key) && (this.#parent ?? this.#read.records).has(key);
  }

  /** Undefined if the key is missing or not known. A blob is returned as empty. */
  valueOf(key: string): Buffer | undefined {
    const record = this.has(key) ? this.#read.records.get(key) : undefined;
    return record && inlineValue(record);
  }

  /** The length of the value, also of a blob. Undefined if the key is missing or not known. */
  measureValue(key: string): number | undefined {
    const record = this.has(key) ? this.#read.records.get(key) : undefined;
    return record && decodeHeader(record).valueBytes;
  }

  /** The known keys in the range. Each key is returned only once, even if ranges overlap. */
  takeRange(range: KeyRange): string[] {
    const { records, format } = this.#read;
    const order = keyOrderOf(format);
    const { gte, lt } = order.rangeRows(range);
    this.#rows ??= [...records].flatMap(([key, record]) => (record ? order.keyRow(key) : [])).sort();
    const from = countBelow(this.#rows, gte);
    return this.#rows.splice(from, countBelow(this.#rows, lt) - from).map(order.keyOfRow);
  }

  /** Forgets the keys whose values these operations may change. */
  forget(ops: readonly PlannedOp[]): void {
    for (const op of ops) {
      const changes = op.op === 'delete' || (op.op === 'set' && op.value !== undefined && op.ifRoom !== true);
      if (changes && 'key' in op) this.#forgotten.add(op.key);
    }
  }
}
