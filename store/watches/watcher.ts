/**
 * One watch. The dispatcher queues its events from the moment it opens. If the watch starts in the
 * past or loses its queue, it has a gap before the queue, which it first reads from the history. A
 * gap's end is fixed, so the watch catches up under any load. If a pending delete covers its keys,
 * the watch waits there until all those deletions are in the history.
 */

import { encodeKey } from '../../state-machine/kv/key-order.js';
import type { PendingDelete } from '../../state-machine/kv/layout/pending-deletes.js';
import type { Index } from '../../raft/entry.js';
import { ServiceError } from '../../api/service-error.js';
import type { ChangeEvent, CutOff, Watch, WatchPosition, WatchQuery } from '../changes.js';
import { eventBytes, type Backlog, type Chunk, type ChunkReader } from './backlog.js';
import type { DatedPage, EventStore } from './event-store.js';
import { includes, isAffectedBy, type Group, type WatchIndex } from './watch-index.js';

/** A read of the queue ends with the event that reaches this size. */
const READ_BYTES_MAX = 256 * 1024;

/** What all watches of a dispatcher share. */
export interface WatcherContext {
  /** The changes up to this index have been queued. */
  dispatched: Index;
  /** The pending deletes as of `dispatched`. */
  pendingDeletes: readonly PendingDelete[];
  readonly index: WatchIndex<Watcher>;
  readonly backlog: Backlog;
  readonly events: EventStore;
  readonly totals: { events: number; evictions: number };
  readonly onEnd: (watcher: Watcher) => void;
}

export class Watcher implements Watch, ChunkReader {
  readonly query: WatchQuery;
  readonly etcdRevision: number;
  onReadable: (() => void) | undefined;
  erasedWrites = 0;
  readonly #context: WatcherContext;
  readonly #group: Group<Watcher>;
  /** Changes up to this revision are left out, even if this node has yet to apply them. */
  readonly #after: Index;
  /** The changes from `from` up to the revision `through` are not in the queue. */
  #gap: { from: WatchPosition; through: Index } | undefined;
  #queue: Chunk[] = [];
  /** The events of the first chunk that have been read. */
  #offset = 0;
  #end: Omit<CutOff, 'type' | keyof WatchPosition> | undefined;

  /**
   * @param from if it is beyond `context.dispatched`, it must not be in the middle of a revision
   */
  constructor(context: WatcherContext, query: WatchQuery, from: WatchPosition, etcdRevision: number) {
    this.#context = context;
    this.query = query;
    this.etcdRevision = etcdRevision;
    this.#group = context.index.add(query, this);
    this.#after = from.seen;
    if (from.seen < context.dispatched) this.#gap = { from, through: context.dispatched };
  }

  get isLagging(): boolean {
    return this.#gap !== undefined;
  }

  get isReadable(): boolean {
    if (this.#gap === undefined) return this.#queue.length > 0;
    return (
      this.#end !== undefined || this.#gap.from.seen < this.#findLastReadable(this.#context.pendingDeletes)
    );
  }

  isAffectedBy(pending: PendingDelete): boolean {
    return this.query.needsOnlyPuts !== true && isAffectedBy(this.#group, pending);
  }

  #findLastReadable(pendingDeletes: readonly PendingDelete[]): Index {
    const next = pendingDeletes.find((one) => one.revision > this.position.seen && this.isAffectedBy(one));
    return (next?.revision ?? Infinity) - 1;
  }

  get position(): WatchPosition {
    if (this.#gap !== undefined) return this.#gap.from;
    const next = this.#queue[0]?.events[this.#offset];
    const position = next === undefined ? { seen: this.#context.dispatched } : positionBefore(next);
    return position.seen < this.#after ? { seen: this.#after } : position;
  }

  enqueue(chunk: Chunk): void {
    if (this.#queue.push(chunk) === 1) this.onReadable?.();
  }

  evict(chunk: Chunk): void {
    if (this.#queue[0] !== chunk) return;
    this.#context.totals.evictions += 1;
    this.fallBehind(this.#context.dispatched);
  }

  /** Drops the queue: the changes up to `through` are to be read from the history. */
  fallBehind(through: Index, from = this.position): void {
    this.#gap = from.seen < through ? { from, through } : undefined;
    for (const chunk of this.#queue) this.#context.backlog.release(chunk);
    this.#queue = [];
    this.#offset = 0;
    this.onReadable?.();
  }

  cutOff(why: CutOff['why'], kept?: Pick<CutOff, 'oldest' | 'oldestEtcdRevision'>): void {
    if (this.#end !== undefined) return;
    this.#end = { why, ...kept };
    this.#context.index.delete(this.#group, this);
    this.#context.onEnd(this);
    // An endless gap freezes the watch's position, which the cut-off reports.
    this.fallBehind(Infinity);
  }

  close(): void {
    this.cutOff('shutting-down');
  }

  async read(through: Index = Infinity): Promise<readonly ChangeEvent[] | CutOff> {
    if (this.#end !== undefined) return { type: 'cut-off', ...this.#end, ...this.position };
    const from = this.position;
    if (from.seen >= through || !this.isReadable) return [];
    let events;
    try {
      events = await (this.#gap === undefined ? this.#readQueue(through) : this.#readGap(from, through));
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      this.cutOff('shutting-down');
    }
    if (events === undefined) {
      this.fallBehind(this.#context.dispatched, from);
      return this.read(through);
    }
    this.#context.totals.events += events.length;
    if (events.length > 0) this.query.onRead?.(events);
    return events;
  }

  /** See `EventStore.page`. */
  readPage(from: WatchPosition, notBefore?: Index): Promise<DatedPage> {
    const { previous: withPrevious = false, startEtcdRevision = 0 } = this.query;
    return this.#context.events.page(
      { from, withPrevious, startEtcdRevision, group: this.#group },
      notBefore,
    );
  }

  /** Undefined if a previous value is gone. */
  #readQueue(through: Index): readonly ChangeEvent[] | Promise<readonly ChangeEvent[] | undefined> {
    const events: ChangeEvent[] = [];
    let [finished, bytes] = [0, 0];
    while (bytes < READ_BYTES_MAX) {
      const chunk = this.#queue[finished];
      const event = chunk?.events[this.#offset];
      if (chunk === undefined || event === undefined || event.revision > through) break;
      if (event.revision > this.#after && this.#isVisible(event.change.key)) events.push(event);
      bytes += eventBytes(event);
      this.#offset += 1;
      if (this.#offset < chunk.events.length) continue;
      this.#context.backlog.release(chunk);
      this.#offset = 0;
      finished += 1;
    }
    this.#queue.splice(0, finished);
    return this.query.previous === true ? this.#context.events.addPrevious(events) : events;
  }

  /** Undefined if the watch has ended. */
  async #readGap(from: WatchPosition, through: Index): Promise<readonly ChangeEvent[] | undefined> {
    const page = await this.readPage(from);
    if (page.status === 'compacted') {
      const { oldest, oldestEtcdRevision } = page;
      this.cutOff('revision-compacted', { oldest, oldestEtcdRevision });
    }
    // The gap may have grown meanwhile.
    const gap = this.#gap;
    if (page.status === 'compacted' || this.#end !== undefined || gap === undefined) return undefined;
    const last = Math.min(gap.through, through, page.at, this.#findLastReadable(page.pendingDeletes));
    if (last <= from.seen) return [];
    gap.from = page.end.seen < last ? page.end : { seen: last };
    if (gap.from.seen === gap.through) this.#gap = undefined;
    for (const key of page.erasedKeys)
      if (includes(this.#group, encodeKey(key)) && this.#isVisible(key)) this.erasedWrites += 1;
    const events: ChangeEvent[] = [];
    for (const { encodedKey, event } of page.events) {
      if (event.revision > last) break;
      const isNew = event.revision > from.seen + 1 || event.n > (from.n ?? 0);
      if (isNew && includes(this.#group, encodedKey) && this.#isVisible(event.change.key)) events.push(event);
    }
    return events;
  }

  #isVisible(key: string): boolean {
    return this.query.isVisible?.(key) ?? true;
  }
}

function positionBefore({ revision, n }: ChangeEvent): WatchPosition {
  return n === 1 ? { seen: revision - 1 } : { seen: revision - 1, n: n - 1 };
}
