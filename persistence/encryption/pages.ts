/**
 * The format of a page, before encryption: `[number of the first stored page: 8][tag of the
 * previous page: 16]`, then the rows: `[key length: 4][value length: 4][key][value]`.
 */

import type { Operation } from '../engine/engine.js';
import { damaged } from '../errors.js';
import { readSafeInteger, writeSafeInteger } from '../records.js';
import { CIPHERTEXT_AT, SEAL_BYTES, TAG_BYTES, type Aead } from './aead.js';
import type { ReusedMemory } from '../reused-memory.js';

/**
 * A larger row gets its own page. Encrypting a KiB takes 0.7 µs in pages of this size, 1.8 in pages
 * of 4 KiB, and 25 row by row.
 */
const PAGE_BYTES = 16 * 1024;
const HEADER_BYTES = 8 + TAG_BYTES;
const ROW_HEADER_BYTES = 8;
/** In place of the value length: the row was deleted. */
const DELETED = 0xffffffff;

/** The key of a row as latin1, one character per byte. */
export type RowName = string;

/** In the order in which they were written; false: deleted. */
export type PageRows = readonly (readonly [name: RowName, isPresent: boolean])[];

/** A page that is not encrypted yet, and has no number. */
export interface PageDraft {
  readonly rows: PageRows;
  /** Size of the plaintext. */
  readonly bytes: number;
  /** See `Aead.sealInPlace`. */
  readonly sealed: Buffer;
}

/** Connects the pages, so that missing and outdated ones are detected. */
export interface PageLink {
  /** The number of the oldest page. */
  readonly first: number;
  /** The authentication tag of the previous page. */
  readonly tag: Uint8Array;
}

/** Divides the operations into pages, and copies their rows into `memory`. */
export function draftPages(operations: readonly Operation[], memory: ReusedMemory): PageDraft[] {
  const pages = splitIntoPages(operations);
  const all = memory(pages.reduce((sum, { bytes }) => sum + bytes + SEAL_BYTES, 0));
  let end = 0;
  return pages.map((page) => {
    const start = end;
    end += page.bytes + SEAL_BYTES;
    return draftPage(page, all.subarray(start, end));
  });
}

interface PageOperations {
  readonly operations: readonly Operation[];
  readonly bytes: number;
}

function splitIntoPages(operations: readonly Operation[]): PageOperations[] {
  const pages: PageOperations[] = [];
  let from = 0;
  let bytes = HEADER_BYTES;
  for (const [at, operation] of operations.entries()) {
    const length = bytesOf(operation);
    if (at > from && bytes + length > PAGE_BYTES) {
      pages.push({ operations: operations.slice(from, at), bytes });
      from = at;
      bytes = HEADER_BYTES;
    }
    bytes += length;
  }
  if (from < operations.length) pages.push({ operations: operations.slice(from), bytes });
  return pages;
}

function bytesOf(operation: Operation): number {
  const valueBytes = operation.type === 'put' ? operation.value.length : 0;
  return ROW_HEADER_BYTES + operation.key.length + valueBytes;
}

function draftPage({ operations, bytes }: PageOperations, sealed: Buffer): PageDraft {
  const plain = plainIn(sealed);
  let at = HEADER_BYTES;
  const rows = operations.map((operation): [RowName, boolean] => {
    const { key } = operation;
    const isPresent = operation.type === 'put';
    plain.writeUInt32BE(key.length, at);
    plain.writeUInt32BE(isPresent ? operation.value.length : DELETED, at + 4);
    plain.set(key, at + ROW_HEADER_BYTES);
    at += ROW_HEADER_BYTES + key.length;
    if (isPresent) {
      plain.set(operation.value, at);
      at += operation.value.length;
    }
    return [key.toString('latin1'), isPresent];
  });
  return { rows, bytes, sealed };
}

function plainIn(sealed: Buffer): Buffer {
  return sealed.subarray(CIPHERTEXT_AT, sealed.length - TAG_BYTES);
}

/** Encrypts it in place. */
export function sealPage(aead: Aead, number: number, link: PageLink, { sealed }: PageDraft): void {
  const plain = plainIn(sealed);
  writeSafeInteger(plain, link.first, 0);
  plain.set(link.tag, 8);
  aead.sealInPlace(contextOf(number), sealed);
}

/** @throws StorageError `damaged` */
export function openPage(aead: Aead, number: number, sealed: Buffer | undefined): Buffer {
  const plain = sealed && aead.open(contextOf(number), sealed);
  if (plain === undefined)
    throw damaged(`page ${number} of the state`, sealed ? 'it does not decrypt' : 'it is missing');
  return plain;
}

function contextOf(number: number): string {
  return `page ${number}`;
}

export function linkOf(page: Buffer): PageLink {
  return { first: readSafeInteger('a page of the state', page, 0), tag: page.subarray(8, HEADER_BYTES) };
}

interface RowOffsets {
  readonly keyAt: number;
  readonly valueAt: number;
  readonly end: number;
  readonly isPresent: boolean;
}

/** The offsets of the row that starts at `at`. */
function rowAt(page: Buffer, at: number): RowOffsets {
  const keyAt = at + ROW_HEADER_BYTES;
  const valueAt = keyAt + page.readUInt32BE(at);
  const valueBytes = page.readUInt32BE(at + 4);
  const isPresent = valueBytes !== DELETED;
  return { keyAt, valueAt, end: isPresent ? valueAt + valueBytes : valueAt, isPresent };
}

/** All rows that were written in a page, in order. A deleted row has no value. */
export function rowsIn(page: Buffer): (readonly [name: RowName, value: Buffer | undefined])[] {
  const rows: (readonly [RowName, Buffer | undefined])[] = [];
  for (let at = HEADER_BYTES; at < page.length;) {
    const { keyAt, valueAt, end, isPresent } = rowAt(page, at);
    rows.push([page.toString('latin1', keyAt, valueAt), isPresent ? page.subarray(valueAt, end) : undefined]);
    at = end;
  }
  return rows;
}

/** Returns a copy of a row's value. If the page has several versions, the last one wins. */
export function valueIn(page: Buffer, name: RowName): Buffer | undefined {
  let found: Buffer | undefined;
  const lastByte = name.charCodeAt(name.length - 1);
  for (let at = HEADER_BYTES; at < page.length;) {
    const { keyAt, valueAt, end } = rowAt(page, at);
    // Most keys of the same length differ in the last byte, which is cheap to compare.
    const mayMatch = valueAt - keyAt === name.length && page[valueAt - 1] === lastByte;
    if (mayMatch && page.toString('latin1', keyAt, valueAt) === name) found = page.subarray(valueAt, end);
    at = end;
  }
  return found && Buffer.from(found);
}
