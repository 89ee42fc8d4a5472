import { LIST_OFFSET_MAX, TIMER_MS_MAX } from '../../../../api/limits.js';
import type { KVClient } from '../../../client.js';
import type { Clock } from '../../../clock.js';
import { codecs } from '../../../codec.js';
import { INTERNALS, type Internals } from '../../../internals.js';
import type { CountOptions, ListOptions, ReadOptions } from '../../../options.js';
import { toInteger } from '../arguments.js';
import { NAMESPACE } from '../layout.js';
import { QueueEngine } from './engine.js';
import { IdAllocator } from './id-allocator.js';
import { type EnqueueListener, type Hints, type Script, ScriptRunner } from './script-runner.js';
import { openNamespace } from '../../check-client.js';

/** How long closing waits for an optional call, which an outage could otherwise block. */
export const CLOSE_GRACE_MS = 1000;

/** The state shared by all queues and workers of one factory. Reads wait for earlier scripts. */
export class Store {
  readonly kv: KVClient;
  readonly engine: QueueEngine;
  readonly ids: IdAllocator;
  readonly clock: Clock;
  readonly internals: Internals;
  /** Called for each enqueue that one of this factory's scripts commits. */
  readonly enqueueListeners: Set<EnqueueListener>;
  readonly #client: KVClient<unknown>;
  readonly #runner: ScriptRunner;
  readonly #readOptions: ReadOptions;

  /** @param shared the original store, when called by its `withoutTimeLimit()` */
  constructor(kv: KVClient<unknown>, shared?: Store) {
    const outlastsOutages = shared !== undefined;
    this.enqueueListeners = shared?.enqueueListeners ?? new Set();
    const limit = outlastsOutages ? { timeoutMs: TIMER_MS_MAX } : {};
    this.#client = kv;
    this.#readOptions = { consistency: 'linearizable', ...limit };
    this.kv = openNamespace(kv, NAMESPACE, {
      codec: codecs.string,
      ...(outlastsOutages && { failFast: false }),
    });
    this.internals = Reflect.get(this.kv, INTERNALS) as Internals;
    const { namespace } = this.internals;

    this.engine = new QueueEngine(namespace, limit);
    this.ids = new IdAllocator(this.kv);
    this.clock = namespace.clock;
    this.#runner = new ScriptRunner(namespace, this.engine, this.enqueueListeners);
  }

  /**
   * Returns a store whose calls wait for the cluster until its `kv` is closed. The client retries
   * them in its session, so each takes effect once. They don't block this store's calls.
   */
  withoutTimeLimit(): Store {
    return new Store(this.#client, this);
  }

  run<T>(script: Script<T>, hints: Hints = {}): Promise<T> {
    return this.#runner.run(script, hints);
  }

  /** See `ScriptRunner.forget`. */
  forget(key: string): void {
    this.#runner.forget(key);
  }

  /**
   * Resolves when all earlier calls have ended, so that a read also sees writes that weren't
   * awaited.
   */
  async idle(): Promise<void> {
    if (this.ids.reserving !== undefined) {
      await this.ids.reserving;
      await new Promise<void>((resolve) => this.clock.soon(resolve));
    }
    await this.#runner.idle;
  }

  async get<T>(key: string): Promise<T | undefined> {
    await this.idle();
    return this.getAtOnce<T>(key);
  }

  async getAtOnce<T>(key: string): Promise<T | undefined> {
    const text = await this.kv.get(key, this.#readOptions);
    return text === undefined ? undefined : (JSON.parse(text) as T);
  }

  async count(range: CountOptions): Promise<number> {
    await this.idle();
    return this.kv.count({ ...range, ...this.#readOptions });
  }

  /** The number of keys under each prefix, all at one revision. */
  async countEach(ranges: readonly { prefix: string; end?: string }[]): Promise<number[]> {
    const [first, second] = ranges;
    const revision = first && second && (await this.#readRevision(first.prefix));
    return Promise.all(ranges.map((range) => this.count({ ...range, revision })));
  }

  async #readRevision(key: string): Promise<string> {
    await this.idle();
    return (await this.engine.transact([], [{ op: 'get', key }])).revision;
  }

  /** Lists up to `limit` of the first values under the prefix, excluding the last `kept` keys. */
  async listExcess<T>(prefix: string, kept: number, limit: number): Promise<T[]> {
    // Counts and lists at the same revision, or two workers would remove too many jobs.
    const revision = await this.#readRevision(prefix);
    const excess = (await this.count({ prefix, revision })) - kept;
    return excess > 0 ? this.list<T>({ prefix, revision, limit: Math.min(excess, limit) }) : [];
  }

  async *pages<T>(range: ListOptions): AsyncGenerator<T[], void> {
    await this.idle();
    for await (const { entries } of this.kv.listPages({ ...range, ...this.#readOptions }))
      yield entries.map(({ value }) => JSON.parse(value) as T);
  }

  async list<T>(range: ListOptions): Promise<T[]> {
    const values: T[] = [];
    for await (const page of this.pages<T>(range)) values.push(...page);
    return values;
  }

  /** Reads a range by position, like `sliceRange`. The cost doesn't depend on the position. */
  async slice<T>(prefix: string, from: number, to: number, reverse = false): Promise<T[]> {
    const [start, end] = [toInteger(from), toInteger(to, -1)];
    const revision = start < 0 || end < -1 ? await this.#readRevision(prefix) : undefined;
    const total = revision === undefined ? Infinity : await this.count({ prefix, revision });
    const offset = start < 0 ? Math.max(0, total + start) : start;
    const stop = Math.min(end < 0 ? total + end + 1 : end + 1, Number.MAX_SAFE_INTEGER);
    if (stop <= offset || offset > LIST_OFFSET_MAX) return [];
    return this.list<T>({ prefix, revision, reverse, offset, limit: stop - offset });
  }
}

/** As in Redis, the end is included, and negative positions count from the last item. */
export function sliceRange<T>(items: readonly T[], from: number, to: number): T[] {
  const end = toInteger(to, -1);
  return items.slice(toInteger(from), end === -1 ? undefined : end + 1);
}
