/**
 * Encrypts the files of a snapshot directory. Its callers see lengths, offsets and names of the
 * plain snapshots.
 */

import { createCipheriv, createDecipheriv } from 'node:crypto';
import type { Aead } from '../../persistence/encryption/aead.js';
import type { WrappingKey } from '../../persistence/encryption/key-ring.js';
import type { FileEntry, SnapshotDirectory } from '../directory.js';
import {
  BlockSealer,
  FILE_HEADER_BYTES,
  PLAIN_BLOCK_BYTES,
  SEALED_BLOCK_BYTES,
  beginFile,
  openFile,
  plainBytesIn,
  readPlain,
} from './encrypted-file.js';

export interface DirectoryKeys {
  readonly data: WrappingKey;
  /** A key of `KEY_BYTES` that only encrypts file names. */
  readonly names: Uint8Array;
}

export class EncryptedDirectory implements SnapshotDirectory {
  readonly #inner: SnapshotDirectory;
  readonly #keys: DirectoryKeys;
  /** Files that are being written. */
  readonly #sealers = new Map<string, BlockSealer>();
  /** Keys of complete files that were read. */
  readonly #opened = new Map<string, Aead>();

  constructor(inner: SnapshotDirectory, keys: DirectoryKeys) {
    this.#inner = inner;
    this.#keys = keys;
  }

  async list(): Promise<readonly FileEntry[]> {
    const files = await this.#inner.list();
    return files.map(({ name: sealed, bytes }) => {
      const name = withDigest(sealed, createDecipheriv, this.#keys.names);
      return { name, bytes: this.#sealers.get(name)?.plainBytes ?? plainBytesIn(bytes) };
    });
  }

  async append(name: string, data: Buffer): Promise<void> {
    const sealer = this.#sealers.get(name) ?? beginFile(this.#keys.data);
    this.#sealers.set(name, sealer);
    await this.#write(name, sealer.push(data));
  }

  sync(name: string): Promise<void> {
    return this.#inner.sync(this.#storedName(name));
  }

  async truncate(name: string, bytes: number): Promise<void> {
    const file = bytes === 0 ? undefined : await this.#open(name);
    const blocks = Math.floor(bytes / PLAIN_BLOCK_BYTES);
    const rest = await this.read(name, blocks * PLAIN_BLOCK_BYTES, bytes % PLAIN_BLOCK_BYTES);
    const end = file === undefined ? 0 : FILE_HEADER_BYTES + blocks * SEALED_BLOCK_BYTES;
    await this.#inner.truncate(this.#storedName(name), end);
    this.#forget(name);
    if (file !== undefined) this.#sealers.set(name, new BlockSealer(file, blocks, rest));
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#writeRest(from);
    await this.#inner.rename(this.#storedName(from), this.#storedName(to));
    this.#forget(from);
    this.#forget(to);
  }

  remove(name: string): Promise<void> {
    this.#forget(name);
    return this.#inner.remove(this.#storedName(name));
  }

  async read(name: string, offset: number, bytes: number): Promise<Buffer> {
    const file = await this.#open(name);
    if (file === undefined) return Buffer.alloc(0);
    const read = (from: number, count: number): Promise<Buffer> =>
      this.#inner.read(this.#storedName(name), from, count);
    const sealer = this.#sealers.get(name);
    if (sealer === undefined) return readPlain(read, file, offset, bytes);
    const end = sealer.plainBytes - sealer.rest.length;
    const onDisk = Math.max(0, Math.min(bytes, end - offset));
    const plain = await readPlain(read, file, offset, onDisk);
    if (plain.length < onDisk) return plain;
    const inMemory = sealer.rest.subarray(Math.max(0, offset - end), Math.max(0, offset + bytes - end));
    return Buffer.concat([plain, inMemory]);
  }

  freeBytes(): Promise<number> {
    return this.#inner.freeBytes();
  }

  async close(): Promise<void> {
    // Write the incomplete last blocks, so that a transfer can resume after a restart.
    await Promise.allSettled([...this.#sealers.keys()].map((name) => this.#writeRest(name)));
    await this.#inner.close();
  }

  async #writeRest(name: string): Promise<void> {
    const rest = this.#sealers.get(name)?.end();
    if (rest === undefined || rest.length === 0) return;
    await this.#write(name, rest);
    await this.sync(name);
  }

  async #write(name: string, data: Buffer): Promise<void> {
    if (data.length > 0) await this.#inner.append(this.#storedName(name), data);
  }

  /** Undefined if the header is damaged: then the file counts as empty. */
  async #open(name: string): Promise<Aead | undefined> {
    const known = this.#sealers.get(name)?.file ?? this.#opened.get(name);
    if (known !== undefined) return known;
    const header = await this.#inner.read(this.#storedName(name), 0, FILE_HEADER_BYTES);
    const file = openFile(header, this.#keys.data);
    if (file !== undefined) this.#opened.set(name, file);
    return file;
  }

  #forget(name: string): void {
    this.#sealers.delete(name);
    this.#opened.delete(name);
  }

  #storedName(name: string): string {
    return withDigest(name, createCipheriv, this.#keys.names);
  }
}

/**
 * Encrypts or decrypts the digest in a file name. The plain digest would let an attacker confirm a
 * guess of the snapshot's content. ECB is safe here, since a digest's two blocks are random.
 */
function withDigest(
  name: string,
  create: typeof createCipheriv | typeof createDecipheriv,
  key: Uint8Array,
): string {
  return name.replace(/[0-9a-f]{64}/, (digest) => {
    const cipher = create('aes-256-ecb', key, null).setAutoPadding(false);
    return cipher.update(digest, 'hex', 'hex') + cipher.final('hex');
  });
}
