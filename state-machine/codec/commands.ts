/**
 * The binary encoding of commands, used in the log, between nodes, and at replay.
 *
 * Layout: stamp (8, a float), format (1), op (1), [auth revision (8)], [author], [session (24) and
 * fingerprint (8)], then the body, as the command's row in `commands.ts` defines them. The leader
 * writes the stamp when it proposes the command. Several writes may share one log entry
 * (`batch.ts`).
 *
 * The format byte is the state format (`state-machine/kv/state-format.ts`) that introduced this
 * layout of the command, so that older releases refuse it. Its three highest bits say which of the
 * optional parts of the header are present.
 */

import { AUTHOR, type Author } from '../kv/layout/kept-rows.js';
import { CommandFormatError, Cursor, asBuffer } from '../kv/codec/cursor.js';
import { INTEGER, struct } from '../kv/codec/fields.js';
import { writeBytes } from '../kv/codec/writer.js';
import { SESSION } from '../kv/commands/bodies.js';
import { FIRST_FORMAT } from '../kv/state-format.js';
import { hasHeaderSession, type Command, type HeaderSession, type LoggedCommand } from '../command.js';
import { COMMANDS, definitionOf, chooseLayout } from '../commands.js';
import { FIRST_LAYOUTS } from '../first-layouts.js';

/** The size of the stamp, which precedes the format byte. */
export const STAMP_BYTES = 8;
/** Stamp, format and op. */
export const HEADER_BYTES = STAMP_BYTES + 2;

/** The `op` byte of a batch, which is of format 1. */
export const BATCH_OP = 11;

/** In the format byte. */
const FLAG_AUTH_REVISION = 0x80;
const FLAG_AUTHOR = 0x40;
const FLAG_HEADER_SESSION = 0x20;
const FORMAT_BITS = 0x1f;

const HEADER_SESSION = struct<HeaderSession>({ session: SESSION, fingerprint: INTEGER });

const OPS_BY_CODE = new Map((Object.keys(COMMANDS) as Command['op'][]).map((op) => [COMMANDS[op].code, op]));

/** Whether an encoded command names its author. */
export function hasAuthor(command: Uint8Array): boolean {
  return ((command[STAMP_BYTES] ?? 0) & FLAG_AUTHOR) !== 0;
}

/** The oldest state format whose releases can read a header with this format byte. */
export function formatOfHeader(formatByte: number): number {
  const formatIf = (flag: number, format: number): number => ((formatByte & flag) === 0 ? 0 : format);
  return Math.max(
    formatByte & FORMAT_BITS,
    formatIf(FLAG_AUTH_REVISION, FIRST_FORMAT.authRevision),
    formatIf(FLAG_AUTHOR, FIRST_FORMAT.keptChanges),
    formatIf(FLAG_HEADER_SESSION, FIRST_FORMAT.headerSession),
  );
}

/** The body of a transaction has room for a session too, which must stay empty. */
function withoutHeaderSession({ session, fingerprint, ...body }: Command & HeaderSession): Command {
  return body;
}

/** For `authRevision` and `author`, see `Logged`. The state must support them. */
export function encodeCommand(command: Command, authRevision?: number, author?: Author): Buffer {
  const { code } = definitionOf(command);
  const header = hasHeaderSession(command) ? command : undefined;
  const body = header === undefined ? command : withoutHeaderSession(header);
  const { feature, codec } = chooseLayout(body);
  const format =
    FIRST_FORMAT[feature] |
    (author === undefined ? 0 : FLAG_AUTHOR) |
    (header === undefined ? 0 : FLAG_HEADER_SESSION);
  return writeBytes((out) => {
    out.buffer.writeDoubleBE(0, out.reserve(STAMP_BYTES));
    out.uint8(authRevision === undefined ? format : format | FLAG_AUTH_REVISION);
    out.uint8(code);
    if (authRevision !== undefined) INTEGER.write(authRevision, out);
    if (author !== undefined) AUTHOR.write(author, out);
    if (header !== undefined) HEADER_SESSION.write(header, out);
    codec.write(body, out);
  });
}

/** Allocates a command of `size` bytes, and writes its header. */
export function allocateCommand(size: number, op: number): Buffer {
  const out = Buffer.allocUnsafe(size);
  out.writeDoubleBE(0, 0);
  out[STAMP_BYTES] = FIRST_FORMAT.base;
  out[STAMP_BYTES + 1] = op;
  return out;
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
export function decodeCommand(bytes: Uint8Array): LoggedCommand {
  return decodeWith(bytes, readCommand);
}

/** Validates the stamp, then calls `decode` for the rest. Throws `CommandFormatError`. */
export function decodeWith<T>(bytes: Uint8Array, decode: (cursor: Cursor) => T): T {
  const input = asBuffer(bytes);
  try {
    const stamp = input.readDoubleBE(0);
    if (!Number.isFinite(stamp) || stamp < 0) throw new CommandFormatError(`invalid log time ${stamp}`);
    return decode(new Cursor(input, STAMP_BYTES));
  } catch (error) {
    if (error instanceof CommandFormatError) throw error;
    throw new CommandFormatError(`a command ends after ${input.length} bytes`);
  }
}

/**
 * Reads a command without its stamp, up to the end of the input. Strict, since states would diverge
 * if one release ignored bytes that another one applies.
 */
export function readCommand(cursor: Cursor): LoggedCommand {
  const formatByte = cursor.uint8();
  const code = cursor.uint8();
  const format = formatByte & FORMAT_BITS;
  const name = OPS_BY_CODE.get(code);
  const layout =
    name && (FIRST_FORMAT[COMMANDS[name].feature] === format ? COMMANDS[name] : FIRST_LAYOUTS[name]);
  if (name === undefined || layout === undefined || FIRST_FORMAT[layout.feature] !== format)
    throw new CommandFormatError(`unknown command ${code} of format ${formatByte}`);
  const authRevision = (formatByte & FLAG_AUTH_REVISION) === 0 ? undefined : cursor.integer();
  const author = (formatByte & FLAG_AUTHOR) === 0 ? undefined : AUTHOR.read(cursor);
  const header = (formatByte & FLAG_HEADER_SESSION) === 0 ? undefined : HEADER_SESSION.read(cursor);
  const command: { op?: string; authRevision?: number; author?: Author } = layout.codec.read(cursor);
  cursor.end(`a ${name} command`);
  command.op = name;
  if (authRevision !== undefined) command.authRevision = authRevision;
  if (author !== undefined) command.author = author;
  if (header !== undefined) {
    if ('session' in command) throw new CommandFormatError(`a ${name} command has two sessions`);
    Object.assign(command, header);
  }
  return command as LoggedCommand;
}
