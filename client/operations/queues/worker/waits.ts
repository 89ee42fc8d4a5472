/** The sleeps, receives and backoffs of a run that have no outcome yet. */

import { TTL_MS_MAX } from '../../../../api/limits.js';
import { WAKE_ON_MAX } from '../../../../api/queues.js';
import type { NewStep, Settlement, StepKind, StoredStep } from '../../../../api/types/queues.js';
import type { Claim } from './claim.js';
import type { Journal } from './journal.js';

/** How often a run that keeps its job looks for messages. */
const REFRESH_MS = 1000;
/** Before state format 8: when a job returns whose suspension may be wrong. */
const RECHECK_MS = 60_000;

export type WaitTime = Pick<NewStep, 'waitMs' | 'until'>;

interface Wait {
  readonly name: string;
  readonly kind: StepKind;
  /** Its end, as a date and as an age of the claim. */
  readonly until: number;
  readonly dueMs: number;
}

export class Waits {
  readonly pending = new Map<string, Wait>();
  readonly #claim: Claim;
  readonly #journal: Journal;
  readonly #unstored: (NewStep & { readonly kind: StepKind })[] = [];
  /** The age of the claim up to which the journal has all messages. */
  #refreshedMs: number;
  /** The next look counts from the end of the last, or slow reads would leave no turn between. */
  #updatedMs = 0;

  constructor(claim: Claim, journal: Journal) {
    this.#claim = claim;
    this.#journal = journal;
    this.#refreshedMs = journal.loadedMs;
  }

  begin(name: string, kind: StepKind, time: WaitTime): void {
    const record = this.#journal.records.get(name);
    if (record !== undefined) this.add(name, kind, record, this.#journal.loadedMs);
    else if (kind === 'receive' && this.#journal.messages.has(name)) this.add(name, kind, {});
    else this.#unstored.push({ name, kind, pending: true, ...time });
  }

  /** @param atMs the age of the claim from which `ttlMs` counts */
  add(
    name: string,
    kind: StepKind,
    { until = Infinity, ttlMs }: Pick<StoredStep, 'until' | 'ttlMs'>,
    atMs = this.#claim.ageMs,
  ): void {
    const dueMs = ttlMs === undefined ? until - (this.#claim.job.startedAt ?? 0) : atMs + ttlMs;
    this.pending.set(name, { name, kind, until, dueMs });
  }

  get hasUnstored(): boolean {
    return this.#unstored.length > 0;
  }

  /** The age of the claim at which `update` has something to do. */
  get nextMs(): number {
    let nextMs = this.hasUnstored ? 0 : Infinity;
    for (const wait of this.pending.values()) {
      if (this.#findMessage(wait) !== undefined) return 0;
      nextMs = Math.min(
        nextMs,
        wait.dueMs,
        wait.kind === 'receive' ? this.#updatedMs + REFRESH_MS : Infinity,
      );
    }
    return nextMs;
  }

  /** Stores the waits that have begun, and returns those that are over, the earliest first. */
  async update(): Promise<NewStep[]> {
    const begun = this.#unstored.splice(0);
    const stored = await this.#journal.write(begun);
    for (const [at, { name, kind }] of begun.entries()) this.add(name, kind, stored[at] ?? {});
    const { ageMs } = this.#claim;
    const waits = [...this.pending.values()];
    const lacksMessage = waits.some(
      (wait) => wait.kind === 'receive' && !this.#journal.messages.has(wait.name),
    );
    if (!lacksMessage || begun.length === 0) {
      if (lacksMessage) await this.#journal.refresh();
      this.#refreshedMs = ageMs;
    }
    this.#updatedMs = this.#claim.ageMs;
    const over = waits.filter(
      (wait) => wait.dueMs <= this.#refreshedMs || this.#findMessage(wait) !== undefined,
    );
    const findEnd = (wait: Wait): number => this.#findMessage(wait)?.startedAt ?? wait.until;
    over.sort(
      (a, b) =>
        (this.#findMessage(a)?.number ?? NaN) - (this.#findMessage(b)?.number ?? NaN) ||
        findEnd(a) - findEnd(b),
    );
    return over.map((wait) => {
      this.pending.delete(wait.name);
      return { name: wait.name, kind: wait.kind, ...(this.#findMessage(wait) && { mark: 'received' }) };
    });
  }

  /** A message that came after the end of the wait does not count, however late the job runs. */
  #findMessage({ name, kind, until }: Wait) {
    const message = kind === 'receive' ? this.#journal.messages.get(name) : undefined;
    const isLate = this.#journal.isNumbered ? message?.mark === 'late' : (message?.startedAt ?? 0) > until;
    return isLate ? undefined : message;
  }

  /**
   * Gives the job back until the first of these waits ends. Work that the worker has not seen may
   * be what brings a message about, so a job that awaits one is checked again, too.
   */
  createSuspension(waits: readonly Wait[], isInDoubt: boolean): Settlement {
    const { id, claim } = this.#claim.job;
    const names = waits.filter(({ kind }) => kind === 'receive').map(({ name }) => name);
    const first = waits.reduce((a, b) => (b.dueMs < a.dueMs ? b : a));
    const recheck = isInDoubt || names.length > 0;
    if (this.#journal.isNumbered) {
      const wakeOn = names.length > 0 && { wakeOn: names.length > WAKE_ON_MAX ? [] : names };
      return {
        action: 'suspend',
        id,
        claim,
        messages: this.#journal.messages.size,
        timer: first.name,
        recheck,
        ...wakeOn,
      };
    }
    const waitedMs = this.#claim.now - (this.#journal.records.get(first.name)?.startedAt ?? Infinity);
    const recheckMs = names.length > WAKE_ON_MAX ? RECHECK_MS : Math.max(RECHECK_MS, 60 * waitedMs);
    const leftMs = Math.min(first.dueMs - this.#claim.ageMs, recheck ? recheckMs : Infinity, TTL_MS_MAX);
    return this.#claim.createSnooze({
      delayMs: Math.max(0, Math.ceil(leftMs)),
      wakeOn: names.slice(0, WAKE_ON_MAX),
    });
  }
}
