/**
 * A bounded cache of rows in one block of memory, used as a ring: new rows overwrite the oldest
 * ones. A row from the previous pass over the ring moves to the front when it is read. Rows aren't
 * separate objects, since garbage collections would have to visit a hundred thousand of them.
 *
 * The operating system commits the block's memory only when it is first written. The ring starts
 * small, and grows only for rows that still exist and that reads have missed. So neither
 * short-lived keys, such as jobs, nor a bulk load make it use the whole block.
 */

import { crc32 } from 'node:zlib';
import { headOf, type RowKey } from '../../state-store.js';

/** Null: the row is known not to exist. */
type CachedRow = Buffer | null;

/** Position of a row, in words of four bytes. */
type Address = number;
const NO_ADDRESS: Address = 0;
const FIRST_ADDRESS: Address = 1;

/**
 * Offsets of the words at the start of each row; key and value follow. `NEXT` is the position of
 * the next row in the same bucket.
 */
const NEXT = 0;
const HASH = 1;
const SIZE_WORDS = 2;
const KEY_BYTES = 3;
const VALUE_BYTES = 4;
const HEADER_WORDS = 5;

/** In place of the value's length: the row is known not to exist. */
const MISSING = -1;
/** Stored in place of the value's length if the row is outdated, and so is in no bucket. */
const DROPPED = -2;

const RING_BYTES_MIN = 16 * 1024 * 1024;
/** Rows that were written but never read can grow the ring only up to this size. */
const WRITTEN_BYTES_MAX = 64 * 1024 * 1024;
/**
 * A full ring doubles if at least this share of it holds current values. From `WRITTEN_BYTES_MAX`
 * on, cache misses during this pass over the ring must also add up to this share.
 */
const SHARE_TO_GROW = 1 / 4;

/** Determines the largest number of buckets: one per row of this size. */
const BYTES_PER_BUCKET = 128;
/** At least this many rows must fit: larger ones are not cached. */
const ROWS_MIN = 16;
/**
 * For rows of this size or more, reads share one copy until it is garbage-collected. That also
 * saves a check in `large-values.ts`. Measured: a 512 KiB read takes 0.40 ms of CPU instead of
 * 0.61.
 */
const SHARED_BYTES_MIN = 16 * 1024;

/**
 * A longer key is hashed, compared and copied by native code, whose call costs more than a short
 * loop. Measured: a key of 4 KiB takes a third of the CPU time.
 */
const LOOPED_KEY_BYTES_MAX = 256;

export class RowCache {
  readonly #words: Int32Array;
  /** The same memory as bytes. */
  readonly #bytes: Buffer;
  /**
   * The hash table: the first row of each bucket; `NEXT` links to the others. It grows by one
   * bucket per row (linear hashing), since in a large, mostly empty table each row would touch a
   * new page of memory.
   */
  #buckets: Int32Array;
  /** Buckets in use. */
  #bucketCount = 1;
  /** The bits of a hash that address the buckets in use, rounded up to a power of two. */
  #hashMask = 0;
  /** The shared copies of large rows. */
  readonly #copies = new Map<Address, WeakRef<Buffer>>();

  // A round is one pass over the ring. The current round's rows end at `#newEnd`, where the next
  // row goes. The previous round's remaining rows lie from `#oldStart` to before `#oldEnd`, and are
  // overwritten one by one.
  #newEnd = FIRST_ADDRESS;
  #oldStart = FIRST_ADDRESS;
  #oldEnd = FIRST_ADDRESS;
  /** Where a round ends. */
  #ringEnd: Address;
  /** Size of the rows that have a value. */
  #liveWords = 0;
  /** Size of the values that reads have missed in the current round. */
  #missedWords = 0;

  /** @param bytesMax size of the rows; the hash table takes 3 % more. 0 disables the cache. */
  constructor(bytesMax: number) {
    this.#words = new Int32Array(Math.floor(bytesMax / 4));
    this.#ringEnd = Math.min(this.#words.length, RING_BYTES_MIN / 4);
    this.#bytes = Buffer.from(this.#words.buffer);
    this.#buckets = new Int32Array(2 ** Math.ceil(Math.log2(Math.max(1, bytesMax / BYTES_PER_BUCKET))));
  }

  /** The part of the block that may have been written. */
  get ringBytes(): number {
    return 4 * this.#ringEnd;
  }

  /**
   * The first `bytesMax` bytes of a row, which must not be changed; undefined if it is not cached.
   */
  get(key: RowKey, bytesMax = Infinity): CachedRow | undefined {
    const hash = hashOf(key);
    const address = this.#find(key, hash);
    if (address === NO_ADDRESS) return undefined;
    const isOld = address >= this.#oldStart && address < this.#oldEnd;
    if (!isOld) return this.#rowAt(address, bytesMax);
    // Moves the row to the front before it is overwritten.
    const row = this.#rowAt(address, Infinity);
    this.#drop(address);
    this.#add(key, hash, row);
    return row === null ? null : headOf(row, bytesMax);
  }

  /** True only if the row is known not to exist. */
  isMissing(key: RowKey): boolean {
    return this.#isMissingAt(this.#find(key, hashOf(key)));
  }

  /** Stores a row that is likely to be read. Returns whether it was known not to exist. */
  keep(key: RowKey, row: CachedRow): boolean {
    const hash = hashOf(key);
    return this.#put(this.#find(key, hash), key, hash, row);
  }

  /** Stores a row that a read has missed, and has fetched from the engine. */
  keepMissed(key: RowKey, row: CachedRow): void {
    if (row !== null) this.#missedWords += wordsFor(key, row);
    this.keep(key, row);
  }

  /** Like `keep` for a row that is less likely to be read: it only updates what is cached. */
  update(key: RowKey, row: CachedRow): boolean {
    const hash = hashOf(key);
    const address = this.#find(key, hash);
    if (address === NO_ADDRESS) return false;
    const wasMissing = this.#isMissingAt(address);
    // A row that was just created or deleted is unlikely to be read again.
    if (row !== null && !wasMissing) this.#put(address, key, hash, row);
    else if (row !== null || !wasMissing) this.#drop(address);
    return wasMissing;
  }

  clear(): void {
    // Cheaper than filling: a new array takes no physical memory until it is written.
    this.#buckets = new Int32Array(this.#buckets.length);
    this.#bucketCount = 1;
    this.#hashMask = 0;
    this.#copies.clear();
    this.#liveWords = 0;
    this.#missedWords = 0;
    this.#newEnd = FIRST_ADDRESS;
    this.#oldStart = FIRST_ADDRESS;
    this.#oldEnd = FIRST_ADDRESS;
  }

  /** @param address current position of the row */
  #put(address: Address, key: RowKey, hash: number, row: CachedRow): boolean {
    if (address === NO_ADDRESS) {
      this.#add(key, hash, row);
      return false;
    }
    const wasMissing = this.#isMissingAt(address);
    if (wordsFor(key, row) <= this.#word(address + SIZE_WORDS)) {
      this.#release(address);
      this.#fill(address, row);
    } else {
      this.#drop(address);
      this.#add(key, hash, row);
    }
    return wasMissing;
  }

  #find(key: RowKey, hash: number): Address {
    let address = this.#word(this.#bucketOf(hash), this.#buckets);
    while (address !== NO_ADDRESS && !(this.#word(address + HASH) === hash && this.#hasKey(address, key)))
      address = this.#word(address + NEXT);
    return address;
  }

  #hasKey(address: Address, key: RowKey): boolean {
    if (this.#word(address + KEY_BYTES) !== key.length) return false;
    const start = keyStart(address);
    if (key.length > LOOPED_KEY_BYTES_MAX)
      return this.#bytes.toString('latin1', start, start + key.length) === key;
    for (let at = 0; at < key.length; at += 1)
      if (this.#bytes[start + at] !== key.charCodeAt(at)) return false;
    return true;
  }

  #add(key: RowKey, hash: number, row: CachedRow): void {
    const sizeWords = wordsFor(key, row);
    if (sizeWords * ROWS_MIN > this.#words.length) return;
    const address = this.#reserve(sizeWords);
    if (this.#bucketCount < this.ringBytes / BYTES_PER_BUCKET) this.#addBucket();
    this.#putInBucket(address, hash);
    this.#words[address + HASH] = hash;
    this.#words[address + SIZE_WORDS] = sizeWords;
    this.#words[address + KEY_BYTES] = key.length;
    const start = keyStart(address);
    if (key.length > LOOPED_KEY_BYTES_MAX) this.#bytes.write(key, start, 'latin1');
    else for (let at = 0; at < key.length; at += 1) this.#bytes[start + at] = key.charCodeAt(at);
    this.#fill(address, row);
  }

  /** Splits one bucket, and rehashes its rows between it and the new one. */
  #addBucket(): void {
    const added = this.#bucketCount;
    if (added > this.#hashMask) this.#hashMask = 2 * this.#hashMask + 1;
    const split = this.#bucketOf(added);
    this.#bucketCount += 1;
    let address = this.#word(split, this.#buckets);
    this.#buckets[split] = NO_ADDRESS;
    while (address !== NO_ADDRESS) {
      const next = this.#word(address + NEXT);
      this.#putInBucket(address, this.#word(address + HASH));
      address = next;
    }
  }

  #putInBucket(address: Address, hash: number): void {
    const bucket = this.#bucketOf(hash);
    this.#words[address + NEXT] = this.#word(bucket, this.#buckets);
    this.#buckets[bucket] = address;
  }

  #reserve(sizeWords: number): Address {
    while (this.#newEnd + sizeWords > this.#ringEnd && this.#shouldGrow(sizeWords))
      this.#ringEnd = Math.min(2 * this.#ringEnd, this.#words.length);
    if (this.#newEnd + sizeWords > this.#ringEnd) {
      while (this.#oldStart < this.#oldEnd) this.#evictOldest();
      this.#oldStart = FIRST_ADDRESS;
      this.#oldEnd = this.#newEnd;
      this.#newEnd = FIRST_ADDRESS;
      this.#missedWords = 0;
    }
    const address = this.#newEnd;
    this.#newEnd += sizeWords;
    while (this.#oldStart < this.#oldEnd && this.#oldStart < this.#newEnd) this.#evictOldest();
    return address;
  }

  #shouldGrow(sizeWords: number): boolean {
    const neededWords =
      this.ringBytes < WRITTEN_BYTES_MAX ? this.#liveWords : Math.min(this.#liveWords, this.#missedWords);
    return this.#ringEnd < this.#words.length && neededWords + sizeWords >= this.#ringEnd * SHARE_TO_GROW;
  }

  #evictOldest(): void {
    const address = this.#oldStart;
    if (this.#word(address + VALUE_BYTES) !== DROPPED) this.#drop(address);
    this.#oldStart += this.#word(address + SIZE_WORDS);
  }

  /** Removes a row from its bucket; its memory is reused when it is overwritten. */
  #drop(address: Address): void {
    const bucket = this.#bucketOf(this.#word(address + HASH));
    const next = this.#word(address + NEXT);
    this.#release(address);
    this.#words[address + VALUE_BYTES] = DROPPED;
    let before = this.#word(bucket, this.#buckets);
    if (before === address) {
      this.#buckets[bucket] = next;
      return;
    }
    while (this.#word(before + NEXT) !== address) before = this.#word(before + NEXT);
    this.#words[before + NEXT] = next;
  }

  #fill(address: Address, row: CachedRow): void {
    this.#words[address + VALUE_BYTES] = row?.length ?? MISSING;
    if (row === null) return;
    this.#liveWords += this.#word(address + SIZE_WORDS);
    this.#bytes.set(row, keyStart(address) + this.#word(address + KEY_BYTES));
  }

  /** Forgets the value of a row that is about to be dropped or filled again. */
  #release(address: Address): void {
    if (this.#isMissingAt(address)) return;
    this.#liveWords -= this.#word(address + SIZE_WORDS);
    this.#copies.delete(address);
  }

  #rowAt(address: Address, bytesMax: number): CachedRow {
    const valueBytes = this.#word(address + VALUE_BYTES);
    if (valueBytes === MISSING) return null;
    const isShared = valueBytes >= SHARED_BYTES_MIN && valueBytes <= bytesMax;
    const copy = isShared ? this.#copies.get(address)?.deref() : undefined;
    if (copy !== undefined) return copy;
    const start = keyStart(address) + this.#word(address + KEY_BYTES);
    const row = Buffer.allocUnsafe(Math.min(valueBytes, bytesMax));
    this.#bytes.copy(row, 0, start, start + row.length);
    if (isShared) this.#copies.set(address, new WeakRef(row));
    return row;
  }

  #isMissingAt(address: Address): boolean {
    return address !== NO_ADDRESS && this.#word(address + VALUE_BYTES) === MISSING;
  }

  #bucketOf(hash: number): number {
    const bucket = hash & this.#hashMask;
    return bucket < this.#bucketCount ? bucket : bucket & (this.#hashMask >> 1);
  }

  #word(at: number, words = this.#words): number {
    const word = words[at];
    if (word === undefined) throw new Error('a cached row is outside the cache');
    return word;
  }
}

function wordsFor(key: RowKey, row: CachedRow): number {
  return HEADER_WORDS + Math.ceil((key.length + (row?.length ?? 0)) / 4);
}

/** Offset of the first byte of its key. */
function keyStart(address: Address): number {
  return 4 * (address + HEADER_WORDS);
}

/** FNV-1a, the upper half folded into the lower one, which selects the bucket; or CRC-32. */
function hashOf(key: RowKey): number {
  if (key.length > LOOPED_KEY_BYTES_MAX) return crc32(Buffer.from(key, 'latin1')) | 0;
  let hash = 0x811c9dc5;
  for (let at = 0; at < key.length; at += 1) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return hash ^ (hash >>> 16);
}
