/**
 * The snapshots of a node: complete ones, at most one that is being received, and those that are
 * being written, which have a temporary name until they are complete and durable. Only the rename
 * creates a snapshot, so a crash leaves no partial one.
 */

import type { FileEntry, SnapshotDirectory } from './directory.js';
import { SnapshotError, snapshotErrorOf } from './errors.js';
import type { SnapshotFile, SnapshotId, SnapshotIdentity } from './snapshot-id.js';
import { parseSnapshotId, snapshotId } from './snapshot-id.js';

const COMPLETE = '.snap';
const PARTIAL = '.part';
const INCOMING = '.incoming';

/**
 * Files are synced at this interval, so that the log's fsync never waits for a whole snapshot to be
 * written.
 */
export const SYNC_BYTES = 4 * 1024 * 1024;

export interface IncomingOffer extends SnapshotIdentity {
  readonly totalBytes: number;
}

/**
 * Opens a store, and removes what a crash has left: temporary files, and all but the latest
 * unfinished transfer.
 */
export async function openSnapshotStore(directory: SnapshotDirectory): Promise<SnapshotStore> {
  const listed = await directory.list();
  const unfinished = listed.flatMap(incomingOf).toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const kept = unfinished.at(-1);
  for (const { name } of listed) {
    const isLeftover = name.endsWith(PARTIAL) || (name.endsWith(INCOMING) && name !== kept?.name);
    if (isLeftover) await directory.remove(name);
  }
  return new SnapshotStore(directory, listed.flatMap(completeOf), kept);
}

function completeOf({ name, bytes }: FileEntry): SnapshotFile[] {
  const id = name.slice(0, -COMPLETE.length);
  const identity = name.endsWith(COMPLETE) ? parseSnapshotId(id) : undefined;
  return identity === undefined ? [] : [{ id, bytes, ...identity }];
}

interface Unfinished extends FileEntry {
  readonly offer: IncomingOffer;
}

function incomingOf({ name, bytes }: FileEntry): Unfinished[] {
  const [, id = '', total] = /^([^.]*)\.(\d{1,16})\.incoming$/.exec(name) ?? [];
  const identity = parseSnapshotId(id);
  const totalBytes = Number(total);
  if (identity === undefined || !Number.isSafeInteger(totalBytes)) return [];
  return [{ name, bytes, offer: { ...identity, totalBytes } }];
}

/** Called when a file is complete, or removed. */
type OnEnd = (complete: SnapshotFile | undefined) => void;

export class SnapshotStore {
  readonly #directory: SnapshotDirectory;
  readonly #files: Map<SnapshotId, SnapshotFile>;
  readonly #pins = new Map<SnapshotId, Set<symbol>>();
  /** Removed snapshots that are still pinned. */
  readonly #removeWhenUnpinned = new Set<SnapshotId>();
  #created = 0;
  #incoming: IncomingSnapshot | undefined;

  constructor(
    directory: SnapshotDirectory,
    files: readonly SnapshotFile[],
    unfinished: Unfinished | undefined,
  ) {
    this.#directory = directory;
    this.#files = new Map(files.map((file) => [file.id, file]));
    if (unfinished !== undefined) this.#receive(unfinished);
  }

  /** Complete snapshots, oldest first. */
  list(): readonly SnapshotFile[] {
    return [...this.#files.values()].sort(
      (a, b) => a.position.index - b.position.index || (a.id < b.id ? -1 : 1),
    );
  }

  create(): SnapshotWriter {
    this.#created += 1;
    const name = `${this.#created}${PARTIAL}`;
    return new SnapshotWriter(this.#directory, { name, bytes: 0 }, this.#written);
  }

  read(id: SnapshotId, offset: number, bytes: number): Promise<Buffer> {
    return this.#directory.read(id + COMPLETE, offset, bytes);
  }

  /**
   * Removes a snapshot from the list at once; a pinned one stays readable, and its file is removed
   * with the last pin. Rejects if there is none.
   */
  async remove(id: SnapshotId): Promise<void> {
    if (!this.#files.delete(id)) throw new SnapshotError('io', `snapshot ${id} does not exist`);
    if (this.#pins.has(id)) this.#removeWhenUnpinned.add(id);
    else await this.#directory.remove(id + COMPLETE);
  }

  /**
   * Keeps the file until the returned function is called; pins are counted. Undefined if there is
   * none.
   */
  pin(id: SnapshotId): (() => void) | undefined {
    if (!this.#files.has(id)) return undefined;
    const pins = this.#pins.get(id) ?? new Set();
    const pin = Symbol();
    this.#pins.set(id, pins.add(pin));
    return () => {
      if (!pins.delete(pin) || pins.size > 0) return;
      this.#pins.delete(id);
      if (this.#removeWhenUnpinned.delete(id))
        void this.#directory.remove(id + COMPLETE).catch(snapshotErrorOf);
    };
  }

  isPinned(id: SnapshotId): boolean {
    return this.#pins.has(id);
  }

  /** The unfinished transfer. */
  incoming(): IncomingSnapshot | undefined {
    return this.#incoming;
  }

  /** Starts a transfer. There must be no other. */
  beginIncoming(offer: IncomingOffer): IncomingSnapshot {
    if (this.#incoming !== undefined) throw new Error('a snapshot is already being received');
    return this.#receive({ name: `${snapshotId(offer)}.${offer.totalBytes}${INCOMING}`, bytes: 0, offer });
  }

  /** The free space of the file system. */
  freeBytes(): Promise<number> {
    return this.#directory.freeBytes();
  }

  /** Waits for pending operations; nothing may be called afterwards. */
  close(): Promise<void> {
    return this.#directory.close();
  }

  #receive(file: Unfinished): IncomingSnapshot {
    this.#incoming = new IncomingSnapshot(this.#directory, file, (complete) => {
      this.#incoming = undefined;
      this.#written(complete);
    });
    return this.#incoming;
  }

  readonly #written: OnEnd = (file) => {
    if (file === undefined) return;
    this.#files.set(file.id, file);
    // The same snapshot was created or received again, and has replaced the file.
    this.#removeWhenUnpinned.delete(file.id);
  };
}

/**
 * Writes a file with one call at a time, and syncs it regularly; after a failure, only `abandon`
 * may be called.
 */
export class SnapshotWriter {
  readonly #directory: SnapshotDirectory;
  readonly #name: string;
  readonly #onEnd: OnEnd;
  #bytes: number;
  #unsynced = 0;

  constructor(directory: SnapshotDirectory, { name, bytes }: FileEntry, onEnd: OnEnd) {
    this.#directory = directory;
    this.#name = name;
    this.#bytes = bytes;
    this.#onEnd = onEnd;
  }

  /** Size so far. */
  get bytes(): number {
    return this.#bytes;
  }

  async append(data: Buffer): Promise<void> {
    await this.#directory.append(this.#name, data);
    this.#bytes += data.length;
    this.#unsynced += data.length;
    if (this.#unsynced < SYNC_BYTES) return;
    this.#unsynced = 0;
    await this.#directory.sync(this.#name);
  }

  read(offset: number, bytes: number): Promise<Buffer> {
    return this.#directory.read(this.#name, offset, bytes);
  }

  async truncate(bytes: number): Promise<void> {
    await this.#directory.truncate(this.#name, bytes);
    this.#bytes = bytes;
  }

  /** Syncs the file, and gives it its final name. */
  async finish({ position, digest }: SnapshotIdentity): Promise<SnapshotFile> {
    const file = { id: snapshotId({ position, digest }), bytes: this.#bytes, position, digest };
    await this.#directory.sync(this.#name);
    await this.#directory.rename(this.#name, file.id + COMPLETE);
    this.#onEnd(file);
    return file;
  }

  /** Removes the file. */
  async abandon(): Promise<void> {
    try {
      await this.#directory.remove(this.#name);
    } finally {
      this.#onEnd(undefined);
    }
  }
}

/** A transfer that was started. It survives restarts, so its data is verified before it resumes. */
export class IncomingSnapshot extends SnapshotWriter {
  readonly offer: IncomingOffer;

  constructor(directory: SnapshotDirectory, file: Unfinished, onEnd: OnEnd) {
    super(directory, file, onEnd);
    this.offer = file.offer;
  }
}
