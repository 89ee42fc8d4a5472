/**
 * The body of `set` and `delete` in `state-machine/first-layouts.ts`: flags (1), [ifRevision (8)],
 * [ttlMs (8)], [lease (8)], [session (24)], key, value (the rest; `set` only). It is written out
 * rather than composed of fields, since most commands are these two.
 */

import { FLAG_SESSION, SESSION } from './bodies.js';
import type { DeleteCommand, SetCommand, Write } from './command.js';
import type { Cursor } from '../codec/cursor.js';
import { INT64, KEY, type Field } from '../codec/fields.js';
import type { Writer } from '../codec/writer.js';

const FLAG_IF_REVISION = 1;
const FLAG_IF_ABSENT = 2;
const FLAG_TTL = 8;
const FLAG_IF_EXISTS = 16;
/** Since state format 2. */
const FLAG_LEASE = 32;
/** Since state format 6. */
const FLAG_KEEP_TTL = 64;

export const SET_BODY: Field<Omit<SetCommand, 'op'>> = {
  write(write, out) {
    encodeWrite(write, out);
    out.push(write.value);
  },
  read: (cursor) => decodeWrite(cursor, true) as SetCommand,
};

export const DELETE_BODY: Field<Omit<DeleteCommand, 'op'>> = {
  write: ({ key, ifRevision, ifExists, session }, out) =>
    encodeWrite({ key, ifRevision, ifExists, session }, out),
  read: (cursor) => decodeWrite(cursor, false),
};

function encodeWrite(write: WriteHead, out: Writer): void {
  const { ttlMs, lease, ifAbsent, key, session, ifRevision, ifExists, keepTtl } = write;
  const flags =
    (ifRevision === undefined ? 0 : FLAG_IF_REVISION) |
    (ifAbsent === true ? FLAG_IF_ABSENT : 0) |
    (ifExists === true ? FLAG_IF_EXISTS : 0) |
    (session === undefined ? 0 : FLAG_SESSION) |
    (ttlMs === undefined ? 0 : FLAG_TTL) |
    (lease === undefined ? 0 : FLAG_LEASE) |
    (keepTtl === true ? FLAG_KEEP_TTL : 0);
  out.uint8(flags);
  for (const number of [ifRevision, ttlMs, lease]) if (number !== undefined) INT64.write(number, out);
  if (session !== undefined) SESSION.write(session, out);
  KEY.write(key, out);
}

function decodeWrite(cursor: Cursor, isSet: boolean): Write {
  const flags = cursor.flags(
    FLAG_IF_REVISION |
      FLAG_IF_EXISTS |
      FLAG_SESSION |
      (isSet ? FLAG_IF_ABSENT | FLAG_TTL | FLAG_LEASE | FLAG_KEEP_TTL : 0),
  );
  const options: { -readonly [Name in keyof WriteOptions]: WriteOptions[Name] } = {};
  if ((flags & FLAG_IF_REVISION) !== 0) options.ifRevision = cursor.integer();
  if ((flags & FLAG_IF_EXISTS) !== 0) options.ifExists = true;
  if ((flags & FLAG_IF_ABSENT) !== 0) options.ifAbsent = true;
  if ((flags & FLAG_KEEP_TTL) !== 0) options.keepTtl = true;
  if ((flags & FLAG_TTL) !== 0) options.ttlMs = cursor.ttlMs();
  if ((flags & FLAG_LEASE) !== 0) options.lease = cursor.leaseId();
  if ((flags & FLAG_SESSION) !== 0) options.session = SESSION.read(cursor);
  const key = cursor.key();
  if (isSet) return { op: 'set', key, value: cursor.bytes(cursor.remaining), ...options };
  return { op: 'delete', key, ...options };
}

type WriteOptions = Omit<SetCommand, 'op' | 'key' | 'value'>;
type WriteHead = { readonly [Name in keyof WriteOptions]?: WriteOptions[Name] | undefined } & Pick<
  Write,
  'key'
>;
