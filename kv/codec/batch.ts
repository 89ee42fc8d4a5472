/**
 * Several writes as one entry of the log: what waits for the disk together is one record, one
 * message and one revision. Header, as every command's, then the writes: length (4), and the write
 * without its stamp. A key comes once, so that every write of it has a revision of its own.
 */

import type { Command, Write } from '../command.js';
import {
  HEADER_BYTES,
  BATCH_OP,
  STAMP_BYTES,
  decodeCommand,
  decodeWrite,
  decoded,
  header,
  isWriteOp,
} from './commands.js';
import { CommandFormatError, Cursor } from './cursor.js';

const LENGTH_BYTES = 4;

/** Bytes that an encoded write takes in a shared entry. */
export function bytesInBatch(write: Uint8Array): number {
  return LENGTH_BYTES + write.length - STAMP_BYTES;
}

/**
 * Of what `encodeCommand` made of at least two writes with different keys. The stamp is not written
 * yet.
 */
export function encodeBatch(writes: readonly Uint8Array[]): Buffer {
  const bytes = writes.reduce((sum, write) => sum + bytesInBatch(write), HEADER_BYTES);
  const out = header(bytes, BATCH_OP);
  let at = HEADER_BYTES;
  for (const write of writes) {
    at = out.writeUInt32BE(write.length - STAMP_BYTES, at);
    out.set(write.subarray(STAMP_BYTES), at);
    at += write.length - STAMP_BYTES;
  }
  return out;
}

/**
 * The commands of an entry, in order. Throws `CommandFormatError`. Values share memory with
 * `bytes`.
 */
export function commandsOf(bytes: Uint8Array): readonly Command[] {
  return bytes[STAMP_BYTES + 1] === BATCH_OP ? decoded(bytes, decodeBatch) : [decodeCommand(bytes)];
}

function decodeBatch(input: Buffer): readonly Write[] {
  const writes: Write[] = [];
  const keys = new Set<string>();
  const cursor = new Cursor(input, HEADER_BYTES);
  const format = input[STAMP_BYTES];
  while (cursor.left > 0) {
    const bytes = cursor.uint32();
    const end = cursor.at + bytes;
    if (bytes > cursor.left) throw new CommandFormatError('a shared entry ends within a write');
    if (cursor.uint8() !== format)
      throw new CommandFormatError('a write of a shared entry has another format');
    const op = cursor.uint8();
    if (!isWriteOp(op))
      throw new CommandFormatError('what is no write of a key shares its entry with no other');
    const write = decodeWrite(cursor, op, end);
    if (cursor.at !== end) throw new CommandFormatError('a write of a shared entry goes on behind its end');
    if (keys.has(write.key)) throw new CommandFormatError('a key comes twice in a shared entry');
    keys.add(write.key);
    writes.push(write);
  }
  if (writes.length < 2) throw new CommandFormatError(`${writes.length} writes share an entry`);
  return writes;
}
