/**
 * The watches of a node. The applier hands over each change, and an index finds the watches that it
 * concerns, so the others cost a write nothing. See "Watches" in `docs/internals/state-machine.md`.
 */

import type { KeyRange } from '../../state-machine/kv/key-order.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { countAllChanges } from '../../state-machine/kv/layout/pending-deletes.js';
import type { EntryChanges } from '../../state-machine/kv/working-set.js';
import {
  CompactedError,
  lastRevisionSeen,
  type ChangeListener,
  type ChangeEvent,
  type Watch,
  type WatchPosition,
  type WatchQuery,
  type WatchLimits,
  type WatchStats,
} from '../changes.js';
import { HELD_PER_FREE } from '../../api/limits.js';
import { ServiceError, shuttingDown } from '../../api/service-error.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../host.js';
import { Backlog } from './backlog.js';
import { EventStore, type EventStoreParts } from './event-store.js';
import { WatchIndex, type Group } from './watch-index.js';
import { Watcher, type WatcherContext } from './watcher.js';

const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;
/** Watches end if two checks in a row find no leader. A single check might just hit an election. */
const LEADER_CHECK_MS = 15_000;
/**
 * A watch may start this many revisions after the newest one, and waits for it. A client that asks
 * for more probably has a revision from another cluster, and would silently miss every change.
 */
export const REVISIONS_AHEAD_MAX = 1000;

export interface DispatcherParts extends EventStoreParts {
  readonly limits: WatchLimits;
}

export class Dispatcher implements ChangeListener {
  readonly #store: DispatcherParts['store'];
  readonly #limits: WatchLimits;
  readonly #context: WatcherContext;
  readonly #watchers = new Set<Watcher>();
  readonly #countByClient = new Map<string, number>();
  #hadLostLeader = false;
  #isStopped = false;

  constructor(parts: DispatcherParts) {
    const { store, limits } = parts;
    this.#store = store;
    this.#limits = limits;
    this.#context = {
      dispatched: store.appliedIndex,
      pendingDeletes: store.pendingDeletes,
      index: new WatchIndex(),
      backlog: new Backlog(limits.backlogBytesMax ?? BACKLOG_BYTES_MAX),
      events: new EventStore(parts),
      totals: { events: 0, evictions: 0 },
      onEnd: (watcher) => {
        this.#watchers.delete(watcher);
        this.#count(watcher.query, -1);
      },
    };
  }

  start(): void {
    this.#store.host.schedule(LEADER_CHECK_MS, () => {
      this.#checkLeader();
      this.#context.events.dropPages();
      return this.isWaiting ? NEXT_INTERVAL : UNTIL_CHANGE;
    });
  }

  /**
   * Watches the changes after `from`, or after those that are applied here. Rejects with
   * `revision-compacted`, with `overloaded`, or with `bad-request` if `from` is too far ahead, or
   * within a revision that this node has not applied.
   */
  async open(query: WatchQuery, from: WatchPosition = { seen: this.#context.dispatched }): Promise<Watch> {
    const { dispatched } = this.#context;
    if (this.#isStopped || this.#store.isStopped) throw shuttingDown();
    const aheadMax = (from.n ?? 0) > 0 ? 0 : REVISIONS_AHEAD_MAX - 1;
    if (lastRevisionSeen(from) > dispatched + aheadMax)
      throw new ServiceError(
        'bad-request',
        `this cluster has never had revision ${lastRevisionSeen(from)}: its newest is ${dispatched}; read the keys again and watch from there`,
        { field: 'fromRevision' },
      );
    this.#checkRoom(query);
    const watcher = new Watcher(this.#context, query, from, etcdRevisionOf(this.#store.newestChange));
    if (!this.isWaiting) this.#store.host.wakeTasks();
    this.#watchers.add(watcher);
    this.#count(query, 1);
    if (!watcher.isLagging) return watcher;
    try {
      const page = await watcher.readPage(from, dispatched);
      if (page.status === 'complete') return watcher;
      throw new CompactedError(page.oldest, page.oldestEtcdRevision);
    } catch (error) {
      watcher.close();
      throw error;
    }
  }

  get watchers(): Iterable<Pick<Watcher, 'query' | 'isLagging'>> {
    return this.#watchers;
  }

  get isWaiting(): boolean {
    return this.#watchers.size > 0;
  }

  applied(entries: readonly EntryChanges[]): void {
    const { backlog, dispatched } = this.#context;
    // A new pending delete is always the only entry in its batch, so there is at most one.
    const begun = this.#store.pendingDeletes.find(({ revision }) => revision > dispatched);
    this.#advance();
    if (this.#watchers.size === 0) return;
    for (const [{ members }, events] of this.#match(entries)) {
      const readers =
        begun === undefined ? [...members] : [...members].filter((one) => !one.isAffectedBy(begun));
      if (readers.length > 0) backlog.add(events, readers);
    }
    backlog.endBatch();
  }

  skipped(range: KeyRange): void {
    const { appliedIndex } = this.#store;
    if (appliedIndex === this.#context.dispatched) return;
    for (const { members } of this.#context.index.overlapping(range))
      for (const watcher of members) watcher.fallBehind(appliedIndex);
    this.#advance();
  }

  /** Queued events and cached pages may hold the erased values, which the history hides. */
  erased(key: string): void {
    const { events, index, dispatched } = this.#context;
    events.dropPages();
    for (const { members } of index.overlapping({ start: key, end: `${key}\0` }))
      for (const watcher of members) watcher.fallBehind(dispatched);
  }

  /**
   * Advances to the applied index. Watches affected by a new pending delete fall behind, and read
   * its changes from the history once it is fully purged.
   */
  #advance(): void {
    const context = this.#context;
    const { appliedIndex, pendingDeletes } = this.#store;
    const begun = pendingDeletes.filter(({ revision }) => revision > context.dispatched);
    const hasEnded = pendingDeletes.length < context.pendingDeletes.length + begun.length;
    context.pendingDeletes = pendingDeletes;
    if (hasEnded) context.events.dropPages();
    if (hasEnded || begun.length > 0) {
      for (const watcher of this.#watchers) {
        if (begun.some((one) => watcher.isAffectedBy(one))) watcher.fallBehind(appliedIndex);
        else if (watcher.isLagging) watcher.onReadable?.();
      }
    }
    context.dispatched = appliedIndex;
  }

  /** Ends all watches, and refuses new ones. */
  stopped(): void {
    this.#isStopped = true;
    for (const watcher of this.#watchers) watcher.cutOff('shutting-down');
  }

  stats(): WatchStats {
    const { backlog, totals } = this.#context;
    let lagging = 0;
    for (const { isLagging } of this.#watchers) if (isLagging) lagging += 1;
    return { watches: this.#watchers.size, lagging, backlogBytes: backlog.bytes, ...totals };
  }

  #match(entries: readonly EntryChanges[]): ReadonlyMap<Group<Watcher>, readonly ChangeEvent[]> {
    const matched = new Map<Group<Watcher>, ChangeEvent[]>();
    for (const { revision, changes } of entries) {
      const of = countAllChanges(this.#context.pendingDeletes, revision) ?? changes.length;
      for (const [at, change] of changes.entries()) {
        let event: ChangeEvent | undefined;
        for (const group of this.#context.index.find(change.key)) {
          event ??= {
            type: 'event',
            change: change,
            revision,
            n: at + 1,
            of,
          };
          const events = matched.get(group);
          if (events === undefined) matched.set(group, [event]);
          else events.push(event);
        }
      }
    }
    return matched;
  }

  #checkRoom({ client }: WatchQuery): void {
    const { max, maxPerClient } = this.#limits;
    if (this.#watchers.size >= max)
      throw new ServiceError('overloaded', `there are ${max} watches on this node already (watch.max)`);
    const held = client === undefined ? 0 : (this.#countByClient.get(client) ?? 0);
    // Enforce a fair share only if other clients have watches too. A sole client may use them all.
    if (held < this.#watchers.size && held >= HELD_PER_FREE * (max - this.#watchers.size))
      throw new ServiceError(
        'overloaded',
        `${client} has its share of this node's ${max} watches (watch.max)`,
      );
    if (held >= maxPerClient)
      throw new ServiceError(
        'overloaded',
        `${client} has ${maxPerClient} watches on this node already (watch.maxPerClient)`,
      );
  }

  #count({ client }: WatchQuery, change: number): void {
    if (client === undefined) return;
    const count = (this.#countByClient.get(client) ?? 0) + change;
    if (count === 0) this.#countByClient.delete(client);
    else this.#countByClient.set(client, count);
  }

  /** Without a leader this node gets no changes, while the rest of the cluster may. */
  #checkLeader(): void {
    const isLost = this.isWaiting && this.#store.host.isCutOff();
    if (isLost && this.#hadLostLeader) for (const watcher of this.#watchers) watcher.cutOff('no-leader');
    this.#hadLostLeader = isLost && this.isWaiting;
  }
}
