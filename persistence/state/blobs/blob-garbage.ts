/**
 * Counts the garbage in each blob file, and chooses the files to collect. The counts are only
 * hints: the rows of a file are looked up before it is removed.
 */

import type { BlobLocation } from './blob-files.js';

interface Counts {
  readonly bytes: number;
  garbageBytes: number;
}

export class BlobGarbage {
  readonly #files = new Map<number, Counts>();
  /** Files without live blobs, and those from before the start, whose garbage is unknown. */
  readonly #due: Set<number>;
  /** Files that are at least half garbage, in the order in which they became so. */
  readonly #sparse = new Set<number>();
  readonly #sparseMax: number;

  /**
   * @param sparseMax how many sparse files may wait. Blobs are usually deleted in the order in
   *   which they were written, so waiting often avoids rewriting the rest of a file.
   */
  constructor(existing: readonly number[], sparseMax: number) {
    this.#due = new Set(existing);
    this.#sparseMax = sparseMax;
  }

  get hasFiles(): boolean {
    return this.#files.size + this.#due.size > 0;
  }

  get isDue(): boolean {
    return this.#due.size > 0 || this.#sparse.size > this.#sparseMax;
  }

  /** Adds a file that is mostly live. */
  add(file: number, bytes: number, garbageBytes = 0): void {
    this.#files.set(file, { bytes, garbageBytes });
  }

  /** No row refers to this blob any more. */
  release({ file, bytes }: BlobLocation): void {
    const counts = this.#files.get(file);
    if (counts === undefined) return;
    counts.garbageBytes += bytes;
    if (counts.garbageBytes >= counts.bytes) {
      this.#sparse.delete(file);
      this.#due.add(file);
    } else if (2 * counts.garbageBytes >= counts.bytes) this.#sparse.add(file);
  }

  /** Makes the sparse files due. */
  expedite(): void {
    for (const file of this.#sparse) this.#due.add(file);
    this.#sparse.clear();
  }

  /** Returns the next file to collect, and forgets it; undefined if none is due. */
  take(): number | undefined {
    const [file] = this.#due.size > 0 ? this.#due : this.#sparse;
    if (file === undefined || !this.isDue) return undefined;
    this.forget(file);
    return file;
  }

  /** Returns false if the file is unknown, since it was collected. */
  forget(file: number): boolean {
    const wasKnown = [this.#due, this.#sparse, this.#files].map((files) => files.delete(file));
    return wasKnown.includes(true);
  }

  /** The files with any garbage, however little. Those with the most come first. */
  list(): readonly (Counts & { readonly file: number })[] {
    return [...this.#files]
      .map(([file, counts]) => ({ file, ...counts }))
      .filter(({ garbageBytes }) => garbageBytes > 0)
      .sort((a, b) => b.garbageBytes - a.garbageBytes);
  }
}
