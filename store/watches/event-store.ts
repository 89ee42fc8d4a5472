/**
 * Reads what watches need from the state: pages of the history, and previous values. Watches share
 * the results, so that each event is also encoded only once.
 */

import { shuttingDown } from '../../api/service-error.js';
import { encodeKey } from '../../state-machine/kv/key-order.js';
import { lastEtcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { countAllChanges, type PendingDelete } from '../../state-machine/kv/layout/pending-deletes.js';
import { KEY_ROWS } from '../../state-machine/kv/rows.js';
import type { Index } from '../../raft/entry.js';
import type { ChangeEvent, WatchPosition } from '../changes.js';
import type { StoreInternals } from '../internals.js';
import { decodeEntry } from '../reads/entries.js';
import { readHistory, type HistoryPage } from '../history/history-reader.js';
import type { StateReads } from '../reads/state-reads.js';
import { includes, type Group } from './watch-index.js';

/** Pages that are kept for other watches at the same position. */
const PAGES_MAX = 16;
/** How many reads at one position may be filtered for one group, before one shared page is read. */
const OWN_PAGES_MAX = 4;
/** Reads of the state in progress; further ones wait. */
const READS_MAX = 8;
/** How often a read checks whether a snapshot has been installed. */
const INSTALL_POLL_MS = 100;

export type EventPage =
  | {
      readonly status: 'complete';
      readonly events: readonly { readonly encodedKey: string; readonly event: ChangeEvent }[];
      /** The keys of the writes that `events` lacks because they were erased. */
      readonly erasedKeys: readonly string[];
      readonly end: WatchPosition;
    }
  | Extract<HistoryPage, { readonly status: 'compacted' }>;

/**
 * The node's state when a page was requested. The page may lack changes of these or later deletes.
 */
interface PageDate {
  readonly at: Index;
  readonly pendingDeletes: readonly PendingDelete[];
}

export type DatedPage = EventPage & PageDate;

export interface PageRequest {
  readonly from: WatchPosition;
  readonly withPrevious: boolean;
  /** See `WatchQuery`; 0: none. */
  readonly startEtcdRevision: number;
  /** The events of other keys may be left out. */
  readonly group?: Group<unknown>;
}

interface KeptPage {
  /** The applied index at which it was requested. */
  readonly at: Index;
  /** How many pages have been read at its position. */
  readonly reads: number;
  /** Undefined if it has the events of all keys. */
  readonly group: Group<unknown> | undefined;
  readonly page: Promise<DatedPage>;
}

export interface EventStoreParts {
  readonly store: Omit<
    StoreInternals<'whenApplied' | 'isAbandoned' | 'awaitsSnapshot' | 'isCutOff' | 'schedule' | 'wakeTasks'>,
    'continuedIndex' | 'keyCounts' | 'now'
  >;
  readonly readPage: (request: PageRequest) => Promise<EventPage>;
  readonly readBlobs: StateReads['blobs'];
}

/** Promises reject with `shutting-down` once the node has stopped. */
export class EventStore {
  readonly #parts: EventStoreParts;
  /** By position; the oldest first. */
  readonly #pages = new Map<string, KeptPage>();
  /** Undefined: the previous value has been compacted. */
  readonly #withPrevious = new WeakMap<ChangeEvent, Promise<ChangeEvent | undefined>>();
  readonly #waiting = new Set<() => void>();
  #reads = 0;

  constructor(parts: EventStoreParts) {
    this.#parts = parts;
  }

  /**
   * The next events after a position that is before the applied index. The first few groups of
   * watches at a position each read only their own keys' values. Later groups share one page with
   * all values.
   *
   * @param notBefore the page must be read at this applied index or later, so that it reflects
   *   compactions up to then
   */
  page(request: Required<PageRequest>, notBefore: Index = request.from.seen + 1): Promise<DatedPage> {
    const { from, withPrevious, startEtcdRevision } = request;
    const start = startEtcdRevision > lastEtcdRevisionOf(from.seen) ? startEtcdRevision : 0;
    const name = `${from.seen}.${from.n ?? 0} ${start} ${withPrevious}`;
    const kept = this.#pages.get(name);
    const isFresh = kept !== undefined && kept.at >= notBefore;
    if (isFresh && (kept.group === undefined || kept.group === request.group)) return kept.page;
    const reads = (kept?.reads ?? 0) + 1;
    const group = reads <= OWN_PAGES_MAX ? request.group : undefined;
    const query = { from, withPrevious, startEtcdRevision: start, ...(group && { group }) };
    const { appliedIndex: at, pendingDeletes } = this.#parts.store;
    const page = this.#read(() => this.#parts.readPage(query)).then((read) =>
      addDate(read, { at, pendingDeletes }),
    );
    this.#pages.set(name, { at, reads, group, page });
    for (const oldest of this.#pages.keys()) if (this.#pages.size > PAGES_MAX) this.#pages.delete(oldest);
    return page;
  }

  dropPages(): void {
    this.#pages.clear();
  }

  /**
   * Adds `replaced` to events from the applier; undefined if one of the changes has been compacted.
   */
  async addPrevious(events: readonly ChangeEvent[]): Promise<readonly ChangeEvent[] | undefined> {
    const fresh = events.filter((event) => hasPrevious(event) && !this.#withPrevious.has(event));
    if (fresh.length > 0) {
      const blobs = this.#read(() => this.#parts.readBlobs(fresh.map(({ change }) => change.previous)));
      for (const event of fresh) {
        const { change } = event;
        const complete = blobs.then((found) => {
          const replaced = change.previous && decodeEntry(change.key, change.previous, found);
          if (replaced === undefined || 'missingBlob' in replaced) return undefined;
          return { ...event, change: { replaced, ...change } };
        });
        this.#withPrevious.set(event, complete);
      }
    }
    const all = await Promise.all(events.map(async (event) => this.#withPrevious.get(event) ?? event));
    return all.every((event) => event !== undefined) ? all : undefined;
  }

  async #read<T>(read: () => Promise<T>): Promise<T> {
    if (this.#reads < READS_MAX) this.#reads += 1;
    else await new Promise<void>((resolve) => this.#waiting.add(resolve));
    try {
      return await this.#readWholeState(read);
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#reads -= 1;
      else {
        this.#waiting.delete(next);
        next();
      }
    }
  }

  /**
   * Retries a read that overlaps a snapshot install, whose missing history would look like no
   * changes.
   */
  async #readWholeState<T>(read: () => Promise<T>): Promise<T> {
    const { store } = this.#parts;
    for (;;) {
      if (store.isStopped || store.host.isAbandoned()) throw shuttingDown();
      if (!store.host.awaitsSnapshot()) {
        const result = await read();
        if (!store.host.awaitsSnapshot()) return result;
      }
      await store.host.whenApplied(store.appliedIndex + 1, INSTALL_POLL_MS);
    }
  }
}

function addDate(page: EventPage, date: PageDate): DatedPage {
  if (page.status === 'compacted' || date.pendingDeletes.length === 0) return { ...page, ...date };
  const events = page.events.map(({ encodedKey, event }) => ({
    encodedKey,
    event: { ...event, of: countAllChanges(date.pendingDeletes, event.revision) ?? event.of },
  }));
  return { ...page, ...date, events };
}

function hasPrevious({ change: { previous } }: ChangeEvent): boolean {
  return previous !== undefined && previous.length > 0;
}

export async function readEventPage(state: StateReads, request: PageRequest): Promise<EventPage> {
  const { from, withPrevious, startEtcdRevision, group } = request;
  const page = await readHistory(state, {
    after: from.seen,
    n: from.n,
    withPrevious,
    ...(startEtcdRevision > 0 && { from: startEtcdRevision }),
    ...(group && { isWanted: (key) => includes(group, encodeKey(key)) }),
    keyRow: group !== undefined && group.end === undefined ? KEY_ROWS.gte + group.start : undefined,
  });
  if (page.status === 'compacted') return page;
  const events = page.events.map((event) => ({
    encodedKey: encodeKey(event.change.key),
    event: { type: 'event', ...event } as const,
  }));
  const { through: seen, n, erasedKeys } = page;
  return { status: 'complete', events, erasedKeys, end: n === 0 ? { seen } : { seen, n } };
}
