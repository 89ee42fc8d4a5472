/**
 * Watches read changes from the history in the state, at the pace of their consumer, so that a slow
 * one holds no more than a page in memory. Those that have caught up share their reads. Every node
 * serves them from what it has applied.
 */

import type { KeyChange } from '../../../kv/working-set.js';
import type { Index } from '../../../raft/entry.js';
import type { HistoryPage } from './history-reader.js';
import { shuttingDown } from '../leadership.js';
import type { Node } from '../../node/node.js';
import { hasLostLeader } from '../../members/announce-address.js';
import type { Clock } from '../../common/ports.js';
import { ServiceError, type WatchItem, type WatchQuery } from '../service.js';

/** The longest time without an item. */
const HEARTBEAT_MS = 15_000;
/** Watches per node; further ones are refused with `overloaded`. */
const WATCHES_MAX = 1000;

export interface WatchesOptions {
  readonly node: Pick<Node, 'appliedIndex' | 'whenApplied' | 'isStopped' | 'state'>;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly page: (after: Index, withPrevious: boolean) => Promise<HistoryPage>;
}

interface SharedPage {
  readonly after: Index;
  readonly at: Index;
  readonly page: Promise<HistoryPage>;
}

export class Watches {
  readonly #options: WatchesOptions;
  /** Including those that only read the history so far. */
  #count = 0;
  #isClosed = false;
  /** Callbacks that wake the watches that wait for changes. */
  readonly #wakes = new Set<() => void>();
  /** The latest reads of watches that have caught up, without previous values and with them. */
  readonly #shared = new Map<boolean, SharedPage>();

  constructor(options: WatchesOptions) {
    this.#options = options;
  }

  /** Ends all watches, with a last item for each. */
  close(): void {
    this.#isClosed = true;
    for (const wake of this.#wakes) wake();
  }

  /**
   * Watches changes after (`after`, `n`). Rejects with `revision-compacted` if some of them are no
   * longer in the history, and with `overloaded` at `WATCHES_MAX`. The generator must be run, or
   * ended with `return`.
   */
  async open(
    query: WatchQuery,
    after: Index,
    n: number,
    end?: AbortSignal,
  ): Promise<AsyncGenerator<WatchItem, void>> {
    if (this.#isClosed || this.#options.node.isStopped) throw shuttingDown();
    if (this.#count >= WATCHES_MAX)
      throw new ServiceError('overloaded', `there are ${WATCHES_MAX} watches on this node already`);
    this.#count += 1;
    const first = await this.#page(query, after).finally(() => (this.#count -= 1));
    if (first.status === 'compacted')
      throw new ServiceError(
        'revision-compacted',
        `changes are kept from revision ${first.oldest} on; read the keys again and watch from there`,
        { oldestRevision: first.oldest },
      );
    return this.#run(query, first, { after, n }, end);
  }

  async *#run(
    query: WatchQuery,
    first: HistoryPage,
    start: { readonly after: Index; readonly n: number },
    end: AbortSignal | undefined,
  ): AsyncGenerator<WatchItem, void> {
    const { node, clock } = this.#options;
    let page = first;
    let seen = start.after;
    let lastItemMs = clock.nowMs();
    let hadLostLeader = false;
    // A consumer in the middle of a revision must not be set back to its start.
    const position = (): { readonly seen: Index; readonly n?: number } =>
      seen === start.after && start.n > 0 ? { seen, n: start.n } : { seen };
    this.#count += 1;
    try {
      yield { type: 'progress', ...position() };
      for (;;) {
        if (page.status === 'compacted') {
          yield { type: 'cut-off', why: 'revision-compacted', ...position(), oldest: page.oldest };
          return;
        }
        for (const event of eventsOf(query, page)) {
          if (event.revision === start.after + 1 && event.n <= start.n) continue;
          yield event;
          lastItemMs = clock.nowMs();
        }
        seen = page.through;
        if (clock.nowMs() - lastItemMs >= HEARTBEAT_MS) {
          // This node gets no changes, while the rest of the cluster may. The first time, it may be
          // an election.
          if (hadLostLeader && hasLostLeader(node)) {
            yield { type: 'cut-off', why: 'no-leader', ...position() };
            return;
          }
          hadLostLeader = hasLostLeader(node);
          yield { type: 'progress', ...position() };
          lastItemMs = clock.nowMs();
        }
        if (seen >= node.appliedIndex && !this.#isClosed)
          await this.#waitForChanges(seen + 1, Math.max(1, lastItemMs + HEARTBEAT_MS - clock.nowMs()), end);
        if (end?.aborted === true) return;
        const next = this.#isClosed || node.isStopped ? undefined : await this.#nextPage(query, seen);
        if (next === undefined) {
          yield { type: 'cut-off', why: 'shutting-down', ...position() };
          return;
        }
        page = next;
      }
    } finally {
      this.#count -= 1;
    }
  }

  /**
   * Waits until `index` is applied, the time has passed, or all watches end. Not with
   * `Promise.race`, which would retain every wait until the end.
   */
  #waitForChanges(index: Index, timeoutMs: number, end: AbortSignal | undefined): Promise<void> {
    if (end?.aborted === true) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#wakes.delete(wake);
        end?.removeEventListener('abort', wake);
        resolve();
      };
      this.#wakes.add(wake);
      end?.addEventListener('abort', wake);
      void this.#options.node.whenApplied(index, timeoutMs).then(wake);
    });
  }

  /** Undefined if the node stops. */
  async #nextPage(query: WatchQuery, after: Index): Promise<HistoryPage | undefined> {
    try {
      return await this.#page(query, after);
    } catch (error) {
      if (error instanceof ServiceError) return undefined;
      throw error;
    }
  }

  #page({ previous = false }: WatchQuery, after: Index): Promise<HistoryPage> {
    const at = this.#options.node.appliedIndex;
    const last = this.#shared.get(previous);
    if (last?.after === after && last.at === at) return last.page;
    const page = this.#options.page(after, previous);
    this.#shared.set(previous, { after, at, page });
    return page;
  }
}

function* eventsOf(
  query: WatchQuery,
  { revisions }: HistoryPage & { readonly status: 'complete' },
): Generator<WatchItem & { readonly type: 'event' }> {
  for (const { revision, changes } of revisions) {
    for (const [at, change] of changes.entries()) {
      if (isWatched(query, change)) yield { type: 'event', change, revision, n: at + 1, of: changes.length };
    }
  }
}

function isWatched(query: WatchQuery, { key }: KeyChange): boolean {
  return 'key' in query ? key === query.key : key.startsWith(query.prefix);
}
