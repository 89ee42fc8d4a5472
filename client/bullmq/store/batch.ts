import { TXN_CHECKS_MAX } from '../../../api/limits.js';
import { keys } from '../layout.js';
import { type Draft, isInRange, type QueueEvent } from './draft.js';
import type { Engine, KeyRange, Part } from './engine.js';

/** A batch takes no further script beyond these, which leaves that script room of its own. */
const PARTS_MAX = 700;
const CHARACTERS_MAX = 500_000;

interface Found {
  readonly value?: string | undefined;
  readonly revision: string | null;
}

const ABSENT: Found = { revision: null };
const NEW_RECORD = '{"state":"waiting"}\n';

/** The drafts of several scripts as one transaction, which checks every key that they have read. */
export class Batch {
  /** The revision at which each key was read. */
  readonly checks = new Map<string, string | null>();
  readonly #engine: Engine;
  readonly #fetched = new Map<string, Found>();
  readonly #writes = new Map<string, Part & { readonly value?: string }>();
  readonly #deletedRanges: KeyRange[] = [];
  readonly #jobOps: Part[] = [];
  /** What these operations will make of the engine's records. */
  readonly #records = new Map<string, string | undefined>();
  readonly #events = new Map<string, QueueEvent[]>();
  readonly #settlements: Draft['settlements'] = [];
  #characters = 0;

  /** @param likelyAbsent are not read, since the commit checks them anyway */
  constructor(engine: Engine, likelyAbsent: readonly string[]) {
    this.#engine = engine.pinned();
    for (const key of likelyAbsent) this.#fetched.set(key, ABSENT);
  }

  get isFull(): boolean {
    const ops = this.#writes.size + this.#deletedRanges.length + this.#jobOps.length + this.#events.size;
    return Math.max(ops, this.checks.size) > PARTS_MAX || this.#characters > CHARACTERS_MAX;
  }

  async prefetch(likely: readonly string[]): Promise<void> {
    const missing = [...new Set(likely)].filter((key) => !this.#fetched.has(key)).slice(0, TXN_CHECKS_MAX);
    if (missing.length === 0) return;
    const { results } = await this.#engine.transact(
      [],
      missing.map((key) => ({ op: 'get', key })),
    );
    missing.forEach((key, at) => this.#fetched.set(key, results[at]?.entries[0] ?? ABSENT));
  }

  async read(key: string): Promise<string | undefined> {
    if (this.#records.has(key)) return this.#records.get(key);
    if (this.#writes.has(key)) return this.#writes.get(key)?.value;
    if (this.#deletedRanges.some((range) => isInRange(key, range))) return undefined;
    if (!this.#fetched.has(key)) await this.prefetch([key]);
    const { value, revision } = this.#fetched.get(key) ?? ABSENT;
    this.checks.set(key, revision);
    return value;
  }

  add(draft: Draft): void {
    // First, so that a value that is no JSON leaves the batch as it was.
    const writes = [...draft.writes].map(([key, { value, ttlMs }]) =>
      value === undefined ? { op: 'delete', key } : { op: 'set', key, value: JSON.stringify(value), ttlMs },
    );
    for (const range of draft.deletedRanges) {
      this.#deletedRanges.push(range);
      for (const key of this.#writes.keys()) if (isInRange(key, range)) this.#writes.delete(key);
    }
    for (const write of writes) {
      this.#writes.set(write.key, write);
      this.#characters += write.value?.length ?? 0;
    }
    for (const [queue, event] of draft.events) {
      const events = this.#events.get(queue) ?? [];
      events.push(event);
      this.#events.set(queue, events);
    }
    for (const [job, op] of draft.jobOps) {
      this.#jobOps.push({ ...op, key: keys.root(job.queue), id: job.id });
      this.#records.set(keys.record(job), op.op === 'enqueue' ? NEW_RECORD : undefined);
    }
    this.#settlements.push(...draft.settlements);
  }

  /** Resolves with false if a key has changed since it was read. */
  async commit(): Promise<boolean> {
    const compares = [...this.checks].map(([key, revision]) => ({ key, revision }));
    const ops = [
      ...this.#deletedRanges.map((range) => ({ op: 'delete', ...range })),
      ...this.#writes.values(),
      ...[...this.#events].map(([queue, events]) => ({
        op: 'set',
        key: keys.events(queue),
        value: JSON.stringify(events),
      })),
      ...this.#jobOps,
    ];
    if (compares.length + ops.length > 0 && !(await this.#engine.transact(compares, ops)).succeeded)
      return false;
    await Promise.allSettled(this.#settlements.map(([queue, job]) => this.#engine.settle(queue, job)));
    return true;
  }
}
