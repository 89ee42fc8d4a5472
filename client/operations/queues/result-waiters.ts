/**
 * The callers of one client that await results of one queue. A few jobs are named in the client's
 * poll. With more, the callers share a watch of job endings, whose cost is constant. The poll still
 * rotates through the jobs, since deleting a job's keys directly emits no event.
 */

import { endsKey, queueKey } from '../../../api/queues.js';
import type { JobEnd, PolledQueue, QueueUpdate } from '../../../api/types/queues.js';
import type { ClientContext } from '../../calls/context.js';
import { codecs } from '../../codec.js';
import type { KVError } from '../../errors.js';
import { createWatchSource } from '../watches/http-source.js';
import type { QueueContext } from './context.js';
import { subscribe, type Poller, type Subscriber } from './poller.js';

/** How many job ids one poll names while a watch is open, and while none is. */
const POLLED_IDS = 25;
const UNWATCHED_IDS = 1000;
/** The pause after a watch was refused, or has failed. */
const REWATCH_MS = 5000;
const ENDS = codecs.json<JobEnd[]>();

export interface ResultWaiter {
  readonly queue: QueueContext<unknown, unknown>;
  readonly id: string;
  /** The job is worth reading again, or it can't be awaited. */
  wake(error?: KVError): void;
}

const byClient = new WeakMap<ClientContext, Map<string, ResultWaiters>>();

/** Call it before the job is read, so that no end is missed. It lasts until `delete`. */
export function addResultWaiter(waiter: ResultWaiter): ResultWaiters {
  const { namespace, key } = waiter.queue;
  const byQueue = byClient.get(namespace.context) ?? new Map<string, ResultWaiters>();
  const waiters = byQueue.get(key) ?? new ResultWaiters(namespace.context, key);
  byClient.set(namespace.context, byQueue.set(key, waiters));
  waiters.add(waiter);
  return waiters;
}

class ResultWaiters implements Subscriber {
  readonly isWaiting = true;
  readonly #context: ClientContext;
  readonly #key: string;
  readonly #byId = new Map<string, Set<ResultWaiter>>();
  /** The jobs that were read and had not ended, in the order of their turns in the poll. */
  readonly #open = new Set<string>();
  readonly #stop = new AbortController();
  #poller: Poller | undefined;
  #watch: 'none' | 'opening' | 'open' = 'none';
  #cancelPause: (() => void) | undefined;

  constructor(context: ClientContext, key: string) {
    this.#context = context;
    this.#key = key;
  }

  add(waiter: ResultWaiter): void {
    this.#byId.set(waiter.id, (this.#byId.get(waiter.id) ?? new Set<ResultWaiter>()).add(waiter));
  }

  /** The job was read, and has not ended. */
  follow(id: string): void {
    this.#open.add(id);
    if (this.#poller === undefined) this.#poller = subscribe(this.#context, this);
    else if (this.#watch !== 'open') this.#poller.add(this);
    if (this.#watch === 'none') void this.#keepWatching();
  }

  delete(waiter: ResultWaiter): void {
    const others = this.#byId.get(waiter.id);
    others?.delete(waiter);
    if (others?.size !== 0) return;
    this.#byId.delete(waiter.id);
    this.#open.delete(waiter.id);
    if (this.#byId.size > 0) return;
    byClient.get(this.#context)?.delete(this.#key);
    this.#poller?.unsubscribe(this);
    this.#cancelPause?.();
    this.#stop.abort();
  }

  describe(room: number): PolledQueue {
    const count = Math.min(room + 1, this.#watch === 'open' ? POLLED_IDS : UNWATCHED_IDS);
    const results: string[] = [];
    for (const id of this.#open) if (results.push(id) >= count) break;
    for (const id of results) if (this.#open.delete(id)) this.#open.add(id);
    return { key: this.#key, results };
  }

  onUpdate({ ended = [], forbidden }: QueueUpdate): void {
    this.#wake(forbidden === true ? this.#byId.keys() : ended);
  }

  onFailure(error: KVError): void {
    if (!error.retryable) this.#wake(this.#byId.keys(), error);
  }

  #wake(ids: Iterable<string>, error?: KVError): void {
    for (const id of ids) {
      this.#open.delete(id);
      for (const waiter of this.#byId.get(id) ?? []) waiter.wake(error);
    }
  }

  async #keepWatching(): Promise<void> {
    const [[first] = []] = this.#byId.values();
    this.#watch = 'none';
    if (first === undefined || this.#open.size <= POLLED_IDS) return;
    this.#watch = 'opening';
    // If the watch fails, the poll takes over and reports any error that affects the callers.
    await this.#watchEnds(first.queue).catch(() => undefined);
    this.#watch = 'opening';
    if (this.#stop.signal.aborted) return;
    this.#cancelPause = this.#context.clock.after(REWATCH_MS, () => void this.#keepWatching());
  }

  async #watchEnds({ namespace, name }: ResultWaiter['queue']): Promise<void> {
    const limits = { signal: this.#stop.signal, timeoutMs: undefined };
    const [source, target] = [createWatchSource(namespace), { key: endsKey(queueKey(name)) }];
    const fromRevision = await source.nextRevision(target, limits);
    for await (const item of source.stream(target, { fromRevision, previous: false, ...limits })) {
      if (item.type === 'put') this.#wake(ENDS.decode(item.value).map(({ id }) => id));
      if (this.#watch === 'open') continue;
      this.#watch = 'open';
      // Any of them may have ended before the first revision of the watch.
      this.#wake(this.#byId.keys());
    }
  }
}
