/**
 * Reads a file of bbolt, the database of etcd: a B+ tree of pages, whose leaves are either entries
 * or further trees, the buckets. Integers are little-endian.
 */

/** The file is not what bbolt wrote. */
export class DamagedError extends Error {}

/** Resolves with fewer bytes at the end of the file. */
export type ReadBytes = (offset: number, length: number) => Promise<Buffer>;

export type BoltEntry = readonly [key: Buffer, value: Buffer];

/** Its id (8), flags (2), number of elements (2), and number of further pages that it spans (4). */
const PAGE_HEADER_BYTES = 16;
const BRANCH_PAGE = 1;
const LEAF_PAGE = 2;
/**
 * In a branch: the offset and length of a key (4 each), and a page (8). In a leaf: flags, the
 * offset of the key, and the lengths of key and value (4 each). Offsets count from the element.
 */
const ELEMENT_BYTES = 16;
/** The root page (8) and a sequence number (8). With the root 0, the only page follows. */
const BUCKET_HEADER_BYTES = 16;
const DEPTH_MAX = 64;

const MAGIC = 0xed0c_daed;
const VERSION = 2;
/** The offsets in each of the first two pages, which bbolt writes in turns. */
const META = { magic: 16, version: 20, pageBytes: 24, root: 32, pages: 56, txid: 64, checksum: 72, end: 80 };

/** How much of a file `isBoltFile` needs. */
export const BOLT_HEAD_BYTES = META.version;

export function isBoltFile(head: Buffer): boolean {
  return head.length >= BOLT_HEAD_BYTES && head.readUInt32LE(META.magic) === MAGIC;
}

interface Meta {
  readonly pageBytes: number;
  readonly root: number;
  readonly pages: number;
  readonly txid: number;
}

export class BoltFile {
  readonly #read: ReadBytes;
  readonly #meta: Meta;

  private constructor(read: ReadBytes, meta: Meta) {
    this.#read = read;
    this.#meta = meta;
  }

  static async open(read: ReadBytes, fileBytes: number): Promise<BoltFile> {
    const first = decodeMeta(await read(0, META.end));
    const second = decodeMeta(await read(first.pageBytes, META.end));
    const meta = second.txid > first.txid ? second : first;
    const bytes = meta.pages * meta.pageBytes;
    if (fileBytes < bytes) throw new DamagedError(`the file ends after ${fileBytes} of ${bytes} bytes`);
    return new BoltFile(read, meta);
  }

  /** The entries of a top-level bucket, in the order of their keys. */
  async *entries(bucket: string): AsyncGenerator<BoltEntry, void> {
    const visited = new Set<number>();
    for await (const [name, value] of this.#walk(this.#meta.root, visited, 0)) {
      if (name.toString('latin1') !== bucket) continue;
      const root = readInteger(slice(value, 0, BUCKET_HEADER_BYTES), 0);
      yield* root === 0 ? decodeLeaf(value.subarray(BUCKET_HEADER_BYTES)) : this.#walk(root, visited, 0);
      return;
    }
    throw new DamagedError(`it has no bucket "${bucket}"`);
  }

  async *#walk(id: number, visited: Set<number>, depth: number): AsyncGenerator<BoltEntry, void> {
    if (visited.has(id) || depth > DEPTH_MAX) throw new DamagedError(`page ${id} is not part of a tree`);
    visited.add(id);
    const page = await this.#readPage(id);
    if (page.readUInt16LE(8) !== BRANCH_PAGE) yield* decodeLeaf(page);
    else
      for (const at of elementOffsets(page)) yield* this.#walk(readInteger(page, at + 8), visited, depth + 1);
  }

  async #readPage(id: number): Promise<Buffer> {
    const { pageBytes, pages } = this.#meta;
    if (id >= pages) throw new DamagedError(`page ${id} is past the end of the file`);
    const first = await this.#read(id * pageBytes, pageBytes);
    const spanned = 1 + slice(first, 0, PAGE_HEADER_BYTES).readUInt32LE(12);
    if (readInteger(first, 0) !== id || id + spanned > pages)
      throw new DamagedError(`page ${id} has an invalid header`);
    return spanned === 1 ? first : this.#read(id * pageBytes, spanned * pageBytes);
  }
}

function decodeMeta(page: Buffer): Meta {
  const isIntact =
    page.length === META.end &&
    isBoltFile(page) &&
    page.readUInt32LE(META.version) === VERSION &&
    page.readBigUInt64LE(META.checksum) === fnv1a(page.subarray(META.magic, META.checksum));
  if (!isIntact) throw new DamagedError('invalid header');
  return {
    pageBytes: page.readUInt32LE(META.pageBytes),
    root: readInteger(page, META.root),
    pages: readInteger(page, META.pages),
    txid: readInteger(page, META.txid),
  };
}

function decodeLeaf(page: Buffer): BoltEntry[] {
  const offsets = elementOffsets(page);
  if (page.readUInt16LE(8) !== LEAF_PAGE) throw new DamagedError('unknown page type');
  return offsets.map((at) => {
    const keyAt = at + page.readUInt32LE(at + 4);
    const keyBytes = page.readUInt32LE(at + 8);
    return [slice(page, keyAt, keyBytes), slice(page, keyAt + keyBytes, page.readUInt32LE(at + 12))];
  });
}

function elementOffsets(page: Buffer): number[] {
  const length = slice(page, 0, PAGE_HEADER_BYTES).readUInt16LE(10);
  slice(page, PAGE_HEADER_BYTES, length * ELEMENT_BYTES);
  return Array.from({ length }, (_, index) => PAGE_HEADER_BYTES + index * ELEMENT_BYTES);
}

function slice(page: Buffer, at: number, length: number): Buffer {
  if (at + length > page.length) throw new DamagedError('an entry extends past its page');
  return page.subarray(at, at + length);
}

const readInteger = (bytes: Buffer, at: number): number => Number(bytes.readBigUInt64LE(at));

/** The 64-bit FNV-1a hash. */
export function fnv1a(bytes: Buffer): bigint {
  return bytes.reduce(
    (hash, byte) => BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n),
    0xcbf2_9ce4_8422_2325n,
  );
}
