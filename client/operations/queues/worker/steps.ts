/**
 * `job.step`, `job.sleep` and `job.receive` in one run of a handler. The handler gets one outcome
 * in each turn, in the order of the journal, and has reacted to it before it gets the next. So all
 * runs take the same way; see docs/internals/workers.md.
 */

import { TIMER_MS_MAX } from '../../../../api/limits.js';
import type { Settlement, StepKind } from '../../../../api/types/queues.js';
import { invalidArgument } from '../../../errors.js';
import { rejectQuietly } from '../../../platform.js';
import { checkLabel, parseJson } from '../encoding.js';
import type { Claim } from './claim.js';
import { describeThrown } from './failure.js';
import type { Journal, Outcome } from './journal.js';
import { invariant } from './run-state.js';
import { calculateBackoff, runStep, findEnclosingStep, type StepBody } from './step-body.js';
import type { StepFailures } from './step-failures.js';
import { never, type Observer, StepPromise } from './step-promise.js';
import { Waits, type WaitTime } from './waits.js';

/** How long a job is kept whose handler may be at work, and one whose handler probably is. */
const DOUBT_MS = 5000;
const STRONG_DOUBT_MS = 60_000;

export interface StepsHost {
  readonly idleMs: number | undefined;
  /** What the worker has learnt: how long to keep a job at a place of its handler. */
  readonly holdsMs: Map<string, number>;
  /** Aborted when the worker closes. */
  readonly stopped: AbortSignal;
}

export interface Suspension {
  readonly settlement: Settlement;
  /** The name of its first wait, and the age of the claim since which the handler seems idle. */
  readonly place: string;
  readonly idleSinceMs: number;
}

interface Run {
  suspend(suspension: Suspension): void;
  onActivity(): void;
  /** Whether the handler has yet to reach its first `await`. */
  isStarting(): boolean;
}

interface Call {
  readonly name: string;
  readonly promise: StepPromise<unknown>;
  /** The step within which it was called. */
  readonly outer: string | undefined;
  readonly body: StepBody | undefined;
  failedAttempts: number;
}

export class Steps {
  readonly #claim: Claim;
  readonly #host: StepsHost;
  readonly #journal: Journal;
  readonly #failures: StepFailures;
  readonly #waits: Waits;
  readonly #observer: Observer;
  readonly #run: Run;
  /** Of all calls, each with its `outer`. */
  readonly #names = new Map<string, string | undefined>();
  /** The calls whose promises are not settled. A step is first `ready`, and then `running`. */
  readonly #open = new Map<string, Call>();
  readonly #ready = new Set<Call>();
  readonly #running = new Set<Call>();
  /** The position of the next outcome, and the outcomes that need not wait for theirs. */
  #cursor = 0;
  readonly #unordered: Outcome[] = [];
  readonly #turns: (() => void)[] = [];
  /** Failures and the ends of waits are stored in turn. It never rejects. */
  #flushing: Promise<void> | undefined;
  #idleSinceMs = 0;
  /**
   * What has made the handler go on in this turn, and whether an `await` ever has beside a call.
   */
  #cause: 'outcome' | 'await' | undefined;
  #awaitsBeside = false;
  #isScheduled = false;
  #cancelTimer: (() => void) | undefined;
  /** Set once the handler has ended. */
  #onDrained: (() => void) | undefined;

  constructor(claim: Claim, host: StepsHost, journal: Journal, failures: StepFailures, run: Run) {
    this.#claim = claim;
    this.#host = host;
    this.#journal = journal;
    this.#failures = failures;
    this.#run = run;
    this.#waits = new Waits(claim, journal);
    this.#observer = {
      latest: undefined,
      position: 0,
      onAwait: () => this.#onActivity(),
      nextTurn: () => new Promise((resolve) => void this.#turns.push(resolve)),
    };
    claim.onChange = () => this.#schedule();
  }

  call(name: string, kind: StepKind, work: { readonly body: StepBody } | WaitTime): Promise<unknown> {
    this.#onActivity();
    if (this.#claim.isSuspended) return never();
    const [record, outcome] = [this.#journal.records.get(name), this.#journal.outcomes.get(name)];
    const outer = findEnclosingStep(this.#claim);
    checkCall(checkLabel('name', name), kind, {
      isUsed: this.#names.has(name),
      storedKind: record?.kind,
      outer,
    });
    const [promise, isNested] = [new StepPromise(this.#observer), outer !== undefined];
    const call = {
      name,
      promise,
      outer,
      body: 'body' in work ? work.body : undefined,
      failedAttempts: record?.failedAttempts ?? 0,
    };
    this.#names.set(name, outer);
    if (this.#cause === 'await' || this.#awaitsBeside) this.#journal.afterAwait.add(name);
    this.#open.set(name, call);
    this.#failures.onCall(outer);
    if (outcome !== undefined) {
      if (isNested || (outcome.position ?? -1) < this.#cursor) this.#unordered.push(outcome);
    } else if (!('body' in work)) this.#waits.begin(name, kind, work);
    else if (record?.mark === 'retry') this.#waits.begin(name, kind, {});
    else if (isNested || this.#claim.may('begin')) this.#ready.add(call);
    return promise;
  }

  /** Called when the handler has ended. Waits for its steps, except for the losers of races. */
  drain(): Promise<void> {
    this.#onActivity();
    return new Promise((resolve) => (this.#onDrained = resolve));
  }

  /** Whether the handler has made every call that an earlier run has stored. */
  get isCaughtUp(): boolean {
    return [...this.#journal.records.values()].every(
      ({ name, mark }) => mark === 'nested' || this.#names.has(name),
    );
  }

  get isAtWork(): boolean {
    return this.#running.size > 0;
  }

  #onActivity(): void {
    if (this.#cause === undefined && this.#open.size > 0) this.#awaitsBeside = true;
    this.#cause ??= this.#run.isStarting() ? 'outcome' : 'await';
    this.#idleSinceMs = this.#claim.ageMs;
    this.#run.onActivity();
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#claim.queue.namespace.clock.afterMicrotasks(() => {
      this.#isScheduled = false;
      this.#cancelTimer?.();
      const leftMs = this.#advance() - this.#claim.ageMs;
      if (leftMs <= 0) this.#schedule();
      else if (leftMs < Infinity)
        this.#cancelTimer = this.#claim.queue.namespace.clock.after(
          Math.min(Math.ceil(leftMs), TIMER_MS_MAX),
          () => this.#schedule(),
          true,
        );
    });
  }

  /** One turn. Returns the age of the claim at which the next one is due, if nothing happens. */
  #advance(): number {
    const claim = this.#claim;
    if (this.#turns.length > 0) {
      for (const resolve of this.#turns.splice(0)) resolve();
      return 0;
    }
    this.#cause = undefined;
    if (!claim.isHeld || !claim.may('commit')) return this.#stop();
    if (this.#deliverNext()) return 0;
    // A failure may not overtake an outcome that is on its way into the journal.
    const failureMs = this.#flushing !== undefined || claim.isCommitting ? Infinity : this.#deliverFailure();
    if (failureMs === 0) return 0;
    for (const call of this.#ready)
      // A step that has lost its race before it began is left alone.
      if (call.outer !== undefined || !(this.#host.stopped.aborted || call.promise.hasLost))
        void this.#attempt(call);
    const waitsMs = this.#waits.nextMs;
    if (this.#flushing === undefined && waitsMs <= claim.ageMs) void this.#flush();
    if (this.#flushing !== undefined) return Infinity;
    if (claim.isCommitting) return waitsMs;
    return Math.min(waitsMs, failureMs, this.#rest());
  }

  #deliverNext(): boolean {
    const { order } = this.#journal;
    let outcome = this.#unordered.sort((a, b) => (b.position ?? -1) - (a.position ?? -1)).pop();
    for (; outcome === undefined; this.#cursor += 1) {
      const next = order[this.#cursor];
      if (next === undefined || (next !== null && !this.#names.has(next.name))) return false;
      if (next !== null && this.#open.has(next.name)) outcome = next;
    }
    this.#deliver(outcome);
    return true;
  }

  #deliver({ name, value, isFailure, position }: Outcome): void {
    const call = this.#open.get(name);
    invariant(call !== undefined, `the handler does not wait for the outcome of ${name}`);
    this.#open.delete(name);
    this.#idleSinceMs = this.#claim.ageMs;
    if (this.#journal.isNumbered) this.#observer.position = position ?? this.#cursor;
    this.#cause = 'outcome';
    if (isFailure) reject([call], this.#failures.deliver(call, value, isWanted(call)));
    else call.promise.settle({ status: 'fulfilled', value: parseJson(value) });
  }

  /** A new failure waits until no other branch can go on, so what follows is a reaction to it. */
  #deliverFailure(): number {
    let nextMs = Infinity;
    for (const [name, { sinceMs }] of this.#failures.held) {
      const call = this.#open.get(name);
      if (call?.promise.isHandled !== true) continue;
      if (call.outer === undefined && this.#cursor < this.#journal.order.length) continue;
      // A running step may itself wait for that reaction.
      const isBlocked =
        call.outer === undefined &&
        isWanted(call) &&
        !call.promise.isRacing &&
        [this.#running, this.#ready].some((steps) => hasWanted(steps, call.promise.endsBranch));
      nextMs = Math.min(nextMs, isBlocked ? this.#claim.limitHold(sinceMs, STRONG_DOUBT_MS) : 0);
      if (nextMs > this.#claim.ageMs) continue;
      this.#deliver({
        name,
        value: undefined,
        isFailure: true,
        position: this.#cursor + this.#failures.unstoredCount,
      });
      if (call.body?.retry !== undefined) void this.#flush(true);
      return 0;
    }
    return nextMs;
  }

  /** Nothing can be delivered. Ends the run, if the handler has no more to do in it. */
  #rest(): number {
    if (this.#cursor < this.#journal.order.length) {
      const skipMs = this.#skipUnasked();
      if (skipMs < Infinity) return skipMs;
    }
    if (hasWanted(this.#running)) return Infinity;
    if (this.#onDrained === undefined) return this.isAtWork ? Infinity : this.#suspend();
    const steps = this.#listParked().filter(({ body }) => body !== undefined);
    if (this.#claim.state === 'failing' || !hasWanted(steps)) this.#onDrained();
    else if (this.#host.stopped.aborted) this.#claim.release();
    return Infinity;
  }

  /** The waits, and the steps that pause or that a closing worker does not begin. */
  #listParked(): Call[] {
    return [...this.#open.values()].filter(
      (call) => this.#ready.has(call) || this.#waits.pending.has(call.name),
    );
  }

  /**
   * The handler has not asked for the next outcome. Either its code was changed, or it is in an
   * `await` on its way there. If the journal shows any sign of that, the order is kept for a hold.
   */
  #skipUnasked(): number {
    const { order, records, beginnings, resets } = this.#journal;
    const missing = order[this.#cursor];
    const blocked = [...this.#open.values()].filter((call) => !this.#running.has(call) && isWanted(call));
    if (!missing || blocked.length === 0) return Infinity;
    const isBeside = blocked.every(({ name }) => (beginnings.get(name) ?? Infinity) <= this.#cursor);
    const holdMs =
      isBeside || records.get(missing.name)?.afterAwait === true ? STRONG_DOUBT_MS : this.#measureDoubt();
    const isCertain = this.#onDrained !== undefined || blocked.some(({ name }) => resets.has(name));
    const endMs = this.#claim.limitHold(this.#idleSinceMs, Math.max(holdMs, this.#host.idleMs ?? 0));
    if (!isCertain && endMs > this.#claim.ageMs) return endMs;
    this.#cursor += 1;
    return 0;
  }

  /** Nothing proves that a handler is idle. The weaker the signs, the longer the hold. */
  #measureDoubt(): number {
    const { latest } = this.#observer;
    if (latest === undefined) return STRONG_DOUBT_MS;
    return latest.kind === 'await' || latest.size > 1 ? 0 : DOUBT_MS;
  }

  #suspend(): number {
    const claim = this.#claim;
    const calls = this.#listParked().filter((call) => isWanted(call) || call.body !== undefined);
    const waits = calls.flatMap(({ name }) => this.#waits.pending.get(name) ?? []);
    const isClosing = hasWanted(this.#ready);
    const isUnstored = !this.#journal.isNumbered && waits.some(({ kind }) => kind === 'step');
    if (!calls.some(isWanted) || (isUnstored && !isClosing)) return Infinity;
    const doubtMs = Math.min(this.#measureDoubt(), isClosing ? DOUBT_MS : Infinity);
    const { holdsMs, idleMs = doubtMs } = this.#host;
    const [place, idleSinceMs] = [calls[0]?.name ?? '', this.#idleSinceMs];
    const endMs = claim.limitHold(
      idleSinceMs,
      Math.max(idleMs, holdsMs.get(place) ?? 0, claim.job.holdMs ?? 0),
    );
    if (endMs > claim.ageMs) return endMs;
    const settlement = isClosing ? claim.createRelease() : this.#waits.createSuspension(waits, doubtMs > 0);
    if (this.#failures.unstoredCount > 0) void this.#flush(true);
    else this.#run.suspend({ settlement, place, idleSinceMs });
    return Infinity;
  }

  /** The run is over. Unless it is suspended, the handler learns why, so that it can clean up. */
  #stop(): number {
    const claim = this.#claim;
    if (claim.isSuspended) return Infinity;
    const calls = [...this.#open.values()].filter((call) => !this.#running.has(call) && isWanted(call));
    const { reason } = claim;
    if (reason !== undefined) {
      // The handler can't complete the job without them.
      if (calls.length > 0 || hasWanted(this.#ready)) claim.decide(claim.createRelease());
      for (const { name } of calls) this.#open.delete(name);
      if (calls.length > 0) reject(calls, reason);
    }
    if (!hasWanted(this.#running)) this.#onDrained?.();
    return Infinity;
  }

  /** Stores what has happened so far, so that it comes before the next outcome. */
  #flush(withFailures = false): Promise<void> {
    const flush = async (): Promise<void> => {
      if (withFailures || this.#waits.hasUnstored) await this.#journal.write(this.#failures.takeUnstored());
      const over = await this.#waits.update();
      const ends = over.filter(({ kind }) => kind !== 'step');
      if (ends.length > 0) await this.#journal.write([...this.#failures.takeUnstored(), ...ends]);
      for (const call of over.flatMap(({ name }) => this.#open.get(name) ?? []))
        if (call.body !== undefined) this.#ready.add(call);
    };
    const flushing: Promise<void> = Promise.resolve(this.#flushing)
      .then(flush)
      .catch((error: unknown) => this.#claim.onStoreError(error as Error))
      .then(() => {
        if (this.#flushing === flushing) this.#flushing = undefined;
        this.#schedule();
      });
    return (this.#flushing = flushing);
  }

  /** Runs a step once. Never rejects. */
  async #attempt(call: Call): Promise<void> {
    const { name, body } = call;
    // What follows an error that has ended the handler has no place in the order either.
    const isNested = call.outer !== undefined || this.#claim.state === 'failing';
    invariant(body !== undefined && !this.#running.has(call), `the step ${name} can't begin`);
    this.#ready.delete(call);
    this.#running.add(call);
    try {
      if (this.#failures.unstoredCount > 0) void this.#flush(true);
      await this.#flushing;
      await runStep(this.#claim, name, body, call.failedAttempts + 1, async (send, step) => {
        // A message or a timer that came while the step ran wins a race against it.
        await this.#flushing;
        if (this.#waits.pending.size > 0) await (this.#flushing ?? this.#flush(true));
        if (this.#failures.unstoredCount > 0) await this.#flush(true);
        return this.#journal.commit(send, { ...step, ...(isNested && { mark: 'nested' }) });
      });
      const outcome = this.#journal.outcomes.get(name);
      if (isNested && outcome !== undefined) this.#unordered.push(outcome);
    } catch (error) {
      if (this.#claim.isHeld)
        await this.#fail(call, error).catch((own: unknown) => this.#claim.onStoreError(own as Error));
      else this.#claim.decide(this.#claim.createFailure(error));
    }
    this.#running.delete(call);
    this.#idleSinceMs = this.#claim.ageMs;
    this.#schedule();
  }

  async #fail(call: Call, error: unknown): Promise<void> {
    const { name, body } = call;
    const waitMs = calculateBackoff(body?.retry, (call.failedAttempts += 1), error);
    if (waitMs === undefined)
      return void this.#failures.held.set(name, { error, sinceMs: this.#claim.ageMs });
    this.#claim.report(error);
    // Its next attempt calls the steps within it again.
    this.#failures.forgetWithin(name);
    const within = new Set<string | undefined>([name]);
    for (const [inner, outer] of this.#names)
      if (within.has(outer) && !this.#open.has(inner) && this.#names.delete(inner)) within.add(inner);
    const retry = { name, pending: true, mark: 'retry', waitMs, value: describeThrown(error) } as const;
    const [stored = { ttlMs: waitMs }] = this.#journal.isNumbered ? await this.#journal.write([retry]) : [];
    this.#waits.add(name, 'step', stored);
  }
}

function reject(calls: readonly Call[], reason: unknown): void {
  rejectQuietly(() => calls.forEach(({ promise }) => promise.settle({ status: 'rejected', reason })));
}

function isWanted({ promise }: Call): boolean {
  return promise.isAwaited || promise.hasListener;
}

/** Whether any of these steps is more than the loser of a race, or the end of a branch. */
function hasWanted(calls: Iterable<Call>, countsEnds = true): boolean {
  for (const { promise } of calls) if (!promise.hasLost && (countsEnds || !promise.endsBranch)) return true;
  return false;
}

function checkCall(
  name: string,
  kind: StepKind,
  known: { isUsed: boolean; storedKind: string | undefined; outer: string | undefined },
): void {
  const { isUsed, storedKind = kind, outer } = known;
  const quoted = JSON.stringify(name);
  const remedy =
    kind === 'receive'
      ? 'to wait for a message again, keep the promise of its receive'
      : 'in a loop, add a number to it';
  if (isUsed)
    throw invalidArgument('name', `this job has used the name ${quoted} for a step already; ${remedy}`);
  if (storedKind !== kind)
    throw invalidArgument('name', `${quoted} is stored as a ${storedKind}; give this ${kind} another name`);
  if (outer !== undefined && kind !== 'step')
    throw invalidArgument(
      'name',
      `the ${kind} ${quoted} is inside the step ${JSON.stringify(outer)}, where it would hold the worker; wait between two steps`,
    );
}
