/**
 * Each transaction writes its events to one key of their queue, so that key's history is the event
 * stream. An event's id is the revision plus the event's position in that revision.
 */

import type { EntryRaw } from 'bullmq';
import { SKIPPED_REVISIONS } from '../../../api/limits.js';
import type { CompactedError } from '../../errors.js';
import type { WatchEvent } from '../../types.js';
import { errors, translateError } from './errors.js';
import { keys } from './layout.js';
import { PART_EVENT, type QueueEvent } from './store/engine.js';
import { countParts } from './store/parts.js';
import type { Store } from './store/store.js';

interface Position {
  readonly revision: bigint;
  readonly position: number;
}

export class EventReader {
  readonly #store: Store;
  readonly #key: string;
  readonly #closed = new AbortController();
  /** The first event that has not been returned. */
  #next: Position | undefined;
  /** The cluster that the revision in `#next` belongs to. */
  #cluster: object;
  /** The cluster was replaced, so no event is missed if its history begins after `#next`. */
  #wantsAll = false;
  #start: Promise<bigint> | undefined;
  #changes: AsyncIterator<WatchEvent> | undefined;
  /** The parts of long fields, collected for the events that follow them. */
  #parts: unknown[] = [];

  constructor(store: Store, queue: string) {
    this.#store = store;
    this.#key = keys.events(queue);
    this.#cluster = store.engine.cluster;
  }

  /** Sets the revision from which events count as new. */
  async start(): Promise<bigint> {
    const read = async () => {
      const revision = await this.#readRevision();
      if (this.#next === undefined) this.#cluster = this.#store.engine.cluster;
      return revision + 1n;
    };
    try {
      return await (this.#start ??= read());
    } catch (error) {
      this.#start = undefined;
      throw error;
    }
  }

  /** Waits for more events. Only the first call uses `lastId`, where `$` means "from now on". */
  async read(lastId: string): Promise<EntryRaw[]> {
    const { signal } = this.#closed;
    try {
      this.#next ??= await this.#locate(lastId);
      if (this.#changes === undefined) this.#next = await this.#followCluster(this.#next);
      const { revision, position } = this.#next;
      this.#changes ??= this.#store.kv.watch({ key: this.#key }, { fromRevision: String(revision), signal });
      const next = await this.#changes.next();
      if (next.done === true)
        throw new Error('the client was closed while QueueEvents was using it; close QueueEvents first');
      this.#wantsAll = false;
      const change = next.value;
      if (change.type === 'delete') return [];
      const events = JSON.parse(change.value) as QueueEvent[];
      if (events[0]?.['event'] === PART_EVENT) {
        this.#parts.push(events[0]['text']);
        return [];
      }
      this.#next = { revision: BigInt(change.revision) + 1n, position: 0 };
      return this.#toEntries(events, change.revision).slice(
        BigInt(change.revision) === revision ? position : 0,
      );
    } catch (error) {
      this.#changes = undefined;
      this.#parts = [];
      if (signal.aborted) return [];
      const { oldestRevision } = error as Partial<CompactedError>;
      if (oldestRevision === undefined) throw translateError(error);
      const wantsAll = this.#wantsAll || this.#next?.revision === 1n;
      this.#next = { revision: BigInt(oldestRevision), position: 0 };
      if (wantsAll) return [];
      throw new Error('some events were missed because they are older than watch.historyTime', {
        cause: error,
      });
    }
  }

  async #readRevision(): Promise<bigint> {
    return BigInt((await this.#store.engine.transact([], [{ op: 'get', key: this.#key }])).revision);
  }

  /**
   * Finds where to continue after the cluster was replaced. A cluster that was restored, or
   * recovered from a surviving node, may have the old events in its history, and its own events
   * follow a jump in revisions. A cluster without such a jump started empty, so all its events are
   * new.
   */
  async #followCluster(next: Position): Promise<Position> {
    // The read also makes the client notice a replacement.
    const current = await this.#readRevision();
    const { cluster } = this.#store.engine;
    if (cluster === this.#cluster) return next;
    this.#cluster = cluster;
    this.#wantsAll = true;
    return current >= SKIPPED_REVISIONS && current >= next.revision ? next : { revision: 1n, position: 0 };
  }

  #toEntries(events: readonly QueueEvent[], revision: string): EntryRaw[] {
    const join = (field: unknown) => this.#parts.splice(0, countParts(field)).join('') || String(field);
    return events.map((event, at) => [`${revision}-${at}`, Object.entries(event).flat().map(join)]);
  }

  async #locate(lastId: string) {
    if (lastId === '$') return { revision: await this.start(), position: 0 };
    const [, revision, position = '0'] = /^(\d+)(?:-(\d+))?$/.exec(lastId) ?? [];
    if (revision === undefined)
      throw errors.unsupported(`the lastEventId ${lastId}`, 'use the id of an event');
    return revision === '0'
      ? { revision: 1n, position: 0 }
      : { revision: BigInt(revision), position: Number(position) + 1 };
  }

  close(): void {
    this.#closed.abort();
  }
}
