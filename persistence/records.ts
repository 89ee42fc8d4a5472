/**
 * The format of records on disk. Each has its own checksum, because the engine's are not enough: an
 * iterator of RocksDB returns whatever it finds in a damaged block (`docs/internals/storage.md`). A
 * record is `[crc32: 4 bytes][body]`, the checksum computed over the key's length, the key and the
 * body. So a record that appears under another key than its own is detected as well. Numbers are
 * big-endian.
 */

import { crc32 } from 'node:zlib';
import { decodeConfiguration, type Configuration } from '../membership/configuration.js';
import { damaged } from './errors.js';
import type { Applied } from './state-store.js';

export const CRC_BYTES = 4;
const UINT64_BYTES = 8;
/** 64-bit numbers are written as two halves, because a bigint would allocate. */
const UINT32_VALUES = 2 ** 32;
/** Index, term, index of the configuration. */
const APPLIED_HEADER_BYTES = 3 * UINT64_BYTES;

/**
 * Extends a checksum. An empty array is skipped, because `crc32` returns 0 for an array without
 * backing memory.
 */
export function extendChecksum(checksum: number, bytes: Uint8Array): number {
  return bytes.length === 0 ? checksum : crc32(bytes, checksum);
}

/** Starts with the key's length, so that moving bytes between key and body changes the checksum. */
function keyChecksum(key: Uint8Array): number {
  return extendChecksum(key.length, key);
}

/** Returns a copy of the parts with their checksum in front. */
export function withChecksum(key: Uint8Array, ...parts: readonly Uint8Array[]): Buffer {
  let length = CRC_BYTES;
  for (const part of parts) length += part.length;
  const record = Buffer.allocUnsafe(length);
  let at = CRC_BYTES;
  let checksum = keyChecksum(key);
  for (const part of parts) {
    record.set(part, at);
    at += part.length;
    checksum = extendChecksum(checksum, part);
  }
  record.writeUInt32BE(checksum, 0);
  return record;
}

/** Computes just the prefix that `withChecksum` would add, for a body that is too large to copy. */
export function checksumOf(key: Uint8Array, body: Uint8Array): Buffer {
  const checksum = Buffer.allocUnsafe(CRC_BYTES);
  checksum.writeUInt32BE(extendChecksum(keyChecksum(key), body), 0);
  return checksum;
}

/**
 * Verifies a record and returns its body, a view into `record`.
 * @param what name of the record in error messages, or a function that returns it
 * @throws StorageError `damaged`
 */
export function verifyChecksum(what: string | (() => string), key: Uint8Array, record: Buffer): Buffer {
  const name = (): string => (typeof what === 'string' ? what : what());
  if (record.length < CRC_BYTES) throw damaged(name(), `only ${record.length} bytes of it remain`);
  const body = record.subarray(CRC_BYTES);
  if (record.readUInt32BE(0) !== extendChecksum(keyChecksum(key), body))
    throw damaged(name(), 'its checksum does not match');
  return body;
}

/** @throws StorageError `damaged` for a number that is not a safe integer */
export function readSafeInteger(what: string, body: Buffer, offset: number): number {
  const number = body.readUInt32BE(offset) * UINT32_VALUES + body.readUInt32BE(offset + 4);
  if (!Number.isSafeInteger(number)) throw damaged(what, `it contains the invalid number ${number}`);
  return number;
}

/** @throws RangeError unless `number` is a non-negative safe integer */
export function writeSafeInteger(target: Buffer, number: number, offset: number): void {
  if (!Number.isSafeInteger(number) || number < 0) {
    throw new RangeError(`${number} is not a whole number that can be stored`);
  }
  target.writeUInt32BE(Math.floor(number / UINT32_VALUES), offset);
  target.writeUInt32BE(number % UINT32_VALUES, offset + 4);
}

export function encodeApplied(key: Uint8Array, applied: Applied): Buffer {
  const header = Buffer.allocUnsafe(APPLIED_HEADER_BYTES);
  writeSafeInteger(header, applied.index, 0);
  writeSafeInteger(header, applied.term, UINT64_BYTES);
  writeSafeInteger(header, applied.configurationIndex, 2 * UINT64_BYTES);
  const json = applied.configuration === undefined ? '' : JSON.stringify(applied.configuration);
  return withChecksum(key, header, Buffer.from(json, 'utf8'));
}

/** @throws StorageError `damaged` */
export function decodeApplied(key: Uint8Array, record: Buffer): Applied {
  const what = 'the applied-position record';
  const body = verifyChecksum(what, key, record);
  if (body.length < APPLIED_HEADER_BYTES) throw damaged(what, 'it is too short');
  const json = body.subarray(APPLIED_HEADER_BYTES);
  return {
    index: readSafeInteger(what, body, 0),
    term: readSafeInteger(what, body, UINT64_BYTES),
    configuration: json.length === 0 ? undefined : readConfiguration(what, json),
    configurationIndex: readSafeInteger(what, body, 2 * UINT64_BYTES),
  };
}

/** @throws StorageError `damaged` */
export function readConfiguration(what: string, bytes: Uint8Array): Configuration {
  try {
    return decodeConfiguration(bytes);
  } catch (error) {
    throw damaged(what, 'its configuration cannot be read', error);
  }
}
