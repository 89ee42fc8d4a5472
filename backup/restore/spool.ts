/** A list that is too long for memory, in a temporary file. */

import { randomBytes } from 'node:crypto';
import { appendFile } from 'node:fs/promises';
import { deserialize, serialize } from 'node:v8';
import { KEY_BYTES, createAead } from '../../persistence/encryption/aead.js';
import { readFully, withFile } from '../../persistence/files.js';

export class Spool<T> {
  readonly #file: string;
  /** The file is encrypted, since the items may come from encrypted backups. */
  readonly #aead = createAead(randomBytes(KEY_BYTES));
  readonly #lengths: number[] = [];

  constructor(file: string) {
    this.#file = file;
  }

  async append(item: T): Promise<void> {
    const sealed = this.#aead.seal(String(this.#lengths.length), serialize(item));
    await appendFile(this.#file, sealed);
    this.#lengths.push(sealed.length);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    let offset = 0;
    for (const [at, length] of this.#lengths.entries()) {
      const sealed = Buffer.alloc(length);
      await withFile(this.#file, 'r', (handle) => readFully(handle, sealed, offset));
      offset += length;
      const plain = this.#aead.open(String(at), sealed);
      if (plain === undefined) throw new Error(`the temporary file ${this.#file} is damaged`);
      yield deserialize(plain) as T;
    }
  }
}
