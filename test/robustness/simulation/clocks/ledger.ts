/** Compares what the log does with the true time, which no node knows. */

import { applyEntry, type Rows } from '../../../../apps/testing/invariants/replay.js';
import { dateOfDeadline } from '../../../../state-machine/kv/layout/deadlines.js';
import { decodeHeader } from '../../../../state-machine/kv/layout/records.js';
import { splitKey } from '../../../../state-machine/queues/layout.js';
import { decodeStoredJob } from '../../../../state-machine/queues/records.js';
import type { Entry } from '../../../../raft/entry.js';
import { invariant } from '../../../../raft/invariant.js';

/** A poll takes clocks within 100 ms for the same. */
const EARLY_MS_MAX = 150;
/** The restarts of a run, which a wrong clock may hide. All its jumps and sleeps are hours. */
const LATE_MS_MAX = 30_000;

interface Delay {
  /** The job that was enqueued just before it, with the same deadline. */
  readonly follows: string | undefined;
  readonly endMs: number;
  /** It began before most clocks went ahead, so it may end by their time until they are back. */
  isDeceived?: boolean;
}

export class Ledger {
  /** Most clocks are ahead, and have been for so long that nothing tells it from a sleep. */
  isDeceived = false;
  /** The dates of the keys that exist. */
  readonly #dates = new Map<string, number>();
  readonly #requested = new Map<string, Delay>();
  readonly #delayed = new Map<string, Delay>();
  readonly #ttlKeys = new Set<string>();
  readonly #scheduled = new Map<string, number>();
  readonly #rows: Rows = new Map();
  readonly #trueMs: () => number;

  constructor(trueMs: () => number) {
    this.#trueMs = trueMs;
  }

  request(ids: readonly string[], delayMs: number): void {
    const endMs = this.#trueMs() + delayMs;
    for (const [at, id] of ids.entries())
      this.#requested.set(id, {
        follows: ids[at - 1],
        endMs,
      });
  }

  /** A key's TTL must behave like a job's delay. */
  requestTtl(key: string, ttlMs: number): void {
    this.request([key], ttlMs);
    this.#ttlKeys.add(key);
  }

  listTtlKeys(): string[] {
    return [...this.#ttlKeys];
  }

  noteDeception(): void {
    for (const delay of this.#requested.values()) delay.isDeceived = true;
  }

  /** Takes each entry as soon as it is committed. */
  apply(entry: Entry): void {
    const { applied, changes } = applyEntry(this.#rows, entry);
    for (const { command, result } of applied) {
      if (command.op === 'set' && command.expiresAt !== undefined)
        this.#dates.set(command.key, command.expiresAt);
      if (command.op !== 'txn' || result.status !== 'txn') continue;
      for (const op of command.ops) if (op.op === 'enqueue') this.#schedule(op.id ?? '', op.dueAt ?? 0);
    }
    for (const { kind, key, value, previous } of changes) {
      const id = splitKey(key)?.name ?? key;
      const delay = this.#requested.get(id);
      if (delay !== undefined && this.#ttlKeys.has(key)) {
        if (value === undefined) this.#endDelay(key, delay);
        else this.#delayed.set(key, delay);
      } else if (delay !== undefined && value !== undefined) {
        if (decodeStoredJob(id, value)?.state === 'delayed') this.#delayed.set(id, delay);
        else this.#endDelay(id, delay);
      } else if (kind === 'expired' && previous !== undefined)
        this.#expire(key, dateOfDeadline(decodeHeader(previous).deadlineMs) ?? 0);
    }
  }

  /** Once the clocks have been right for a while. Takes the time that each job or key has left. */
  checkSettled(leftMs: ReadonlyMap<string, number>): void {
    const nowMs = this.#trueMs();
    for (const [id, { endMs }] of this.#delayed) {
      const dueMs = nowMs + (leftMs.get(id) ?? NaN);
      invariant(dueMs <= endMs + LATE_MS_MAX, `the delay of ${id} has grown by ${dueMs - endMs} ms`);
      invariant(dueMs >= endMs - EARLY_MS_MAX, `the delay of ${id} has lost ${endMs - dueMs} ms`);
    }
    for (const delay of this.#requested.values()) delay.isDeceived = false;
    for (const [key, date] of this.#dates) invariant(date > nowMs - 1000, `${key} has outlived its date`);
  }

  isScheduleOnTime(): boolean {
    const nowMs = this.#trueMs();
    return [...this.#scheduled.values()].some((dueAt) => Math.abs(dueAt - nowMs) < 3000);
  }

  #schedule(id: string, dueAt: number): void {
    invariant(!this.#scheduled.has(id), `${id} has got a second job`);
    this.#scheduled.set(id, dueAt);
  }

  #endDelay(id: string, { endMs, isDeceived = false, follows = '' }: Delay): void {
    const earlyMs = endMs - this.#trueMs();
    invariant(isDeceived || earlyMs <= EARLY_MS_MAX, `${id} is due ${earlyMs} ms early`);
    invariant(!this.#delayed.has(follows), `${id} has overtaken ${follows}`);
    this.#delayed.delete(id);
  }

  #expire(key: string, date: number): void {
    const earlyMs = date - this.#trueMs();
    invariant(this.isDeceived || earlyMs <= EARLY_MS_MAX, `${key} is deleted ${earlyMs} ms before its date`);
    this.#dates.delete(key);
  }
}
