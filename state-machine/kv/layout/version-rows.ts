/**
 * The history by key (`docs/internals/state-machine.md`). The rows of a key sort from the newest to
 * the oldest, so that one seek finds the version of a given moment.
 *
 * - `p` + key + etcd revision of the write + change index: a version, which is a replaced record
 * - `d` + key + etcd revision of a deletion: an empty mark, by which a listing finds deleted keys
 */

import {
  INTEGER_BYTES,
  integerFromLatin1,
  integerToLatin1,
  readInteger,
  writeInteger,
} from '../codec/integers.js';
import { KEY_ROWS, rowsUnder, type Row, type RowBounds } from '../rows.js';
import type { RecordId } from './records.js';

const VERSION_PREFIX = 'p';
const DELETION_PREFIX = 'd';
export const VERSION_ROWS: RowBounds = rowsUnder(VERSION_PREFIX);
export const DELETION_ROWS: RowBounds = rowsUnder(DELETION_PREFIX);

/** Terminates the key in a row. It sorts before any escaped byte, so `a` sorts before `ab`. */
const KEY_END = '\0\0';
const ESCAPED_ZERO = '\0\x01';

/** The stored code of a kind is its position here. */
export const CHANGE_KINDS = ['put', 'delete', 'expired'] as const;

/** The record follows the etcd revision (8) and the kind (1) of the change that ended it. */
const RECORD_AT = INTEGER_BYTES + 1;

/** A change of a key, as recorded in the history. */
export interface KeyChange {
  readonly kind: 'put' | 'delete' | 'expired';
  readonly key: string;
  /** Only for a `put`. */
  readonly value?: Uint8Array;
  /** Only for a `put`: the new record of the key. */
  readonly record?: Buffer;
  /**
   * The previous record of the key, after `keep-previous`. Empty if the key did not exist; absent
   * if it is unknown.
   */
  readonly previous?: Buffer | undefined;
  /** The position of its command in the entry, from 0. */
  readonly commandIndex?: number;
}

export interface Version {
  readonly record: Buffer;
  /** The etcd revision of the change that replaced or deleted the record. */
  readonly endedAt: number;
  readonly endedBy: KeyChange['kind'];
}

function escapeKey(keyRow: Row): string {
  const key = keyRow.slice(1);
  return key.includes('\0') ? key.replaceAll('\0', ESCAPED_ZERO) : key;
}

function descending(etcdRevision: number): string {
  return integerToLatin1(Number.MAX_SAFE_INTEGER - etcdRevision);
}

export function versionRow(keyRow: Row, { etcdRevision, changeIndex }: Omit<RecordId, 'valueBytes'>): Row {
  const inverse = 0xffff - changeIndex;
  return versionsFrom(keyRow, etcdRevision) + String.fromCharCode(inverse >>> 8, inverse & 0xff);
}

/** The first row of the key's versions that were written at or before this revision. */
export function versionsFrom(keyRow: Row, etcdRevision: number): Row {
  return VERSION_PREFIX + escapeKey(keyRow) + KEY_END + descending(etcdRevision);
}

export function versionRowsOf(keyRow: Row): RowBounds {
  return rowsUnder(VERSION_PREFIX + escapeKey(keyRow) + KEY_END);
}

export function encodeVersion(record: Buffer, endedAt: number, endedBy: Version['endedBy']): Buffer {
  const out = Buffer.allocUnsafe(RECORD_AT + record.length);
  out[writeInteger(out, endedAt, 0)] = CHANGE_KINDS.indexOf(endedBy);
  out.set(record, RECORD_AT);
  return out;
}

/** The record shares memory with `stored`. */
export function decodeVersion(stored: Buffer): Version {
  const endedBy = decodeKind(stored.readUInt8(INTEGER_BYTES));
  return { record: stored.subarray(RECORD_AT), endedAt: readInteger(stored, 0), endedBy };
}

export function decodeKind(code: number): KeyChange['kind'] {
  const kind = CHANGE_KINDS[code];
  if (kind === undefined) throw new Error('unknown kind of change in the history');
  return kind;
}

export function deletionRow(keyRow: Row, etcdRevision: number): Row {
  return DELETION_PREFIX + escapeKey(keyRow) + KEY_END + descending(etcdRevision);
}

/** The deletion marks of the keys whose rows are within these bounds. */
export function deletionRowsIn({ gte, lt }: RowBounds): RowBounds {
  return {
    gte: DELETION_PREFIX + escapeKey(gte),
    lt: lt < KEY_ROWS.lt ? DELETION_PREFIX + escapeKey(lt) : DELETION_ROWS.lt,
  };
}

export function decodeDeletionRow(row: Row): { readonly keyRow: Row; readonly etcdRevision: number } {
  const revisionAt = row.length - INTEGER_BYTES;
  const key = row.slice(1, revisionAt - KEY_END.length).replaceAll(ESCAPED_ZERO, '\0');
  const etcdRevision = Number.MAX_SAFE_INTEGER - integerFromLatin1(row, revisionAt);
  return { keyRow: KEY_ROWS.gte + key, etcdRevision };
}
