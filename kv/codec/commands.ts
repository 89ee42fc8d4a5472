/**
 * The binary encoding of commands, used in the log, between nodes, and at replay.
 *
 * Layout: stamp (8, a float), format (1), op (1), then the body as defined in `BODIES`. The body of
 * `set` and `delete` is: flags (1), [ifRevision (8)], [ttlMs (8)], [lease (8)], [session (24)],
 * key, value (the rest; `set` only). The leader writes the stamp when it proposes the command.
 * Several writes may share one log entry (`batch.ts`).
 *
 * The format byte is the state format (`state-format.ts`) that introduced the command, so that
 * older releases refuse it.
 */

import { AUTH, AUTH_OP } from '../auth.js';
import type { Check, Command, SessionTag, SetCommand, TxnOp, Write } from '../command.js';
import { EXPIRE_KEYS_MAX, TRIM_REVISIONS_MAX, TXN_CHECKS_MAX, TXN_OPS_MAX } from '../command.js';
import { COMPARE_TXN } from '../compare-txn/codec.js';
import { CommandFormatError, Cursor, asBuffer } from './cursor.js';
import {
  BOOLEAN,
  INTEGER,
  KEY,
  LEASE_ID,
  LENGTH_BYTES,
  TTL_MS,
  UINT32,
  VALUE,
  concat,
  keyBytesOf,
  list,
  rest,
  struct,
  variants,
  type Field,
  type VariantOf,
} from './fields.js';
import { INTEGER_BYTES, writeInteger } from './integers.js';
import { STATE_FORMAT } from '../state-format.js';

const OPS = {
  set: 1,
  delete: 2,
  register: 3,
  'expire-sessions': 4,
  'expire-keys': 5,
  txn: 6,
  'delete-prefix': 7,
  mark: 9,
  attest: 10,
  batch: 11,
  // 8 and 12 are reserved: earlier forms of this command, without the size and without the blobs.
  'trim-history': 13,
  upgrade: 14,
  auth: AUTH_OP,
  quota: 21,
  'grant-lease': 15,
  'keep-alive': 16,
  'end-lease': 17,
  'compare-txn': 22,
  'keep-previous': 23,
} as const;
/** The last op of each state format, except the newest. */
const LAST_OPS = [OPS['trim-history'], OPS.quota, OPS['compare-txn']] as const;
const FLAG_IF_REVISION = 1;
const FLAG_IF_ABSENT = 2;
const FLAG_SESSION = 4;
const FLAG_TTL = 8;
const FLAG_IF_PRESENT = 16;
/** Since state format 2. */
const FLAG_LEASE = 32;
/** The size of the stamp, which precedes the format byte. */
export const STAMP_BYTES = 8;
/** Stamp, format and op. */
export const HEADER_BYTES = STAMP_BYTES + 2;
const EMPTY = Buffer.alloc(0);

/** The `op` byte of a batch. */
export const BATCH_OP = OPS.batch;

const SESSION: Field<SessionTag> = struct({ clientId: INTEGER, seq: INTEGER, lowestPending: INTEGER });
const CHECK: Field<Check> = struct({ revision: INTEGER, key: KEY });

const TXN_OP: Field<TxnOp> = variants(
  'op',
  {
    set: struct({ ttlMs: [FLAG_TTL, TTL_MS], lease: [FLAG_LEASE, LEASE_ID], key: KEY, value: VALUE }),
    delete: struct({ key: KEY }),
    get: struct({ key: KEY }),
  },
  1,
);

const CHAIN: Field<string> = {
  write: (chain, out) => void out.push(Buffer.from(chain, 'hex')),
  read: (cursor) => cursor.bytes(8).toString('hex'),
};

const FORMAT: Field<number> = {
  ...INTEGER,
  read(cursor) {
    const format = cursor.integer();
    if (format >= 2 && format <= STATE_FORMAT) return format;
    throw new CommandFormatError(`unknown state format ${format}`);
  },
};

type Op = Exclude<Command, Write>['op'];

const BODIES: { readonly [Name in Op]: Field<VariantOf<Command, 'op', Name>> } = {
  txn: struct({
    session: [FLAG_SESSION, SESSION],
    checks: list(CHECK, TXN_CHECKS_MAX),
    ops: rest(TXN_OP, TXN_OPS_MAX),
  }),
  'compare-txn': concat(
    struct<{ readonly session?: SessionTag }>({ session: [FLAG_SESSION, SESSION] }),
    COMPARE_TXN,
  ),
  'delete-prefix': struct({ session: [FLAG_SESSION, SESSION], prefix: KEY }),
  register: struct({ ttlMs: INTEGER, sessionsMax: INTEGER }),
  'expire-sessions': struct({ clientIds: rest(INTEGER) }),
  'expire-keys': struct({ keys: rest(CHECK, EXPIRE_KEYS_MAX) }),
  'trim-history': struct({
    bytes: INTEGER,
    revisions: list(INTEGER, TRIM_REVISIONS_MAX),
    values: rest(struct({ changeIndex: UINT32, revision: INTEGER, key: KEY })),
  }),
  mark: struct({}),
  attest: struct({ index: INTEGER, chain: CHAIN, node: KEY }),
  upgrade: struct({ format: FORMAT }),
  'keep-previous': struct({}),
  auth: AUTH,
  quota: struct({ keysMax: INTEGER, bytesMax: INTEGER, prefix: KEY }),
  'grant-lease': struct({ id: LEASE_ID, ttlMs: TTL_MS }),
  'keep-alive': struct({ id: LEASE_ID }),
  'end-lease': struct({ id: LEASE_ID, isExpired: BOOLEAN }),
};

export function encodeCommand(command: Command): Buffer {
  if (command.op === 'set' || command.op === 'delete') return encodeWrite(command);
  const out: Uint8Array[] = [allocateCommand(HEADER_BYTES, OPS[command.op])];
  (BODIES[command.op] as Field<Command>).write(command, out);
  return Buffer.concat(out);
}

function encodeWrite(write: Write): Buffer {
  const { op, key, session, ifRevision, ifPresent } = write;
  const { ttlMs, lease, ifAbsent, value = EMPTY }: Partial<SetCommand> = write.op === 'set' ? write : {};
  const flags =
    (ifRevision === undefined ? 0 : FLAG_IF_REVISION) |
    (ifAbsent === true ? FLAG_IF_ABSENT : 0) |
    (ifPresent === true ? FLAG_IF_PRESENT : 0) |
    (session === undefined ? 0 : FLAG_SESSION) |
    (ttlMs === undefined ? 0 : FLAG_TTL) |
    (lease === undefined ? 0 : FLAG_LEASE);
  const keyBytes = keyBytesOf(key);
  const keyAt = keyOffset(flags);
  const out = allocateCommand(keyAt + LENGTH_BYTES + keyBytes + value.length, OPS[op]);
  let at = out.writeUInt8(flags, HEADER_BYTES);
  for (const number of [ifRevision, ttlMs, lease, ...numbersOf(session)])
    if (number !== undefined) at = writeInteger(out, number, at);
  out.write(key, out.writeUInt16BE(keyBytes, at), 'utf8');
  out.set(value, keyAt + LENGTH_BYTES + keyBytes);
  return out;
}

function numbersOf(session: SessionTag | undefined): readonly number[] {
  return session === undefined ? [] : [session.clientId, session.seq, session.lowestPending];
}

/** The offset of a write's key, with its length; it follows the optional integers. */
function keyOffset(flags: number): number {
  const integers =
    ((flags & FLAG_IF_REVISION) === 0 ? 0 : 1) +
    ((flags & FLAG_TTL) === 0 ? 0 : 1) +
    ((flags & FLAG_LEASE) === 0 ? 0 : 1) +
    ((flags & FLAG_SESSION) === 0 ? 0 : 3);
  return HEADER_BYTES + 1 + integers * INTEGER_BYTES;
}

/** Allocates a command of `size` bytes, and writes its header. */
export function allocateCommand(size: number, op: number): Buffer {
  const out = Buffer.allocUnsafe(size);
  out.writeDoubleBE(0, 0);
  out[STAMP_BYTES] = formatOf(op);
  out[STAMP_BYTES + 1] = op;
  return out;
}

function formatOf(op: number): number {
  let format = 1;
  for (const last of LAST_OPS) if (op > last) format += 1;
  return format;
}

/** Whether the `op` byte is that of a write of one key. */
export function isWriteOp(op: number | undefined): boolean {
  return op === OPS.set || op === OPS.delete;
}

/**
 * The key of an encoded write, as a latin1 string; undefined for other commands. The input is not
 * validated: it must come from `encodeCommand`.
 */
export function keyOfEncodedWrite(command: Uint8Array): string | undefined {
  if (!isWriteOp(command[STAMP_BYTES + 1])) return undefined;
  const bytes = asBuffer(command);
  const at = keyOffset(bytes.readUInt8(HEADER_BYTES));
  return bytes.toString('latin1', at + LENGTH_BYTES, at + LENGTH_BYTES + bytes.readUInt16BE(at));
}

/** Writes the leader's log time, in ms, into an encoded command. */
export function writeStamp(bytes: Uint8Array, logTimeMs: number): void {
  asBuffer(bytes).writeDoubleBE(logTimeMs, 0);
}

/** The log time, in ms, at which the command was proposed. */
export function readStamp(bytes: Uint8Array): number {
  return asBuffer(bytes).readDoubleBE(0);
}

/** Throws `CommandFormatError`. A value shares memory with `bytes`. */
export function decodeCommand(bytes: Uint8Array): Command {
  return decodeWith(bytes, decodeBody);
}

/** Validates the header, then calls `decode` for the body. Throws `CommandFormatError`. */
export function decodeWith<T>(bytes: Uint8Array, decode: (input: Buffer, op: number) => T): T {
  const input = asBuffer(bytes);
  try {
    const stamp = input.readDoubleBE(0);
    if (!Number.isFinite(stamp) || stamp < 0) throw new CommandFormatError(`invalid log time ${stamp}`);
    const format = input.readUInt8(STAMP_BYTES);
    const op = input.readUInt8(STAMP_BYTES + 1);
    if (format !== formatOf(op)) throw new CommandFormatError(`unknown command ${op} of format ${format}`);
    return decode(input, op);
  } catch (error) {
    if (error instanceof CommandFormatError) throw error;
    throw new CommandFormatError(`a command ends after ${input.length} bytes`);
  }
}

/** Strict, since states would diverge if one release ignored bytes that another one applies. */
function decodeBody(input: Buffer, op: number): Command {
  const cursor = new Cursor(input, HEADER_BYTES);
  if (isWriteOp(op)) return decodeWrite(cursor, op, input.length);
  const name = (Object.keys(BODIES) as Op[]).find((one) => OPS[one] === op);
  if (name === undefined) throw new CommandFormatError(`unknown command ${op}`);
  const command = { op: name, ...BODIES[name].read(cursor) } as Command;
  cursor.end(`a ${name} command`);
  return command;
}

/** Decodes the body of a write, which ends at offset `end`. */
export function decodeWrite(cursor: Cursor, op: number, end: number): Write {
  const isSet = op === OPS.set;
  const flags = cursor.flags(
    FLAG_IF_REVISION | FLAG_IF_PRESENT | FLAG_SESSION | (isSet ? FLAG_IF_ABSENT | FLAG_TTL | FLAG_LEASE : 0),
  );
  const options: { -readonly [Name in keyof WriteOptions]: WriteOptions[Name] } = {};
  if ((flags & FLAG_IF_REVISION) !== 0) options.ifRevision = cursor.integer();
  if ((flags & FLAG_IF_PRESENT) !== 0) options.ifPresent = true;
  if ((flags & FLAG_IF_ABSENT) !== 0) options.ifAbsent = true;
  if ((flags & FLAG_TTL) !== 0) options.ttlMs = cursor.ttlMs();
  if ((flags & FLAG_LEASE) !== 0) options.lease = cursor.leaseId();
  if ((flags & FLAG_SESSION) !== 0) options.session = SESSION.read(cursor);
  const key = cursor.key();
  if (isSet) return { op: 'set', key, value: cursor.bytes(end - cursor.at), ...options };
  if (cursor.at !== end) throw new CommandFormatError('a delete has trailing bytes');
  return { op: 'delete', key, ...options };
}

type WriteOptions = Omit<SetCommand, 'op' | 'key' | 'value'>;
