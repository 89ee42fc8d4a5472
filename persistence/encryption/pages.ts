/**
 * The format of a page, before encryption: `[number of the first stored page: 8][tag of the
 * previous page: 16]`, then the rows: `[key length: 4][value length: 4][key][value]`.
 */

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

/** A deleted row has no value. */
export type PageRow = readonly [name: RowName, value: Buffer | undefined];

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

/** Divides the rows into pages. Each page is copied into `memory` only when it is requested. */
export function* draftPages(rows: readonly PageRow[], memory: ReusedMemory): Generator<PageDraft> {
  const pages = splitIntoPages(rows);
  const all = memory(pages.reduce((sum, { bytes }) => sum + bytes + SEAL_BYTES, 0));
  let end = 0;
  for (const page of pages) {
    const start = end;
    end += page.bytes + SEAL_BYTES;
    yield draftPage(page, all.subarray(start, end));
  }
}

interface PageContent {
  readonly rows: readonly PageRow[];
  readonly bytes: number;
}

function splitIntoPages(rows: readonly PageRow[]): PageContent[] {
  const pages: PageContent[] = [];
  let from = 0;
  let bytes = HEADER_BYTES;
  for (const [at, [name, value]] of rows.entries()) {
    const length = ROW_HEADER_BYTES + name.length + (value?.length ?? 0);
    if (at > from && bytes + length > PAGE_BYTES) {
      pages.push({ rows: rows.slice(from, at), bytes });
      from = at;
      bytes = HEADER_BYTES;
    }
    bytes += length;
  }
  if (from < rows.length) pages.push({ rows: rows.slice(from), bytes });
  return pages;
}

function draftPage({ rows, bytes }: PageContent, sealed: Buffer): PageDraft {
  const plain = plainIn(sealed);
  let at = HEADER_BYTES;
  for (const [name, value] of rows) {
    plain.writeUInt32BE(name.length, at);
    plain.writeUInt32BE(value?.length ?? DELETED, at + 4);
    plain.write(name, at + ROW_HEADER_BYTES, 'latin1');
    at += ROW_HEADER_BYTES + name.length;
    if (value === undefined) continue;
    plain.set(value, at);
    at += value.length;
  }
  return { rows: rows.map(([name, value]) => [name, value !== undefined]), bytes, sealed };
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
    throw damaged(`page ${number} of the state`, sealed ? "it can't be decrypted" : 'it is missing');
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

/** All rows that were written in a page, in order. */
export function rowsIn(page: Buffer): PageRow[] {
  const rows: PageRow[] = [];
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
