/**
 * The format of an encrypted snapshot: `magic, version, id of the wrapping key: 4, wrapped key of
 * the file: 60`, then blocks of 64 KiB, each bound to its number. A backup ends with the SHA-256 of
 * all that, as a plain one does, so that it can be verified without the key.
 */

import { randomBytes } from 'node:crypto';
import { KEY_BYTES, SEAL_BYTES, createAead, type Aead } from '../../persistence/encryption/aead.js';
import type { WrappingKey } from '../../persistence/encryption/key-ring.js';
import { MAGIC, PREFIX_BYTES } from '../format.js';

/**
 * Higher than the versions of plain files, so that releases without encryption refuse the file as
 * too new.
 */
const VERSION = 100;
const ID_BYTES = 4;
const KEY_AT = PREFIX_BYTES + ID_BYTES;
export const FILE_HEADER_BYTES = KEY_AT + KEY_BYTES + SEAL_BYTES;
export const PLAIN_BLOCK_BYTES = 64 * 1024;
export const SEALED_BLOCK_BYTES = PLAIN_BLOCK_BYTES + SEAL_BYTES;
const KEY_CONTEXT = 'key of a snapshot';
const EMPTY: Buffer = Buffer.alloc(0);

/** Encrypts a new file. */
export function beginFile({ id, aead }: WrappingKey): BlockSealer {
  const key = randomBytes(KEY_BYTES);
  const version = Buffer.alloc(PREFIX_BYTES - MAGIC.length);
  version.writeUInt32BE(VERSION);
  const header = Buffer.concat([MAGIC, version, Buffer.from(id, 'hex'), aead.seal(KEY_CONTEXT, key)]);
  return new BlockSealer(createAead(key), 0, EMPTY, header);
}

/** The id of the wrapping key; undefined if the file is not encrypted. */
export function keyIdOf(header: Buffer): string | undefined {
  const isEncrypted =
    header.length === FILE_HEADER_BYTES &&
    header.subarray(0, MAGIC.length).equals(MAGIC) &&
    header.readUInt32BE(MAGIC.length) === VERSION;
  return isEncrypted ? header.toString('hex', PREFIX_BYTES, KEY_AT) : undefined;
}

/** Undefined if the header is damaged, or belongs to another key. */
export function openFile(header: Buffer, { aead }: WrappingKey): Aead | undefined {
  const key = keyIdOf(header) === undefined ? undefined : aead.open(KEY_CONTEXT, header.subarray(KEY_AT));
  return key && createAead(key);
}

/** Encrypts a file block by block. */
export class BlockSealer {
  readonly file: Aead;
  /** Complete blocks so far. */
  #blocks: number;
  /** The incomplete last block, in the clear. */
  rest: Buffer;
  #header: Buffer;

  /** @param header to be written before the first block */
  constructor(file: Aead, blocks: number, rest: Buffer, header = EMPTY) {
    this.file = file;
    this.#blocks = blocks;
    this.rest = rest;
    this.#header = header;
  }

  get plainBytes(): number {
    return this.#blocks * PLAIN_BLOCK_BYTES + this.rest.length;
  }

  /** Adds data, and returns the encrypted blocks that it completes. */
  push(data: Buffer): Buffer {
    const sealed = [this.#header];
    this.#header = EMPTY;
    this.rest = Buffer.concat([this.rest, data]);
    for (; this.rest.length >= PLAIN_BLOCK_BYTES; this.rest = this.rest.subarray(PLAIN_BLOCK_BYTES)) {
      sealed.push(this.file.seal(`block ${this.#blocks}`, this.rest.subarray(0, PLAIN_BLOCK_BYTES)));
      this.#blocks += 1;
    }
    return Buffer.concat(sealed);
  }

  /** The incomplete last block; empty if there is none. */
  end(): Buffer {
    return this.rest.length === 0 ? EMPTY : this.file.seal(`block ${this.#blocks}`, this.rest);
  }
}

/** The plaintext size of an encrypted file; `fileBytes` excludes a backup's digest. */
export function plainBytesIn(fileBytes: number): number {
  const sealed = Math.max(0, fileBytes - FILE_HEADER_BYTES);
  const whole = Math.floor(sealed / SEALED_BLOCK_BYTES);
  return whole * PLAIN_BLOCK_BYTES + Math.max(0, (sealed % SEALED_BLOCK_BYTES) - SEAL_BYTES);
}

export function fileBytesFor(plainBytes: number): number {
  return FILE_HEADER_BYTES + plainBytes + Math.ceil(plainBytes / PLAIN_BLOCK_BYTES) * SEAL_BYTES;
}

/**
 * Reads from `offset` of the snapshot. The result ends before the first damaged block, as if the
 * file ended there.
 *
 * @param read returns fewer bytes at the end of the file
 */
export async function readPlain(
  read: (offset: number, bytes: number) => Promise<Buffer>,
  file: Aead,
  offset: number,
  bytes: number,
): Promise<Buffer> {
  const first = Math.floor(offset / PLAIN_BLOCK_BYTES);
  const blocks = Math.ceil((offset + bytes) / PLAIN_BLOCK_BYTES) - first;
  const sealed = await read(FILE_HEADER_BYTES + first * SEALED_BLOCK_BYTES, blocks * SEALED_BLOCK_BYTES);
  const plain: Buffer[] = [];
  for (let at = 0; at < sealed.length; at += SEALED_BLOCK_BYTES) {
    const number = first + at / SEALED_BLOCK_BYTES;
    const block = file.open(`block ${number}`, sealed.subarray(at, at + SEALED_BLOCK_BYTES));
    if (block === undefined) break;
    plain.push(block);
  }
  const from = offset - first * PLAIN_BLOCK_BYTES;
  return Buffer.concat(plain).subarray(from, from + bytes);
}
