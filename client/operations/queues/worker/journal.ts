/**
 * The journal of a job, as one run reads and extends it. The cluster gives each outcome a position.
 * A job from before state format 8 has only dates, so its outcomes are written one by one, each in
 * a millisecond of its own.
 */

import type { NewStep, StepInfo, StoredStep } from '../../../../api/types/queues.js';
import { KVError } from '../../../errors.js';
import type { ResponseBody } from '../../../transport/response.js';
import type { CommitResult } from '../../../types.js';
import type { SendCommit } from '../../transaction.js';
import { readRecords } from '../encoding.js';
import { fetchJournal } from '../listings.js';
import type { Claim } from './claim.js';
import { invariant } from './run-state.js';

/** A transaction's own refusals, which the handler may catch as the failure of its step. */
const STEP_ERROR_CODES = ['not-an-integer', 'out-of-bounds', 'lease-not-found'];
/** The records of one transaction. A few go one by one, which no quota of keys can refuse. */
const BATCH_MIN = 20;
const BATCH_MAX = 100;
const DATE_GAP_MS = 2;

export interface Outcome {
  readonly name: string;
  /** JSON: the result, or the error. */
  readonly value: string | undefined;
  readonly isFailure: boolean;
  /** Absent for a step within a step, which later runs don't call. */
  readonly position: number | undefined;
}

type Entry = Pick<StepInfo, 'name' | 'mark' | 'value'> & Pick<NewStep, 'pending'>;

export class Journal {
  /** The latest record of each step and wait of earlier runs. */
  readonly records = new Map<string, StepInfo>();
  /** In the order of their arrival. */
  readonly messages = new Map<string, StepInfo>();
  readonly outcomes = new Map<string, Outcome>();
  /** By position. Null where a failure was reset, and undefined while an answer is under way. */
  readonly order: (Outcome | null | undefined)[];
  /** For each wait: the number of outcomes when it began. */
  readonly beginnings = new Map<string, number>();
  /** The steps whose failures were dropped, after which the handler takes another way. */
  readonly resets = new Set<string>();
  /** The calls of this run that are stored with that flag. */
  readonly afterAwait = new Set<string>();
  readonly isNumbered: boolean;
  /** The age of the claim when `records` were read. */
  loadedMs = 0;
  readonly #claim: Claim;
  #cursor: string | undefined;
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor(claim: Claim) {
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
    let count = 0;
    for (const step of steps.filter(({ kind }) => kind !== 'message')) {
      if (step.position !== undefined) count = step.position + 1;
      else if (this.isNumbered && step.kind !== 'step') this.beginnings.set(step.name, count);
      else if (step.kind === 'step' && (step.finishedAt ?? step.value ?? step.mark) === undefined)
        this.resets.add(step.name);
      this.records.set(step.name, step);
    }
    for (const step of this.records.values())
      this.#add({ ...step, pending: step.finishedAt === undefined }, step);
  }

  /** Reads the messages that have come since the last call. */
  async refresh(): Promise<StepInfo[]> {
    const { queue, job, limits } = this.#claim;
    const from = { id: job.id, isNumbered: this.isNumbered, cursor: this.#cursor };
    const { steps, cursor } = await this.#guard(fetchJournal(queue, from, limits));
    this.#cursor = cursor;
    for (const step of steps) if (step.kind === 'message') this.messages.set(step.name, step);
    return steps;
  }

  /** Stores the records in this order. */
  async write(steps: readonly NewStep[]): Promise<StoredStep[]> {
    const claim = this.#claim;
    const stored: StoredStep[] = [];
    while (stored.length < steps.length) {
      const batch = steps.slice(
        stored.length,
        stored.length + (this.isNumbered && steps.length > BATCH_MIN ? BATCH_MAX : 1),
      );
      const body = { checks: [], ops: batch.map((step) => this.#createOp(step)) };
      const read = (response: ResponseBody) => readRecords<StoredStep>(response, 'results', batch.length);
      const results = await this.#send(() =>
        claim.queue.namespace.request('txn', { body }, read, claim.limits),
      );
      for (const [at, step] of batch.entries()) this.#add(step, results[at]);
      stored.push(...results);
    }
    return stored;
  }

  /** Stores the result of a step together with its writes. */
  async commit(send: SendCommit, step: NewStep): Promise<CommitResult> {
    let stored: Partial<StoredStep> | undefined;
    const result = await this.#send(() =>
      send(this.#createOp(step), this.#claim.limits, (own) => (stored = own)),
    );
    if (result.ok) this.#add(step, stored);
    return result;
  }

  #createOp(step: NewStep) {
    const fields = this.isNumbered
      ? { afterAwait: this.afterAwait.has(step.name) || undefined }
      : { mark: undefined, value: this.#findValue(step) };
    return this.#claim.createOp('step', { ...step, ...fields });
  }

  #findValue({ name, mark, value }: Entry): string | undefined {
    const message = mark === 'received' ? this.messages.get(name) : undefined;
    return message === undefined ? value : (message.value ?? JSON.stringify(message.valueBase64 ?? null));
  }

  #add(step: Entry, stored: Pick<StoredStep, 'position'> | undefined): void {
    const { name, mark, pending: isFailure = false } = step;
    if (mark === 'retry' || (isFailure && step.value === undefined)) return;
    const position = this.isNumbered || mark === 'nested' ? stored?.position : this.order.length;
    invariant(!this.outcomes.has(name), `the step ${name} has two outcomes`);
    invariant(position === undefined || !this.order[position], `two outcomes have the position ${position}`);
    const outcome = { name, value: this.#findValue(step), isFailure, position };
    this.outcomes.set(name, outcome);
    if (position !== undefined) this.order[position] = outcome;
  }

  #send<T>(request: () => Promise<T>): Promise<T> {
    const send = () => this.#guard(this.#claim.commitWithRoom(request));
    if (this.isNumbered) return send();
    const sent = this.#lastWrite.then(send);
    const pause = () =>
      new Promise<void>((resolve) => void this.#claim.queue.namespace.clock.after(DATE_GAP_MS, resolve));
    this.#lastWrite = sent.then(pause, pause);
    return sent;
  }

  /** A step that could not be stored has not failed, so no `catch` may go on as if it had. */
  async #guard<T>(call: Promise<T>): Promise<T> {
    try {
      return await call;
    } catch (error) {
      if (error instanceof KVError && !STEP_ERROR_CODES.includes(error.code)) this.#claim.onStoreError(error);
      throw error;
    }
  }
}
