/**
 * A running hash of all changes to the state, stored in the state itself. If the states of two
 * nodes diverge, their hashes differ from the first entry that changes an affected row. It detects
 * faults, not tampering: 64 bits, from two interleaved 32-bit MurmurHash3 states.
 */

import { crc32 } from 'node:zlib';
import type { Row } from './rows.js';

export const CHAIN_ROW: Row = 'mchain';

/** 16 hex digits. */
export type ChainHash = string;

export interface ChainState {
  a: number;
  b: number;
}

/** All zeros before the first change. */
export function decodeChain(record: Buffer | undefined): ChainState {
  return record === undefined ? { a: 0, b: 0 } : { a: record.readInt32BE(0), b: record.readInt32BE(4) };
}

export function encodeChain({ a, b }: ChainState): Buffer {
  const record = Buffer.allocUnsafe(8);
  record.writeInt32BE(a, 0);
  record.writeInt32BE(b, 4);
  return record;
}

export function chainToHex(chain: ChainState): ChainHash {
  return encodeChain(chain).toString('hex');
}

/**
 * From state format 2 on, a longer record is represented by its CRC-32, which the CPU computes in a
 * third of the time.
 */
export const CRC_THRESHOLD_BYTES = 1024;

/**
 * Adds one change of a row to the chain; `record` is undefined for a deletion.
 *
 * @param useCrc see `CRC_THRESHOLD_BYTES`
 */
export function extendChain(chain: ChainState, row: Row, record: Buffer | undefined, useCrc: boolean): void {
  hashString(chain, row);
  if (record === undefined) {
    hashWord(chain, -1);
  } else if (useCrc) {
    hashWord(chain, record.length);
    hashWord(chain, crc32(record));
  } else {
    hashBytes(chain, record);
  }
}

/** Hashes the length and the bytes, two words at a time, since this runs for every byte written. */
export function hashBytes(chain: ChainState, bytes: Uint8Array): void {
  hashWord(chain, bytes.length);
  let { a, b } = chain;
  const pairs = bytes.length - (bytes.length % 8);
  let at = 0;
  for (; at < pairs; at += 8) {
    a = Math.imul(a ^ fullWordAt(bytes, at), 0x9e3779b1);
    a ^= a >>> 15;
    b = Math.imul(b ^ fullWordAt(bytes, at + 4), 0x85ebca77);
    b ^= b >>> 13;
  }
  chain.a = a;
  chain.b = b;
  // The length, which was added first, distinguishes padding from data.
  if (at < bytes.length) hashWord(chain, paddedWordAt(bytes, at));
  if (at + 4 < bytes.length) hashWord(chain, paddedWordAt(bytes, at + 4));
}

/**
 * The word must be within bounds: V8 reads bytes more than twice as fast in a function that has
 * never read out of bounds.
 */
function fullWordAt(bytes: Uint8Array, at: number): number {
  return (
    Number(bytes[at]) |
    (Number(bytes[at + 1]) << 8) |
    (Number(bytes[at + 2]) << 16) |
    (Number(bytes[at + 3]) << 24)
  );
}

/** Pads with zeros past the end. */
function paddedWordAt(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] ?? 0) |
    ((bytes[at + 1] ?? 0) << 8) |
    ((bytes[at + 2] ?? 0) << 16) |
    ((bytes[at + 3] ?? 0) << 24)
  );
}

/** Hashes a string, usually a row key, two characters per word. */
export function hashString(chain: ChainState, text: string): void {
  hashWord(chain, text.length);
  // Never reads past the end; see `fullWordAt`.
  const last = text.length - 1;
  for (let at = 0; at < last; at += 2) hashWord(chain, text.charCodeAt(at) | (text.charCodeAt(at + 1) << 16));
  if (text.length % 2 === 1) hashWord(chain, text.charCodeAt(last));
}

/** Hashes an integer up to 2^53. */
export function hashNumber(chain: ChainState, number: number): void {
  hashWord(chain, number);
  hashWord(chain, number / 2 ** 32);
}

function hashWord(chain: ChainState, word: number): void {
  chain.a = mix(chain.a, Math.imul(word, 0xcc9e2d51), 0x1b873593, 15, 13);
  chain.b = mix(chain.b ^ chain.a, Math.imul(word, 0x239b961b), 0xab0e9789, 16, 17);
}

function mix(hash: number, scrambled: number, factor: number, wordShift: number, hashShift: number): number {
  const word = Math.imul((scrambled << wordShift) | (scrambled >>> (32 - wordShift)), factor);
  const next = hash ^ word;
  return (Math.imul((next << hashShift) | (next >>> (32 - hashShift)), 5) + 0xe6546b64) | 0;
}
