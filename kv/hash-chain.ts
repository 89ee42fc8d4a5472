/**
 * A hash over everything that was ever changed, entry by entry, kept in the state: nodes whose
 * states have come apart have different ones from the first entry on that changes what differs. It
 * finds faults, not forgers: 64 bits, of two lanes of MurmurHash3.
 */

import { crc32 } from 'node:zlib';
import type { Row } from './rows.js';

export const CHAIN_ROW: Row = 'mchain';

/** 16 hex digits. */
export type Chain = string;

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

export function chainText(chain: ChainState): Chain {
  return encodeChain(chain).toString('hex');
}

/**
 * In a state of format 2, the sum of a longer record counts in its place: it is made by the
 * processor's own instructions, in a third of the time.
 */
export const SUMMED_BYTES = 1024;

/**
 * Lengthens the chain by one change of a row; undefined: its deletion.
 *
 * @param isSummed see `SUMMED_BYTES`
 */
export function lengthen(chain: ChainState, row: Row, record: Buffer | undefined, isSummed: boolean): void {
  absorbText(chain, row);
  if (record === undefined) {
    absorbWord(chain, -1);
  } else if (isSummed) {
    absorbWord(chain, record.length);
    absorbWord(chain, crc32(record));
  } else {
    absorb(chain, record);
  }
}

/**
 * Adds bytes and their number to the sum, two words at a time, because this is done for every byte
 * that is ever written.
 */
export function absorb(chain: ChainState, bytes: Uint8Array): void {
  absorbWord(chain, bytes.length);
  let { a, b } = chain;
  const pairs = bytes.length - (bytes.length % 8);
  let at = 0;
  for (; at < pairs; at += 8) {
    a = Math.imul(a ^ wholeWordAt(bytes, at), 0x9e3779b1);
    a ^= a >>> 15;
    b = Math.imul(b ^ wholeWordAt(bytes, at + 4), 0x85ebca77);
    b ^= b >>> 13;
  }
  chain.a = a;
  chain.b = b;
  // The length, which was added first, distinguishes padding from data.
  if (at < bytes.length) absorbWord(chain, wordAt(bytes, at));
  if (at + 4 < bytes.length) absorbWord(chain, wordAt(bytes, at + 4));
}

/**
 * All of it lies before the end. V8 reads bytes in less than half the time where it has never met
 * an end.
 */
function wholeWordAt(bytes: Uint8Array, at: number): number {
  return (
    Number(bytes[at]) |
    (Number(bytes[at + 1]) << 8) |
    (Number(bytes[at + 2]) << 16) |
    (Number(bytes[at + 3]) << 24)
  );
}

/** Behind the end it is zeros. */
function wordAt(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] ?? 0) |
    ((bytes[at + 1] ?? 0) << 8) |
    ((bytes[at + 2] ?? 0) << 16) |
    ((bytes[at + 3] ?? 0) << 24)
  );
}

/** As `absorb`, of a text, which is mostly a row: two characters a word. */
export function absorbText(chain: ChainState, text: string): void {
  absorbWord(chain, text.length);
  for (let at = 0; at < text.length; at += 2) {
    // Behind the end it is NaN, which counts as 0.
    absorbWord(chain, text.charCodeAt(at) | (text.charCodeAt(at + 1) << 16));
  }
}

/** A whole number up to 2^53. */
export function absorbNumber(chain: ChainState, number: number): void {
  absorbWord(chain, number);
  absorbWord(chain, number / 2 ** 32);
}

function absorbWord(chain: ChainState, word: number): void {
  chain.a = mixed(chain.a, Math.imul(word, 0xcc9e2d51), 0x1b873593, 15, 13);
  chain.b = mixed(chain.b ^ chain.a, Math.imul(word, 0x239b961b), 0xab0e9789, 16, 17);
}

function mixed(hash: number, scrambled: number, factor: number, turnWord: number, turnHash: number): number {
  const word = Math.imul((scrambled << turnWord) | (scrambled >>> (32 - turnWord)), factor);
  const next = hash ^ word;
  return (Math.imul((next << turnHash) | (next >>> (32 - turnHash)), 5) + 0xe6546b64) | 0;
}
