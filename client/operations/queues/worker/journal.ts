/**
 * The journal of a job, as one run reads and extends it. The cluster gives each outcome a position.
 * A job from before state format 8 has only dates, so its outcomes are written one by one, each in
 * a millisecond of its own.
 */

import type { NewChild, NewStep, StepInfo, StoredStep } from '../../../../api/types/queues.js';
import { KVError } from '../../../errors.js';
import type { ResponseBody } from '../../../transport/response.js';
import type { CommitResult } from '../../../types.js';
import type { SendCommit } from '../../transaction.js';
import { parseJson, readRecords } from '../encoding.js';
import { fetchJournal } from '../listings.js';
import { parseResult } from '../results.js';
import type { Claim } from './claim.js';
import { invariant } from './run-state.js';
import { decodeError } from './step-error.js';
import type { ErrorClass } from './types.js';

/** A transaction's own refusals, which the handler may catch as the failure of its step. */
const STEP_ERROR_CODES = ['not-an-integer', 'out-of-bounds', 'lease-not-found'];
/** Up to this many records are written one by one, so that a key quota can't refuse them. */
const BATCH_MIN = 20;
const BATCH_MAX = 100;
/** The maximum total length of the child jobs' values in one batch. */
const BATCH_LENGTH_MAX = 256 * 1024;
const DATE_GAP_MS = 2;

export interface Outcome {
  readonly name: string;
  /** JSON: the result, or the error. */
  readonly value: string | undefined;
  readonly isFailure: boolean;
  /** Absent for a step within a step, which later runs don't call. */
  readonly position?: number | undefined;
}

/** A record with a `child` is the first record of a `job.call`. */
export type NewRecord = NewStep & { readonly child?: NewChild };

type Entry = Pick<StepInfo, 'name' | 'mark' | 'value'> & Pick<NewStep, 'pending'>;

export const byPosition = (a: Outcome, b: Outcome): number => (a.position ?? -1) - (b.position ?? -1);

export class Journal {
  /** The latest record of each step and wait of earlier runs, in the order of their writes. */
  readonly records = new Map<string, StepInfo>();
  readonly messages = new Map<string, StepInfo & { readonly number: number }>();
  /** The numbers of all messages, since a child that is retried reports again. */
  readonly messageNumbers = new Set<number>();
  readonly outcomes = new Map<string, Outcome>();
  /** By position. Null where a failure was reset, and undefined while an answer is under way. */
  readonly order: (Outcome | null | undefined)[];
  /** The failures that nothing has followed yet. They are stored before the next record. */
  readonly unstored = new Map<string, NewStep>();
  /** By step name, how long a run waits for the handler to call the step before skipping it. */
  readonly holdsMs = new Map<string, number>();
  readonly isNumbered: boolean;
  /** The age of the claim when `records` were read. */
  loadedMs = 0;
  /** The tasks that have not ended. */
  taskCount = 0;
  /** The end of the last exclusive task, and of all tasks. They never reject. */
  barrier: Promise<unknown> = Promise.resolve();
  #tail = this.barrier;
  #flushed = this.barrier;
  readonly #claim: Claim;
  readonly #classes: readonly ErrorClass[];
  /** Each step's number and, by that number, the first message that came after its timer. */
  readonly #numbers = new Map<string, number>();
  readonly #nextMessages = new Map<number | undefined, number>();
  /** The dates of the messages from before state format 9, which name no timers. */
  readonly #olderMessages = new Map<number, number>();
  #cursor: string | undefined;

  constructor(claim: Claim, classes: readonly ErrorClass[]) {
    this.#classes = classes;
    this.#claim = claim;
    this.isNumbered = claim.job.outcomes !== undefined;
    this.order = Array.from({ length: claim.job.outcomes ?? 0 }, () => null);
  }

  async load(): Promise<void> {
    const steps = await this.refresh();
    this.loadedMs = this.#claim.ageMs;
    // A job that was cancelled meanwhile has no steps, which must not make them run again.
    if (steps.length < (this.#claim.job.steps ?? 0)) this.#claim.onEnded();
    this.#claim.checkHeld();
    if (!this.isNumbered) steps.sort((a, b) => (a.finishedAt ?? a.startedAt) - (b.finishedAt ?? b.startedAt));
    for (const step of steps.filter(({ kind }) => kind !== 'message')) {
      // After a reset, the handler won't call the steps that reacted to the failure.
      if (step.mark === 'reset') for (const name of this.listAfter([step.name])) this.holdsMs.delete(name);
      if (step.holdMs !== undefined) this.holdsMs.set(step.name, step.holdMs);
      this.records.delete(step.name);
      this.records.set(step.name, step);
    }
    for (const step of this.records.values())
      this.#add({ ...step, pending: step.finishedAt === undefined }, step.position);
  }

  /** The names of all records, starting at the earliest one that is in `names`. */
  listAfter(names: readonly string[]): string[] {
    const all = [...this.records.keys()];
    const first = all.findIndex((name) => names.includes(name));
    return first < 0 ? [] : all.slice(first);
  }

  /** Reads the messages that have come since the last call. */
  async refresh(): Promise<StepInfo[]> {
    const { queue, job, limits } = this.#claim;
    const from = { id: job.id, isNumbered: this.isNumbered, cursor: this.#cursor };
    const { steps, cursor } = await fetchJournal(queue, from, limits).catch(this.#rethrow);
    this.#cursor = cursor;
    for (const [at, step] of steps.entries()) {
      const { name, kind, number = at, after = [] } = step;
      if (kind !== 'message') this.#numbers.set(name, number);
      else {
        this.messages.set(name, { ...step, number });
        this.messageNumbers.add(number);
        if (step.after === undefined) this.#olderMessages.set(number, step.startedAt);
      }
      for (const timer of after) if (!this.#nextMessages.has(timer)) this.#nextMessages.set(timer, number);
    }
    return steps;
  }

  /** The number of the first message that came after the end of this timer, or infinity. */
  findNextMessage({ name, until }: { readonly name: string; readonly until: number }): number {
    if (until === Infinity) return Infinity;
    for (const [number, date] of this.#olderMessages) if (date > until) return number;
    return this.#nextMessages.get(this.#numbers.get(name)) ?? Infinity;
  }

  listOutcomes(names: readonly string[]): Outcome[] {
    return names.flatMap((name) => this.outcomes.get(name) ?? []).sort(byPosition);
  }

  decode({ value, isFailure }: Outcome): PromiseSettledResult<unknown> {
    if (!isFailure) return { status: 'fulfilled', value: parseResult(value) };
    return { status: 'rejected', reason: decodeError(parseJson(value), this.#classes) };
  }

  /** Runs the task after all earlier ones, and before later ones. Its error ends the attempt. */
  async runExclusive(task: () => Promise<unknown>): Promise<void> {
    const onError = (error: unknown) => this.#claim.onStoreError(error as Error);
    await this.#enqueue(() => task().catch(onError), true);
  }

  /** For an exclusive task: no write is under way, so the failure will get the next position. */
  addUnstored(failure: NewStep): void {
    this.unstored.set(failure.name, failure);
    this.#add(failure, this.order.length);
  }

  /** For an exclusive task: stores the records in this order. */
  async write(steps: readonly NewRecord[]): Promise<StoredStep[]> {
    await this.#flush();
    const stored = await this.#post(steps);
    for (const [at, step] of steps.entries()) this.#add(step, stored[at]?.position);
    return stored;
  }

  /** Stores the result of a step together with its writes. Results may overtake each other. */
  commit(send: SendCommit, step: NewStep): Promise<CommitResult> {
    return this.#enqueue(async () => {
      await this.#flush();
      let stored: Partial<StoredStep> | undefined;
      const request = () => send(this.#createOp(step), this.#claim.limits, (own) => (stored = own));
      const result = await this.#send(request);
      if (result.ok) this.#add(step, stored?.position);
      return result;
    }, !this.isNumbered);
  }

  /** Drops stored failures, so that their steps run again. It also works after a snooze. */
  async reset(calls: readonly Pick<NewStep, 'name' | 'kind'>[]): Promise<void> {
    const steps = calls.map((call) => ({ ...call, pending: true }));
    await this.runExclusive(() => this.#post(steps, (request) => request()));
  }

  #enqueue<T>(task: () => Promise<T>, isExclusive: boolean): Promise<T> {
    this.taskCount += 1;
    const result = (isExclusive ? this.#tail : this.barrier).then(task).finally(() => {
      this.taskCount -= 1;
      this.#claim.onChange?.();
    });
    this.#tail = Promise.allSettled([this.#tail, result]).then(() => undefined);
    if (isExclusive) this.barrier = this.#tail;
    return result;
  }

  #flush(): Promise<unknown> {
    if (this.unstored.size === 0 || this.#claim.hasThrown) return this.#flushed;
    const failures = [...this.unstored.values()];
    this.unstored.clear();
    return (this.#flushed = this.#post(failures));
  }

  async #post(steps: readonly NewRecord[], send = this.#send): Promise<StoredStep[]> {
    const claim = this.#claim;
    let size = this.isNumbered && steps.length > BATCH_MIN ? BATCH_MAX : 1;
    const stored: StoredStep[] = [];
    const request = () => {
      const ops = takeBatch(steps.slice(stored.length, stored.length + size)).map((step) =>
        this.#createOp(step),
      );
      const read = (response: ResponseBody) => readRecords<StoredStep>(response, 'results', ops.length);
      const sent = claim.queue.namespace.request('txn', { body: { checks: [], ops } }, read, claim.limits);
      // A small quota may never have room for a whole batch.
      sent.catch(() => (size = 1));
      return sent;
    };
    while (stored.length < steps.length) stored.push(...(await send(request)));
    return stored;
  }

  #createOp({ child, ...step }: NewRecord) {
    const fields = this.isNumbered
      ? { holdMs: this.holdsMs.get(step.name) }
      : { mark: undefined, value: this.#findValue(step) };
    if (child !== undefined) return this.#claim.createOp('call', { name: step.name, child, ...fields });
    return this.#claim.createOp('step', { ...step, ...fields });
  }

  #findValue({ name, mark, value }: Entry): string | undefined {
    const message = mark === 'received' ? this.messages.get(name) : undefined;
    if (message?.end !== undefined) return JSON.stringify(message, ['value', 'valueBase64']);
    return message === undefined ? value : (message.value ?? JSON.stringify(message.valueBase64 ?? null));
  }

  #add(step: Entry, given: number | undefined): void {
    const { name, mark, pending: isFailure = false } = step;
    if (mark === 'retry' || (isFailure && step.value === undefined)) return;
    const position = this.isNumbered || mark === 'nested' ? given : this.order.length;
    invariant(!this.outcomes.has(name), `the step ${name} has two outcomes`);
    const outcome = { name, value: this.#findValue(step), isFailure, position };
    this.outcomes.set(name, outcome);
    if (position === undefined) return;
    // Failures that ended the handler are never stored, so other outcomes reuse their positions.
    if (this.unstored.size > 0 && this.#claim.hasThrown) return void this.order.push(outcome);
    invariant(!this.order[position], `two step outcomes have the same position, ${position}`);
    this.order[position] = outcome;
  }

  readonly #send = async <T>(request: () => Promise<T>): Promise<T> => {
    const { clock } = this.#claim.queue.namespace;
    if (!this.isNumbered) await new Promise<void>((resolve) => void clock.after(DATE_GAP_MS, resolve));
    return this.#claim.commitWithRoom(request).catch(this.#rethrow);
  };

  /** A storage error stops the run, so that no `catch` mistakes it for a failure of the step. */
  readonly #rethrow = (error: unknown): never => {
    if (error instanceof KVError && !STEP_ERROR_CODES.includes(error.code)) this.#claim.onStoreError(error);
    throw error;
  };
}

function takeBatch(steps: readonly NewRecord[]): NewRecord[] {
  let length = 0;
  return steps.filter(
    ({ child }, at) =>
      (length += (child?.value ?? child?.valueBase64 ?? '').length) <= BATCH_LENGTH_MAX || at === 0,
  );
}
