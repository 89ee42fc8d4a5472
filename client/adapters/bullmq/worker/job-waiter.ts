import { JOB_LABEL_LENGTH_MAX } from '../../../../api/queues.js';
import type { PolledQueue, QueueUpdate } from '../../../../api/types/queues.js';
import type { Poller, Subscriber } from '../../../operations/queues/poller.js';
import { decodeNumber, keys } from '../layout.js';
import { CLOSE_GRACE_MS, type Store } from '../store/store.js';

/** Wakes an idle worker when the engine has a job for it, or when a delayed one is due. */
export class JobWaiter implements Subscriber {
  /** Whether the engine recently reported jobs to claim. */
  hasReadyJobs = false;
  /** When the first delayed job is due, as far as is known. */
  nextDueAt = Infinity;
  /** While this is true, `wait` returns at once. */
  isInterrupted = false;
  readonly #store: Store;
  readonly #queue: string;
  readonly #name: string;
  readonly #closed = new AbortController();
  readonly #wakers = new Set<() => void>();
  readonly #interruptListeners = new Set<() => void>();
  #poller: Poller | undefined;
  #isWatching = false;
  /** When the current waits time out. */
  #wakesAt = Infinity;

  constructor(store: Store, queue: string, name = 'bullmq') {
    this.#store = store;
    this.#queue = queue;
    // An invalid name would fail the poll, which other workers share.
    this.#name =
      name
        .replaceAll(/\p{Cc}/gu, ' ')
        .slice(0, JOB_LABEL_LENGTH_MAX)
        .toWellFormed() || 'bullmq';
  }

  get isWaiting(): boolean {
    return this.#wakers.size > 0;
  }

  describe(): PolledQueue {
    return { key: this.#store.engine.queueKey(this.#queue), worker: this.#name, slots: this.#wakers.size };
  }

  onUpdate({ ready = 0 }: QueueUpdate): void {
    if (ready === 0) return;
    this.hasReadyJobs = true;
    this.#wake();
  }

  onFailure(): void {
    // The wait times out, and the worker's next fetch reports the cause.
  }

  /** Reads `nextDueAt`, and keeps it current from then on. */
  async refresh(): Promise<void> {
    const prefix = keys.index(this.#queue, 'delayed');
    this.nextDueAt = Infinity;
    for await (const { entries, revision } of this.#store.kv.listPages({
      prefix,
      limit: 1,
      consistency: 'linearizable',
    })) {
      for (const { key } of entries) this.#noteDue(decodeNumber(key.slice(prefix.length)));
      if (!this.#isWatching) void this.#watch(prefix, String(BigInt(revision) + 1n));
    }
  }

  async #watch(prefix: string, fromRevision: string): Promise<void> {
    this.#isWatching = true;
    try {
      for await (const { type, key } of this.#store.kv.watch(
        { prefix },
        { fromRevision, signal: this.#closed.signal },
      ))
        if (type !== 'delete') this.#noteDue(decodeNumber(key.slice(prefix.length)));
    } catch {
      // The next refresh watches again. Until then, the engine moves delayed jobs by itself.
      this.#isWatching = false;
    }
  }

  #noteDue(dueAt: number): void {
    this.nextDueAt = Math.min(this.nextDueAt, dueAt);
    if (dueAt < this.#wakesAt) this.#wake();
  }

  /**
   * Ends at `nextDueAt` at the latest. BullMQ does not always know when the next delayed job is
   * due, so its `timeoutMs` may be too long.
   */
  async wait(timeoutMs: number): Promise<void> {
    if (this.isInterrupted || this.#closed.signal.aborted) return;
    const now = Date.now();
    const wakesAt = Math.min(now + timeoutMs, this.nextDueAt);
    if (wakesAt <= now) return;
    this.#wakesAt = Math.min(this.#wakesAt, wakesAt);
    const woken = new Promise<void>((resolve) => this.#wakers.add(resolve));
    // The global timer, like BullMQ's own, so that an application's tests can fake both.
    const timer = setTimeout(() => this.#wake(), wakesAt - now);
    this.#poller ??= this.#store.internals.subscribe(this);
    this.#poller.add(this);
    await woken;
    clearTimeout(timer);
  }

  #wake(): void {
    for (const wake of this.#wakers) wake();
    this.#wakers.clear();
    this.#wakesAt = Infinity;
  }

  interrupt(): void {
    this.isInterrupted = true;
    this.#wake();
    for (const listener of this.#interruptListeners) listener();
  }

  /** Resolves with undefined if `work` is still pending `CLOSE_GRACE_MS` after an interruption. */
  unlessInterrupted<T>(work: Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      let cancel: (() => void) | undefined;
      const onInterrupt = () => {
        cancel ??= this.#store.clock.after(CLOSE_GRACE_MS, () => resolve(undefined));
      };
      if (this.isInterrupted) onInterrupt();
      this.#interruptListeners.add(onInterrupt);
      void work.then(resolve, reject).then(() => {
        this.#interruptListeners.delete(onInterrupt);
        cancel?.();
      });
    });
  }

  close(): void {
    this.interrupt();
    this.#closed.abort();
    this.#poller?.unsubscribe(this);
  }
}
