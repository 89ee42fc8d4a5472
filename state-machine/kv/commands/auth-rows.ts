/**
 * Users, roles and auth settings. To the state machine they are named, opaque records, each
 * replaced as a whole if its revision matches. `server/access/` interprets them.
 *
 * The state machine therefore can't check rights itself. Instead, a client's command carries the
 * revision at which a node checked them, and is refused if rights have changed since.
 */

import { CommandFormatError } from '../codec/cursor.js';
import { INTEGER, KEY, concat, struct, type Field } from '../codec/fields.js';
import { INTEGER_BYTES, readInteger, writeInteger } from '../codec/integers.js';
import {
  AUTH_RECORD_BYTES_MAX,
  mayRevoke,
  type AuthCommand,
  type AuthKind,
  type AuthResult,
} from './auth.js';
import {
  decodeCount,
  encodeCount,
  fromLatin1,
  rowsUnder,
  toLatin1,
  type Row,
  type RowBounds,
} from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

/** The letters are part of the format. */
const KINDS = { user: 'u', role: 'r', setting: 's' } as const;
const AUTH_PREFIX = 'u';
export const AUTH_ROWS: RowBounds = rowsUnder(AUTH_PREFIX);

/** Holds the revision of the latest change that may have taken a right away. */
export const AUTH_REVISION_ROW: Row = 'mauth';

/** Whether rights that were checked at this revision may have been taken away since. */
export function haveRightsChanged(workingSet: WorkingSet, authRevision: number): boolean {
  return decodeCount(workingSet.get(AUTH_REVISION_ROW)) > authRevision;
}

export function authRow({ kind, name }: Pick<AuthCommand, 'kind' | 'name'>): Row {
  return AUTH_PREFIX + KINDS[kind] + toLatin1(name);
}

export function isAuthRow(row: Row): boolean {
  return row.startsWith(AUTH_PREFIX);
}

export function decodeAuthRow(row: Row): Pick<AuthCommand, 'kind' | 'name'> {
  return { kind: kindOf(row.charAt(1)), name: fromLatin1(row.slice(2)) };
}

/** Decodes a row of `AUTH_ROWS`: the revision, followed by the record. */
export function decodeAuthRecord(
  row: Row,
  stored: Buffer,
): Required<Pick<AuthCommand, 'kind' | 'name' | 'record'>> & { readonly revision: number } {
  return {
    ...decodeAuthRow(row),
    revision: readInteger(stored, 0),
    record: stored.subarray(INTEGER_BYTES),
  };
}

export function applyAuth(workingSet: WorkingSet, command: AuthCommand): AuthResult {
  const { record, ifRevision } = command;
  const { revision } = workingSet;
  const row = authRow(command);
  const before = workingSet.get(row);
  const currentRevision = before === undefined ? 0 : readInteger(before, 0);
  if (currentRevision !== ifRevision) return { status: 'revision-mismatch', currentRevision };
  if (mayRevoke(command) && supports(workingSet.format, 'authRevision'))
    workingSet.put(AUTH_REVISION_ROW, encodeCount(revision));
  if (record === undefined) {
    workingSet.delete(row);
    return { status: 'deleted', revision };
  }
  const stored = Buffer.allocUnsafe(INTEGER_BYTES + record.length);
  stored.set(record, writeInteger(stored, revision, 0));
  workingSet.put(row, stored);
  return { status: 'set', revision };
}

const KIND: Field<AuthKind> = {
  write: (kind, out) => out.push(Buffer.from(KINDS[kind])),
  read: (cursor) => kindOf(String.fromCharCode(cursor.uint8())),
};

const RECORD: Field<Uint8Array> = {
  write(record, out) {
    checkLength(record.length);
    out.push(record);
  },
  read(cursor) {
    checkLength(cursor.remaining);
    return cursor.bytes(cursor.remaining);
  },
};

export const AUTH: Field<Omit<AuthCommand, 'op'>> = concat(
  struct<Pick<AuthCommand, 'kind'>>({ kind: KIND }),
  struct<Omit<AuthCommand, 'op' | 'kind'>>({ ifRevision: INTEGER, name: KEY, record: [1, RECORD] }),
);

/** Also checked when encoding, since an entry that can't be applied would stop every node. */
function checkLength(recordBytes: number): void {
  if (recordBytes > AUTH_RECORD_BYTES_MAX)
    throw new CommandFormatError(`an auth record of ${recordBytes} bytes is too large`);
}

function kindOf(letter: string): AuthKind {
  const kinds = Object.keys(KINDS) as AuthKind[];
  const kind = kinds.find((one) => KINDS[one] === letter);
  if (kind === undefined) throw new CommandFormatError(`unknown kind of auth record: ${letter}`);
  return kind;
}
