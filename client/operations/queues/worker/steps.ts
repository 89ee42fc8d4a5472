/**
 * `job.step`, `job.sleep` and `job.receive` in one run of a handler.
 *
 * A wait throws nothing, so no `catch` sees it. Once the handler awaits nothing but waits, the job
 * is suspended: it is snoozed, their promises never settle, and a later run gets past them.
 */

import { TIMER_MS_MAX } from '../../../../api/limits.js';
import { RESET_STEPS_MAX, WAKE_ON_MAX } from '../../../../api/queues.js';
import type { NewStep, Settlement, Snooze, StepInfo, StepKind } from '../../../../api/types/queues.js';
import { invalidArgument } from '../../../errors.js';
import { checkFunction } from '../../../settings.js';
import { checkLabel, parseJson } from '../encoding.js';
import type { Claim } from './claim.js';
import { isUnrecoverable } from './failure.js';
import { never, StepPromise } from './step-promise.js';
import { findEnclosingStep, runInStep } from './step-scope.js';
import { StepStore } from './step-store.js';
import type { StepContext } from './types.js';

/** How often a run that can't be suspended looks for its messages. */
const RELOAD_MS = 1000;
/** How often a job looks for the messages that are too many to wake it. */
const OVERFLOW_MS = 60_000;

export interface StepsHost {
  /** How long to hold the job before it is suspended at these waits. */
  graceMs(waits: string): number;
  suspend(snooze: Snooze): void;
  /** The handler has gone on this long after it had seemed to await nothing but these waits. */
  onLate(waits: string, lateMs: number): void;
  /** Called when a wait for room begins, and when it ends. */
  readonly onRoom: (hasRoom: boolean) => void;
}

interface Wait {
  readonly name: string;
  readonly kind: StepKind;
  readonly until: number;
  readonly resolve: (value: Promise<unknown>) => void;
}

export class Steps {
  readonly #claim: Claim;
  readonly #host: StepsHost;
  readonly #store: StepStore;
  readonly #calls = new Map<string, StepPromise<unknown>>();
  /** Finished steps that have been asked for. */
  readonly #replays: { readonly position: number; readonly resolve: () => void }[] = [];
  readonly #waits = new Set<Wait>();
  /** Requests, and running steps with their names. They never reject. */
  readonly #work = new Map<Promise<unknown>, string | undefined>();
  readonly #loaded: Promise<void> | undefined;
  #isScheduled = false;
  #isEndingWait = false;
  #isReloading = false;
  #cancelTimer: (() => void) | undefined;
  #hasEnded = false;
  #onLate: (() => void) | undefined;
  isSuspended = false;

  constructor(claim: Claim, host: StepsHost) {
    this.#claim = claim;
    this.#host = host;
    this.#store = new StepStore(claim, host.onRoom);
    if ((claim.job.steps ?? 0) > 0) this.#loaded = this.track(this.#store.load());
  }

  step(name: string, body: (step: StepContext<unknown>) => unknown): Promise<unknown> {
    checkFunction('run', body);
    const { queue, job } = this.#claim;
    // An id may be used again, by a job that must not pass for a repetition.
    const key = `${queue.key}${job.id}/${job.enqueuedAt}/${name}`;
    const run = async (): Promise<unknown> => {
      await this.#store.storeFailures();
      try {
        return await this.#store.run(name, (atomic) => runInStep(this, name, () => body({ key, atomic })));
      } catch (thrown) {
        const error = this.#store.addFailure(name, thrown);
        if (this.#isObserved(name)) this.#store.onObserved(name);
        throw error;
      }
    };
    return this.#call(name, 'step', () => this.track(run(), name));
  }

  wait(name: string, kind: StepKind, time: Pick<NewStep, 'waitMs' | 'until'>): Promise<unknown> {
    const outer = findEnclosingStep(this);
    if (outer !== undefined)
      throw invalidArgument(
        'name',
        `the ${kind} ${JSON.stringify(name)} is inside the step ${JSON.stringify(outer)}, where it would hold the worker; wait between two steps`,
      );
    return this.#call(name, kind, async (record) => {
      const isKnown = record !== undefined || (kind === 'receive' && this.#store.messages.has(name));
      const begun = isKnown ? record : this.#store.write({ name, kind, pending: true, ...time });
      const [stored] = await this.track(Promise.all([begun, this.#store.storeFailures()]));
      return new Promise(
        (resolve) => void this.#waits.add({ name, kind, until: stored?.until ?? Infinity, resolve }),
      );
    });
  }

  /**
   * Called when the handler has ended. Running steps are still stored, so that one failure in a
   * `Promise.all` does not repeat the others. Only the losers of races are left behind.
   */
  async end(): Promise<void> {
    this.reportActivity();
    this.#store.stopStoringFailures();
    await this.#loaded?.catch(() => undefined);
    for (const [work, name] of this.#work)
      if (name === undefined || this.#calls.get(name)?.hasLost !== true) await work;
    this.#hasEnded = true;
    this.#cancelTimer?.();
  }

  get isAtWork(): boolean {
    return this.#work.size > 0;
  }

  /** Throws the error of a step that nobody has awaited. */
  checkObserved(): void {
    for (const { name, error, isStored } of this.#store.failures.values())
      if (!isStored && !this.#isObserved(name)) throw error;
  }

  /**
   * A stored failure would end every further attempt in the same way, so the job is dead. Its step
   * is reset in the same command, and thus runs again only if somebody retries the job.
   */
  createFailure(thrown: unknown): Settlement {
    const causes = this.#store.findCauses(thrown);
    const original = causes.find(({ error }) => error === thrown)?.original ?? thrown;
    const failure = this.#claim.createFailure(original, isUnrecoverable(thrown));
    const [first] = causes;
    if (first === undefined || !this.#claim.isHeld || causes.some(({ isStored }) => !isStored))
      return failure;
    const error = `${failure.error} (${describeStored(first.name)}; only a retry of the dead job runs it again)`;
    return { ...failure, error, final: true, resetSteps: this.#addSiblings(causes.map(({ name }) => name)) };
  }

  /** A `Promise.all` passes on only the first of its failures. */
  #addSiblings(names: readonly string[]): string[] {
    const listCatchers = (name: string) => this.#calls.get(name)?.catchers ?? [];
    const catchers = new Set(names.flatMap(listCatchers));
    const siblings = [...this.#store.failures.keys()].filter((name) =>
      listCatchers(name).some((one) => catchers.has(one)),
    );
    return [...new Set([...names, ...siblings])].slice(0, RESET_STEPS_MAX);
  }

  /** A handler that snoozes to try a failed step again would do so for ever, and in silence. */
  onSnooze(): void {
    const last = [...this.#store.failures.values()].at(-1);
    if (last?.isStored !== true) return;
    const remedy = 'to try it again, snooze before any further step; to wait, use job.sleep';
    this.#claim.report(
      invalidArgument('handler', `${describeStored(last.name)}, also after a snooze; ${remedy}`),
    );
  }

  /** Called when the handler does something. If it was suspended, that was too early. */
  reportActivity(): void {
    this.#onLate?.();
    this.#onLate = undefined;
  }

  #isObserved(name: string): boolean {
    return this.#calls.get(name)?.isObserved === true;
  }

  #call(name: string, kind: StepKind, start: (pending?: StepInfo) => Promise<unknown>): Promise<unknown> {
    this.reportActivity();
    if (this.#hasEnded) return never();
    if (this.#calls.has(checkLabel('name', name)))
      throw invalidArgument(
        'name',
        `this job has used the name ${JSON.stringify(name)} for a step already; ${kind === 'receive' ? 'to wait for a message again, keep the promise of its receive' : 'in a loop, add a number to it'}`,
      );
    const run = async (): Promise<unknown> => {
      await this.#loaded;
      const record = this.#store.records.get(name);
      if (record !== undefined && record.kind !== kind)
        throw invalidArgument(
          'name',
          `${JSON.stringify(name)} is stored as a ${record.kind}; give this ${kind} another name`,
        );
      if (record?.finishedAt === undefined && record?.value === undefined) return start(record);
      this.#schedule();
      await new Promise<void>((resolve) => void this.#replays.push({ position: record.position, resolve }));
      if (record.finishedAt === undefined) throw this.#store.restoreFailure(record);
      return parseJson(record.value);
    };
    const promise = StepPromise.follow(run(), () => {
      this.#store.onObserved(name);
      this.#schedule();
    });
    this.#calls.set(name, promise);
    return promise;
  }

  /** The job is not suspended while this work is under way. */
  track<T>(work: Promise<T>, step?: string): Promise<T> {
    const remove = (): void => {
      this.#work.delete(ended);
      this.#schedule();
    };
    const ended = work.then(remove, remove);
    this.#work.set(ended, step);
    this.#schedule();
    return work;
  }

  /** Advances once the handler has reacted to all that has happened so far. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#claim.queue.namespace.clock.afterMicrotasks(() => {
      this.#isScheduled = false;
      this.#cancelTimer?.();
      if (!this.#hasEnded && !this.#claim.hasEnded) this.#advance();
    });
  }

  /** Settles one promise at a time, the oldest first, so that each run has the same race winner. */
  #advance(): void {
    const replay = this.#replays.sort((a, b) => b.position - a.position).pop();
    const [first] = [...this.#waits].sort((a, b) => this.#findEnd(a) - this.#findEnd(b));
    if (replay !== undefined) {
      replay.resolve();
      this.#schedule();
    } else if (first !== undefined && !this.#isEndingWait) {
      const isOver = this.#findMessage(first) !== undefined || first.until <= this.#store.loadedAt;
      if (isOver || !this.#claim.isHeld) this.#endWait(first);
      else this.#holdOrSuspend();
    }
  }

  /** A message that came after the end of the wait does not count, however late the job runs. */
  #findMessage({ name, kind, until }: Wait): StepInfo | undefined {
    const message = kind === 'receive' ? this.#store.messages.get(name) : undefined;
    return message !== undefined && message.startedAt <= until ? message : undefined;
  }

  #findEnd(wait: Wait): number {
    return this.#findMessage(wait)?.startedAt ?? Math.min(wait.until, Number.MAX_SAFE_INTEGER);
  }

  #endWait(wait: Wait): void {
    const { name, kind } = wait;
    const message = this.#findMessage(wait);
    const value = message && (message.value ?? JSON.stringify(message.valueBase64 ?? null));
    this.#waits.delete(wait);
    this.#isEndingWait = true;
    const write = this.#store.write({ name, kind, ...(value !== undefined && { value }) });
    wait.resolve(this.track(write.finally(() => (this.#isEndingWait = false))).then(() => parseJson(value)));
  }

  #holdOrSuspend(): void {
    const awaited = [...this.#waits].filter(({ name }) => this.#calls.get(name)?.isAwaited === true);
    if (this.isAtWork || awaited.length === 0) this.#hold();
    else if (this.#store.hasNewFailures) void this.track(this.#store.storeFailures());
    else this.#suspend(awaited);
  }

  /** The handler is still at work, so its waits have to end within this run. */
  #hold(): void {
    if (this.#isReloading) return;
    const { delayMs = Infinity, wakeOn } = this.#createSnooze([...this.#waits]);
    this.#after(Math.min(delayMs, wakeOn === undefined ? Infinity : RELOAD_MS), () => this.#reload());
  }

  #suspend(waits: readonly Wait[]): void {
    const names = waits.map(({ name }) => name).join('\n');
    const idleAtMs = this.#claim.ageMs;
    const suspend = (): void => {
      this.isSuspended = this.#hasEnded = true;
      this.#onLate = () => this.#host.onLate(names, this.#claim.ageMs - idleAtMs);
      this.#host.suspend(this.#createSnooze(waits));
    };
    const graceMs = this.#host.graceMs(names);
    if (graceMs === 0) suspend();
    else this.#after(graceMs, suspend);
  }

  /** It ends with the first of these waits. */
  #createSnooze(waits: readonly Wait[]): Snooze {
    const wakeOn = waits.filter(({ kind }) => kind === 'receive').map(({ name }) => name);
    const leftMs = Math.min(...waits.map(({ until }) => until)) - this.#claim.now;
    const delayMs = Math.max(0, Math.min(leftMs, wakeOn.length > WAKE_ON_MAX ? OVERFLOW_MS : Infinity));
    return {
      ...(delayMs < Infinity && { delayMs }),
      ...(wakeOn.length > 0 && { wakeOn: wakeOn.slice(0, WAKE_ON_MAX) }),
    };
  }

  #after(ms: number, task: () => void): void {
    this.#cancelTimer = this.#claim.queue.namespace.clock.after(Math.min(ms, TIMER_MS_MAX), task, true);
  }

  #reload(): void {
    if (this.#claim.hasEnded) return;
    this.#isReloading = true;
    void this.track(this.#store.load().finally(() => (this.#isReloading = false)));
  }
}

function describeStored(name: string): string {
  return `the job has gone on after the error of the step ${JSON.stringify(name)}, so that stays failed`;
}
