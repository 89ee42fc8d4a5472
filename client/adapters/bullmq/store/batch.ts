import { TXN_CHECKS_MAX } from '../../../../api/limits.js';
import { hasCode } from '../errors.js';
import { type Draft, isInRange } from './draft.js';
import { type QueueEngine, type KeyRange, type Part, type QueueEvent, toEventOps } from './engine.js';

/** A batch accepts no more scripts beyond these limits, which leave room for the last script. */
const PARTS_MAX = 700;
const CHARACTERS_MAX = 500_000;

/** A key's assumed content. The commit checks its revision if known, and otherwise its value. */
export interface Found {
  readonly value?: string | undefined;
  readonly revision?: string | null;
  readonly ttlMs?: number;
}

export const ABSENT: Found = { revision: null };
const NEW_RECORD = '{"state":"waiting"}\n';

/** Puts the key into an error message, in place of a position that means nothing to the caller. */
function nameKey(error: Error, ops: readonly Part[]): Error {
  const [position, at] = /^then\.(\d+)/.exec(error.message) ?? [];
  const key = ops[Number(at)]?.['key'];
  if (position === undefined || typeof key !== 'string') return error;
  const remedy = hasCode(error, 'too-large') ? '; raise that setting, or store a reference' : '';
  const message = key + error.message.slice(position.length) + remedy;
  return Object.assign(error, { message, stack: error.stack?.replace(error.message, () => message) });
}

/** The drafts of several scripts as one transaction, which checks every key that they have read. */
export class Batch {
  readonly checks = new Map<string, Found>();
  readonly prefix: string;
  readonly #engine: QueueEngine;
  readonly #fetched: Map<string, Found>;
  readonly #writes = new Map<string, Part & { readonly value?: string }>();
  readonly #deletedRanges: KeyRange[] = [];
  /** Job operations, keyed by the job's record. A node runs them after all other operations. */
  readonly #completions = new Map<string, Part>();
  readonly #enqueues = new Map<string, Part>();
  readonly #events = new Map<string, QueueEvent[]>();
  readonly #settlements: Draft['settlements'] = [];
  #characters = 0;
  #splitsTexts = false;
  #revision = '';

  /** @param guesses assumed contents of keys, which need no read because the commit checks them */
  constructor(engine: QueueEngine, guesses: Map<string, Found>) {
    this.#engine = engine;
    this.prefix = engine.prefix;
    this.#fetched = guesses;
  }

  get isFull(): boolean {
    const jobOps = this.#completions.size + this.#enqueues.size;
    const ops = this.#writes.size + this.#deletedRanges.length + jobOps + 2 * this.#events.size;
    return Math.max(ops, this.checks.size) > PARTS_MAX || this.#characters > CHARACTERS_MAX;
  }

  get enqueues(): Iterable<Part> {
    return this.#enqueues.values();
  }

  async prefetch(likely: readonly string[]): Promise<void> {
    const missing = [...new Set(likely.filter((key) => !this.#fetched.has(key)))].slice(0, TXN_CHECKS_MAX);
    if (missing.length === 0) return;
    const { results } = await this.#engine.transact(
      [],
      missing.map((key) => ({ op: 'get', key })),
    );
    missing.forEach((key, at) => this.#fetched.set(key, results[at]?.entries[0] ?? ABSENT));
  }

  async readText(key: string, outlastsRenewals = false): Promise<string | undefined> {
    if (this.#enqueues.has(key)) return NEW_RECORD;
    if (this.#completions.has(key)) return undefined;
    if (this.#writes.has(key)) return this.#writes.get(key)?.value;
    if (this.#deletedRanges.some((range) => isInRange(key, range))) return undefined;
    if (!this.#fetched.has(key)) await this.prefetch([key]);
    const found = this.#fetched.get(key) ?? ABSENT;
    const { value, ttlMs = 0 } = found;
    // A renewal changes the revision, but not the value.
    this.checks.set(key, outlastsRenewals && ttlMs > 0 && value !== undefined ? { value, ttlMs } : found);
    return value;
  }

  isOverdue(key: string): boolean {
    return this.checks.get(key)?.ttlMs === 0;
  }

  add(draft: Draft): void {
    // Encodes first, so that a value that isn't valid JSON leaves the batch unchanged.
    const writes = [...draft.writes].map(([key, { value, ttlMs }]) =>
      value === undefined ? { op: 'delete', key } : { op: 'set', key, value: JSON.stringify(value), ttlMs },
    );
    for (const range of draft.deletedRanges) {
      this.#deletedRanges.push(range);
      for (const key of this.#writes.keys()) if (isInRange(key, range)) this.#writes.delete(key);
    }
    for (const write of writes) {
      this.#writes.set(write.key, write);
      this.#enqueues.delete(write.key);
      this.#characters += write.value?.length ?? 0;
    }
    for (const [queue, event] of draft.events) {
      const events = this.#events.get(queue) ?? [];
      events.push(event);
      this.#events.set(queue, events);
    }
    for (const [record, op] of draft.completions) this.#completions.set(record, op);
    for (const [record, op] of draft.enqueues) this.#enqueues.set(record, op);
    this.#splitsTexts ||= draft.texts !== 'whole';
    this.#settlements.push(...draft.settlements);
  }

  /** Resolves with false if a key has changed since it was read. */
  async commit(): Promise<boolean> {
    const { compares, ops } = this.#toTransaction();
    if (compares.length + ops.length === 0) return true;
    try {
      const { succeeded, revision } = await this.#engine.transact(compares, ops);
      if (!succeeded) return false;
      this.#revision = revision;
    } catch (error) {
      if (hasCode(error, 'check-failed') || hasCode(error, 'job-lost')) return false;
      throw nameKey(error as Error, ops);
    }
    await Promise.allSettled(this.#settlements.map(([queue, job]) => this.#engine.settle(queue, job)));
    return true;
  }

  /**
   * Turns checks into conditions on writes where possible, since each compare costs every node
   * time.
   */
  #toTransaction(): { compares: Part[]; ops: Part[] } {
    const compares: Part[] = [];
    for (const [key, { value, revision }] of this.checks) {
      const write = this.#writes.get(key);
      if (revision === undefined) compares.push({ key, value });
      else if (revision !== null && write !== undefined) Object.assign(write, { ifRevision: revision });
      else if (write?.value !== undefined) Object.assign(write, { ifAbsent: true });
      // A completion checks its claim, and scripts read nothing else of a record.
      else if (!this.#completions.has(key)) compares.push({ key, revision });
    }
    const ops = [
      ...this.#deletedRanges.map((range) => ({ op: 'delete', ...range })),
      ...this.#writes.values(),
      ...[...this.#events].flatMap(([queue, events]) => toEventOps(queue, events, this.#splitsTexts)),
      ...this.#completions.values(),
      ...this.#enqueues.values(),
    ];
    return { compares, ops };
  }

  /** What a key holds after the commit, if a script has used it. */
  findCommitted(key: string): Found | undefined {
    const write = this.#writes.get(key);
    if (write === undefined) return this.checks.get(key);
    return write.value === undefined ? undefined : { value: write.value, revision: this.#revision };
  }
}
