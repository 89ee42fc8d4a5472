/**
 * A batch: several writes in one log entry, so that writes that wait for the disk together take one
 * record, one message and one revision. Layout: the header of a command, then for each write its
 * length (4) and the write without its stamp. `batch-keys.ts` says which commands it may hold.
 */

import { CommandFormatError, Cursor } from '../kv/codec/cursor.js';
import { FIRST_FORMAT, STATE_FORMAT } from '../kv/state-format.js';
import type { LoggedCommand } from '../command.js';
import { BatchKeys, findFootprint } from './batch-keys.js';
import {
  HEADER_BYTES,
  BATCH_OP,
  STAMP_BYTES,
  decodeCommand,
  decodeWith,
  allocateCommand,
  readCommand,
} from './commands.js';

const LENGTH_BYTES = 4;

/** The size of an encoded write within a batch. */
export function bytesInBatch(write: Uint8Array): number {
  return LENGTH_BYTES + write.length - STAMP_BYTES;
}

/** Combines at least two encoded writes to different keys. The stamp is written later. */
export function encodeBatch(writes: readonly Uint8Array[]): Buffer {
  const bytes = writes.reduce((sum, write) => sum + bytesInBatch(write), HEADER_BYTES);
  const out = allocateCommand(bytes, BATCH_OP);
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
export function commandsOf(bytes: Uint8Array): readonly LoggedCommand[] {
  return bytes[STAMP_BYTES + 1] === BATCH_OP ? decodeWith(bytes, decodeBatch) : [decodeCommand(bytes)];
}

function decodeBatch(cursor: Cursor): readonly LoggedCommand[] {
  const [format, code] = [cursor.uint8(), cursor.uint8()];
  if (format !== FIRST_FORMAT.base)
    throw new CommandFormatError(`unknown command ${code} of format ${format}`);
  const writes: LoggedCommand[] = [];
  const keys = new BatchKeys();
  while (cursor.remaining > 0) {
    const bytes = cursor.uint32();
    if (bytes > cursor.remaining) throw new CommandFormatError('a batch ends in the middle of a write');
    const encoded = cursor.bytes(bytes);
    if (encoded[1] === BATCH_OP) throw new CommandFormatError('a batch may only contain writes, not a batch');
    const write = readCommand(new Cursor(encoded, 0));
    const footprint = findFootprint(write, STATE_FORMAT);
    if (footprint === undefined)
      throw new CommandFormatError('a batch may only contain writes, and may not contain a semaphore');
    if (!keys.add(footprint)) throw new CommandFormatError('a key occurs twice in a batch');
    writes.push(write);
  }
  if (writes.length < 2) throw new CommandFormatError(`a batch needs 2 writes, not ${writes.length}`);
  return writes;
}
