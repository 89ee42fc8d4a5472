/**
 * What a run holds while its handler seems idle, and for how long. JavaScript can't tell whether a
 * handler is in an `await` of its own; see docs/internals/workers.md.
 */

import type { Settlement } from '../../../../api/types/queues.js';
import type { Claim } from './claim.js';
import type { Slots } from './slots.js';
import { DOUBT_MS } from './step-promise.js';

/** How long a run waits to get its slot back. The slot's holder may need this run's cleanups. */
const REGAIN_MS = 60_000;
/** A run that has idled for this fraction of `runTimeoutMs` is released, and starts over. */
const REGAIN_FRACTION = 0.1;
const HOLDS_MAX = 1000;
const HOLD_MS_MIN = 20;

export interface IdlenessHost {
  readonly idleMs: number | undefined;
  /** By wait name, how long runs keep their slot there, since an earlier run was still busy. */
  readonly holdsMs: Map<string, number>;
  readonly slots: Slots;
  /** The time of the clock from which no idle run is kept. Infinite until the worker closes. */
  graceEndMs: number;
  /** The time of the clock from which no step begins. Infinite until a close with a time limit. */
  stepsEndMs: number;
  /** From this time of the clock, a stopped run no longer delays the functions of `defer`. */
  keepEndMs: number;
}

export interface Suspendable {
  hasCleanups(): boolean;
  /** Ends the run, and leaves its handler where it is. */
  suspend(settlement: Settlement): void;
  /** Ends a run that was asked to stop, without waiting for the end of its handler. */
  leave(): void;
  /** Takes a suspension back, since the handler was not idle. */
  wake(holdMs: number, idleSinceMs: number): void;
}

export class Idleness {
  readonly #claim: Claim;
  readonly #host: IdlenessHost;
  readonly #run: Suspendable;
  /** The age of the claim at which the handler has last done something, or got an outcome. */
  #sinceMs = 0;
  /** The name of the wait at which the run has given up its slot. */
  #wait: string | undefined;

  constructor(claim: Claim, host: IdlenessHost, run: Suspendable) {
    this.#claim = claim;
    this.#host = host;
    this.#run = run;
  }

  get isLent(): boolean {
    return this.#host.slots.isLent(this.#claim);
  }

  /** The age of the claim from which the run is not kept while it is idle. */
  get graceEndMs(): number {
    return this.#claim.toAge(this.#host.graceEndMs);
  }

  /** The age of the claim from which no step begins. */
  get stepsEndMs(): number {
    return this.#claim.toAge(this.#host.stepsEndMs);
  }

  onOutcome(): void {
    this.#sinceMs = this.#claim.ageMs;
    this.#wait = undefined;
  }

  /** If the run had given up its slot, it was not idle, so later runs keep theirs twice as long. */
  onActivity(): void {
    const [claim, { holdsMs }, wait, sinceMs] = [this.#claim, this.#host, this.#wait, this.#sinceMs];
    this.onOutcome();
    if (wait === undefined || !(this.isLent || claim.isSuspended)) return;
    const holdMs = Math.ceil(2 * (claim.ageMs - sinceMs)) + HOLD_MS_MIN;
    if (holdsMs.size > HOLDS_MAX) holdsMs.clear();
    holdsMs.set(wait, holdMs);
    if (claim.isSuspended) this.#run.wake(holdMs, sinceMs);
  }

  /** The age at which a hold of this length ends. */
  findEnd(holdMs: number): number {
    return this.#claim.limitHold(this.#sinceMs, holdMs);
  }

  /** The age until which the run keeps its slot at this wait, by `idleMs` or by earlier runs. */
  findSlotEnd(wait: string): number {
    const { idleMs = 0, holdsMs } = this.#host;
    return this.findEnd(Math.max(idleMs, holdsMs.get(wait) ?? 0, this.#claim.job.holdMs ?? 0));
  }

  /** The age until which a run that may still be busy keeps its claim. 0 if `idleMs` is set. */
  findDoubtEnd(doubtMs: number): number {
    if (this.#host.idleMs !== undefined) return 0;
    if (this.graceEndMs === Infinity || this.#run.hasCleanups()) return this.findEnd(doubtMs);
    // A closing worker waits only briefly for a run that has no cleanups.
    return Math.min(this.findEnd(Math.min(doubtMs, DOUBT_MS)), this.graceEndMs);
  }

  /**
   * Until this age of its claim, a stopped run delays the functions of `defer`, since work outside
   * of steps may still use what they release.
   */
  findLeaveEnd(doubtMs: number): number {
    const { idleMs = doubtMs, keepEndMs } = this.#host;
    return this.#run.hasCleanups() ? Math.min(this.findEnd(idleMs), this.#claim.toAge(keepEndMs)) : 0;
  }

  /** Returns false if the run still has its slot. */
  lend(wait: string): boolean {
    this.#wait = wait;
    return this.#host.slots.lend(this.#claim);
  }

  /** Asks for the slot back. Returns undefined on success, or the age until which to wait. */
  regain(): number | undefined {
    const { ageMs, job } = this.#claim;
    const limitMs = REGAIN_FRACTION * (job.runTimeoutMs ?? Infinity);
    if (ageMs - this.#sinceMs <= limitMs && this.#host.slots.regain(this.#claim)) return undefined;
    return Math.min(this.#sinceMs + Math.min(REGAIN_MS, limitMs), this.graceEndMs);
  }

  suspend(settlement: Settlement, wait: string | undefined): void {
    this.#wait = wait;
    this.#run.suspend(settlement);
  }

  leave(): void {
    this.#run.leave();
  }
}
