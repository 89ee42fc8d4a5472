/** The `Watch` service: many watches on one stream, each with an id. */

import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { bytesOfKey } from '../../api/byte-keys.js';
import { etcdRevisionOf, indexOfRevision } from '../../kv/keys/etcd-revision.js';
import { ServiceError, type NodeStatusSource, type WatchItem, type WatchQuery } from '../service/service.js';
import { rangeContains } from '../../kv/rows.js';
import { keysOf, prefixOf } from './keys.js';
import { type Event, entryOf, keyValueOf, revisionOfEvent } from './kv/entries.js';
import type { Call } from './protocol/call.js';
import { ENUMS, type Message, type Received } from './protocol/messages.js';
import type { Handlers } from './protocol/methods.js';
import { EtcdError, UNAVAILABLE, etcdErrorOf } from './protocol/status.js';

type CreateRequest = Received<'WatchCreateRequest'>;
type CutOff = WatchItem & { readonly type: 'cut-off' };
type Send = (response: Message<'WatchResponse'>) => Promise<void>;

/** The query for the store, and a filter for ranges that a query can't express. */
interface WatchTarget {
  readonly query: WatchQuery;
  readonly includes: (key: string) => boolean;
}

/** A response is sent at this many events, but never in the middle of a revision. */
const EVENTS_MAX = 1000;
/** The id in a response that concerns no particular watch. */
const NO_WATCH = -1;

export function watchHandlers(service: NodeStatusSource): Handlers {
  return {
    async 'etcdserverpb.Watch/Watch'(requests, send, call) {
      const { signal } = call;
      const stream = new WatchStream(service, send, call);
      const readRequests = async (): Promise<void> => {
        for await (const request of requests) {
          const { create_request: create, cancel_request: cancel, progress_request: progress } = request;
          if (create !== null) await stream.create(create);
          else if (cancel !== null) await stream.cancel(cancel.watch_id);
          else if (progress !== null) await send({ watch_id: NO_WATCH });
        }
      };
      try {
        // A client that has sent its last request still receives events.
        const ended = readRequests().then(async () => {
          if (!signal.aborted) await once(signal, 'abort');
        });
        await Promise.race([ended, stream.failed]);
      } finally {
        stream.close();
      }
    },
  };
}

class WatchStream {
  readonly #service: NodeStatusSource;
  readonly #send: Send;
  readonly #call: Call;
  readonly #open = new Map<number, AbortController>();
  #nextId = 0;
  #fail: (error: Error) => void = () => undefined;
  /** Rejects when the stream can't continue. */
  readonly failed: Promise<never>;

  constructor(service: NodeStatusSource, send: Send, call: Call) {
    this.#service = service;
    this.#send = send;
    this.#call = call;
    this.failed = new Promise((_resolve, reject) => (this.#fail = reject));
    this.failed.catch(() => undefined);
  }

  async create(request: CreateRequest): Promise<void> {
    const id = request.watch_id === 0 ? this.#freeId() : request.watch_id;
    // Taken first, so that changes made while the watch starts are among its events.
    const header = { revision: this.#service.etcdRevision() };
    if (this.#open.has(id)) {
      // As in etcd, the refusal has no id, and the watch that has this one continues.
      await this.#send({
        header,
        watch_id: NO_WATCH,
        created: true,
        canceled: true,
        cancel_reason: DUPLICATE_ID,
      });
      return;
    }
    const end = new AbortController();
    this.#open.set(id, end);
    try {
      const { query, includes } = targetOf(request);
      const { start_revision: start, prev_kv: wantsPrevious } = request;
      const from = start === 0 ? undefined : { after: Math.max(0, indexOfRevision(start) - 1), n: 0 };
      const fullQuery = wantsPrevious ? { ...query, previous: true } : query;
      const items = await this.#call.service.watch(fullQuery, from, end.signal);
      await this.#send({ header, watch_id: id, created: true });
      const isWanted = (item: Event): boolean =>
        revisionOfEvent(item) >= start && includes(item.change.key) && !isFiltered(request, item);
      void this.#forward(id, items, isWanted, request.progress_notify, end.signal);
    } catch (error) {
      const reason = reasonOf(error);
      // A cancelled watch ends for good, whereas clients resume a failed stream.
      if (this.#call.signal.aborted || etcdErrorOf(error)?.code === UNAVAILABLE) throw error;
      await this.#send({ header, watch_id: id, created: true });
      await this.#end(id, header, reason);
    }
  }

  async cancel(id: number): Promise<void> {
    if (this.#open.has(id)) await this.#end(id, {}, {});
  }

  close(): void {
    for (const end of this.#open.values()) end.abort();
    this.#open.clear();
  }

  async #end(id: number, header: Message<'ResponseHeader'>, why: Message<'WatchResponse'>): Promise<void> {
    this.#open.get(id)?.abort();
    this.#open.delete(id);
    await this.#send({ header, watch_id: id, canceled: true, ...why });
  }

  #freeId(): number {
    while (this.#open.has(this.#nextId)) this.#nextId += 1;
    return this.#nextId++;
  }

  /** Sends events until the watch ends. All events of a revision are in one response. */
  async #forward(
    id: number,
    items: AsyncGenerator<WatchItem, void>,
    isWanted: (item: Event) => boolean,
    reportsProgress: boolean,
    end: AbortSignal,
  ): Promise<void> {
    let events: Event[] = [];
    const flush = async (): Promise<void> => {
      const header = { revision: Math.max(...events.map(revisionOfEvent)) };
      const batch = events.map(toEtcdEvent);
      events = [];
      await this.#send({ header, watch_id: id, events: batch });
    };
    try {
      let next = items.next();
      while (!end.aborted) {
        // Collects the events that are ready before the next turn of the event loop.
        const result = await (events.length === 0 ? next : Promise.race([next, nextTurn(undefined)]));
        if (result === undefined) {
          await flush();
          continue;
        }
        if (result.done === true) return;
        next = items.next();
        const item = result.value;
        if (item.type === 'event') {
          const last = events.at(-1);
          const isNewRevision = last === undefined || revisionOfEvent(item) !== revisionOfEvent(last);
          if (isNewRevision && events.length >= EVENTS_MAX) await flush();
          if (isWanted(item)) events.push(item);
          continue;
        }
        if (events.length > 0) await flush();
        if (item.type === 'cut-off') {
          await this.#cutOff(id, item);
          return;
        }
        if (reportsProgress)
          await this.#send({ header: { revision: lastRevisionOf(item.seen) }, watch_id: id });
      }
    } catch (error) {
      if (!end.aborted) this.#fail(error instanceof Error ? error : new Error(String(error)));
    } finally {
      void items.return();
    }
  }

  /** Fails the stream if another node could continue the watch; cancels it if it was compacted. */
  async #cutOff(id: number, { why, seen, oldest = 0 }: CutOff): Promise<void> {
    if (why !== 'revision-compacted') throw new ServiceError(why, 'the watch ends here');
    const compacted = new ServiceError('revision-compacted', '', { oldestRevision: oldest });
    await this.#end(id, { revision: lastRevisionOf(seen) }, reasonOf(compacted));
  }
}

const DUPLICATE_ID = 'etcdserver: mvcc: duplicate watch ID provided on the WatchStream';

/** Why a watch is cancelled. Rethrows an internal error. */
function reasonOf(error: unknown): Message<'WatchResponse'> {
  const known = etcdErrorOf(error);
  if (known === undefined) throw error;
  const oldest = error instanceof ServiceError ? error.details.oldestRevision : undefined;
  return {
    cancel_reason: known.message,
    ...(oldest !== undefined && { compact_revision: etcdRevisionOf({ revision: oldest, commandIndex: 0 }) }),
  };
}

/** The highest etcd revision that a change in this log entry can have. */
function lastRevisionOf(revision: number): number {
  return etcdRevisionOf({ revision: revision + 1, commandIndex: -1 });
}

function isFiltered({ filters }: CreateRequest, { change }: Event): boolean {
  const { NOPUT, NODELETE } = ENUMS.FilterType;
  return filters.includes(change.kind === 'put' ? NOPUT : NODELETE);
}

function toEtcdEvent(item: Event): Message<'Event'> {
  const { change } = item;
  const entry = entryOf(item);
  const previous = change.replaced && { prev_kv: keyValueOf(change.replaced) };
  if (entry !== undefined) return { type: ENUMS.EventType.PUT, kv: keyValueOf(entry), ...previous };
  return {
    type: ENUMS.EventType.DELETE,
    kv: { key: bytesOfKey(change.key), mod_revision: revisionOfEvent(item) },
    ...previous,
  };
}

/** An empty key stands for the first possible key. */
function targetOf({ key, range_end: rangeEnd }: CreateRequest): WatchTarget {
  const first = key.length === 0 ? Buffer.alloc(1) : key;
  const keys = keysOf(first, rangeEnd);
  if (keys === 'none') throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: mvcc: watcher range is empty');
  if ('key' in keys) return { query: keys, includes: () => true };
  const prefix = prefixOf(first, rangeEnd);
  if (prefix !== undefined) return { query: { prefix }, includes: () => true };
  return { query: { prefix: '' }, includes: (name) => rangeContains(keys, name) };
}
