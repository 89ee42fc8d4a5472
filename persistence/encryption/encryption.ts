/** The keys of an encrypted data directory. */

import { createAead, type Aead } from './aead.js';
import { derivedKey, writeDataKey } from './data-key.js';
import { wrappingKey, type WrappingKey } from './key-ring.js';

export class Encryption {
  /** Encrypts the log and the state. */
  readonly aead: Aead;
  /** The keys for the contents of snapshot files, and for their names. */
  readonly snapshots: { readonly data: WrappingKey; readonly names: Uint8Array };
  readonly #dataDir: string;
  readonly #key: Uint8Array;
  #masterKey: WrappingKey;

  /**
   * @param key the data key
   * @param masterKey wraps the data key and the keys of backups
   */
  constructor(dataDir: string, key: Uint8Array, masterKey: WrappingKey) {
    this.#dataDir = dataDir;
    this.#key = key;
    this.#masterKey = masterKey;
    this.aead = createAead(key);
    this.snapshots = { data: wrappingKey(key), names: derivedKey(key, 'names of snapshots') };
  }

  get masterKey(): WrappingKey {
    return this.#masterKey;
  }

  /** Stores the wrapped data key in the directory that will replace this one. */
  writeKeyTo(directory: string): Promise<void> {
    return writeDataKey(directory, this.#key, this.#masterKey);
  }

  /**
   * Wraps the data key with another master key. If that fails, the previous master key stays valid.
   */
  async rotate(masterKey: WrappingKey): Promise<void> {
    await writeDataKey(this.#dataDir, this.#key, masterKey);
    this.#masterKey = masterKey;
  }

  /** Encrypts a line of text into another line of text. */
  sealLine(text: string): string {
    return this.aead.seal('line', Buffer.from(text, 'utf8')).toString('base64');
  }

  /** Undefined if it is not an encrypted line. */
  openLine(line: string): string | undefined {
    return this.aead.open('line', Buffer.from(line, 'base64'))?.toString('utf8');
  }
}
