/**
 * Tracks which encryption keys a restore of the newest moment needs: the key of the newest full
 * backup, and the keys of the segments after it. The objects themselves are the record, so a
 * rotation is also noticed after a restart or a change of leader.
 */

import type { Index } from '../../raft/entry.js';
import { FILE_HEADER_BYTES, keyIdOf } from '../../snapshot/encryption/encrypted-file.js';
import type { Catalog } from '../catalog.js';
import { ArchiveError } from '../errors.js';
import type { SegmentObject } from '../names.js';
import type { Target, TargetCall } from '../targets/target.js';
import type { ArchiverParts } from './parts.js';
import type { Attempt } from './stall-timeout.js';

/** Bounds the requests of a new leader after many elections. The newest segments are read. */
const UNREAD_SEGMENTS_MAX = 16;
/** An object that can't be read counts as having another key, so a full backup replaces it. */
const UNKNOWN_KEY = 'unknown';

export class KeyUsage {
  readonly #parts: ArchiverParts;
  readonly #catalog: Catalog;
  /** For each key id, the last entry of the segments that use the key. */
  readonly #lastIndexes = new Map<string, Index>();
  #full: { readonly name: string; readonly keyId: string | undefined } | undefined;
  #unread: readonly SegmentObject[] = [];

  constructor(parts: ArchiverParts, catalog: Catalog) {
    this.#parts = parts;
    this.#catalog = catalog;
  }

  /** Whether the newest moment is known to need a key other than the current one. */
  get needsOtherKey(): boolean {
    const full = this.#catalog.fullBackups.at(-1);
    if (full === undefined || !this.#isResponsible) return false;
    const currentId = this.#parts.keys()?.current?.id;
    const isOther = (id: string | undefined): boolean => id !== undefined && id !== currentId;
    if (this.#full?.name === full.name && isOther(this.#full.keyId)) return true;
    return [...this.#lastIndexes].some(([id, index]) => isOther(id) && index > full.index);
  }

  /** Whether `readHeaders` has objects to read. */
  get hasUnread(): boolean {
    const isFullUnread = this.#full?.name !== this.#catalog.fullBackups.at(-1)?.name;
    return this.#isResponsible && (isFullUnread || this.#unread.length > 0);
  }

  /** A deposed leader may still have the old key, and must not undo its successor's rotation. */
  get #isResponsible(): boolean {
    return this.#parts.keys() !== undefined && this.#parts.log.isLeading;
  }

  noteFullBackup(name: string, keyId: string | undefined): void {
    this.#full = { name, keyId };
  }

  noteSegment(index: Index, keyId: string | undefined): void {
    if (keyId !== undefined) this.#lastIndexes.set(keyId, Math.max(index, this.#lastIndexes.get(keyId) ?? 0));
  }

  /** Queues another leader's segment for `readHeaders`, so that shipping does not wait for it. */
  addUnread(segment: SegmentObject): void {
    this.#unread = [...this.#unread, segment].slice(-UNREAD_SEGMENTS_MAX);
  }

  async readHeaders(attempt: Attempt): Promise<void> {
    const full = this.#catalog.fullBackups.at(-1);
    if (full === undefined) this.#full = undefined;
    else if (full.name !== this.#full?.name)
      this.noteFullBackup(full.name, await this.#readKeyId(full.name, attempt));
    for (const segment of this.#unread) {
      this.noteSegment(segment.index, await this.#readKeyId(segment.name, attempt));
      this.#unread = this.#unread.filter((other) => other !== segment);
    }
  }

  /** Resolves with undefined if the object is not encrypted. */
  async #readKeyId(name: string, { signal, progress }: Attempt): Promise<string | undefined> {
    progress();
    try {
      return await readKeyId(this.#parts.target, name, { signal });
    } catch {
      signal.throwIfAborted();
      return UNKNOWN_KEY;
    }
  }
}

/** Resolves with undefined if the object is not encrypted. */
export async function readKeyId(target: Target, name: string, call: TargetCall): Promise<string | undefined> {
  const chunks = await target.get(name, call);
  if (chunks === undefined) throw new ArchiveError('unavailable', `${name} is gone from ${target.location}`);
  let start = Buffer.alloc(0);
  for await (const chunk of chunks) {
    start = Buffer.concat([start, chunk]);
    if (start.length >= FILE_HEADER_BYTES) break;
  }
  return keyIdOf(start.subarray(0, FILE_HEADER_BYTES));
}
