/**
 * The erasures in a node's history (`docs/internals/kept-changes.md`). Like the rest of the
 * history, they are outside the hash chain. Each is stored as a deletion mark of the empty key,
 * which has no versions.
 */

import { INTEGER, KEY, decode, encode, struct } from '../codec/fields.js';
import { KEY_ROWS, type Row, type RowBounds } from '../rows.js';
import { lastEtcdRevisionOf } from './etcd-revision.js';
import { ORIGIN, type Origin } from './kept-rows.js';
import { deletionRow } from './version-rows.js';

/** Hides the versions of a key that were written before this etcd revision and change index. */
export interface Erasure {
  readonly key: string;
  readonly etcdRevision: number;
  readonly changeIndex: number;
  readonly origin: Origin;
}

const ERASURE = struct<Erasure>({ key: KEY, etcdRevision: INTEGER, changeIndex: INTEGER, origin: ORIGIN });

/** @param etcdRevision that of the command that erases */
export function erasureRow(etcdRevision: number): Row {
  return deletionRow(KEY_ROWS.gte, etcdRevision);
}

/** The rows of the erasures after the revision `after`, up to `through`. The newest sorts first. */
export function erasureRows(after: number, through?: number): RowBounds {
  return {
    gte: erasureRow(through === undefined ? Number.MAX_SAFE_INTEGER : lastEtcdRevisionOf(through)),
    lt: erasureRow(after < 1 ? 0 : lastEtcdRevisionOf(after)),
  };
}

export function encodeErasure(erasure: Erasure): Buffer {
  return encode(ERASURE, erasure);
}

export function decodeErasure(record: Buffer): Erasure {
  return decode(ERASURE, record);
}
