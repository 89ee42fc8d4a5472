/** Reads and writes the records of a job's steps, under the claim of one run. */

import { JOB_STEPS_MAX } from '../../../../api/queues.js';
import type { NewStep, StepInfo, StoredStep } from '../../../../api/types/queues.js';
import { createError, invalidArgument, KVError } from '../../../errors.js';
import type { ResponseBody } from '../../../transport/response.js';
import { sleep } from '../../../transport/signals.js';
import type { Atomic } from '../../../types.js';
import { createAtomic } from '../../transaction.js';
import { parseJson, readRecords, stringifyJson } from '../encoding.js';
import { fetchSteps } from '../listings.js';
import type { Claim } from './claim.js';
import { listCauses, readMessage } from './failure.js';
import { decodeError, encodeError } from './step-error.js';

/** A transaction's own refusals, which the handler may catch as the failure of its step. */
const STEP_ERROR_CODES = ['not-an-integer', 'out-of-bounds', 'lease-not-found'];
/** How often a step that has found no room is sent again. */
const ROOM_RETRY_MS = 2000;

interface StepFailure {
  readonly name: string;
  /** What the handler gets, and the JSON from which that is made. */
  readonly error: unknown;
  readonly value: string;
  /** What the step has thrown, if it ran in this run. */
  readonly original?: unknown;
  isStored: boolean;
}

export class StepStore {
  /** By name, each with its position in the order in which they have finished. */
  readonly records = new Map<string, StepInfo & { readonly position: number }>();
  readonly messages = new Map<string, StepInfo>();
  /** The time of day up to which `messages` is complete. */
  loadedAt: number;
  /** By the names of their steps, the oldest first. */
  readonly failures = new Map<string, StepFailure>();
  readonly #claim: Claim;
  readonly #onRoom: (hasRoom: boolean) => void;
  #roomWaits = 0;
  /** Those that have reached the handler, and are not stored yet. */
  readonly #newFailures = new Set<StepFailure>();
  #storesFailures = true;
  #failuresStored: Promise<unknown> = Promise.resolve();

  constructor(claim: Claim, onRoom: (hasRoom: boolean) => void) {
    this.#onRoom = onRoom;
    this.#claim = claim;
    this.loadedAt = claim.job.startedAt ?? 0;
  }

  async load(): Promise<void> {
    const { queue, job, now, limits } = this.#claim;
    const steps = await this.#guard(
      fetchSteps(queue.namespace, queue.key, job.id, { ...limits, consistency: 'linearizable' }),
    );
    // A job that was cancelled meanwhile has no steps, which must not make them run again.
    if (steps.length < (job.steps ?? 0)) this.#claim.onEnded();
    this.#claim.checkHeld();
    steps.sort((a, b) => (a.finishedAt ?? a.startedAt) - (b.finishedAt ?? b.startedAt));
    for (const [position, step] of steps.entries())
      if (step.kind === 'message') this.messages.set(step.name, step);
      else this.records.set(step.name, { ...step, position });
    this.loadedAt = now;
  }

  async write(step: NewStep): Promise<StoredStep | undefined> {
    const claim = this.#claim;
    claim.checkHeld();
    const body = { checks: [], ops: [claim.createOp('step', step)] };
    const read = (response: ResponseBody) => readRecords<StoredStep>(response, 'results', 1)[0];
    return this.#commit(() =>
      claim.track(claim.queue.namespace.request('txn', { body }, read, claim.limits)),
    );
  }

  /** Calls the function of a step, and commits its writes together with its result. */
  async run(name: string, body: (atomic: Atomic<unknown>) => unknown): Promise<unknown> {
    const claim = this.#claim;
    const what = `the step ${JSON.stringify(name)}`;
    let step: NewStep | undefined = undefined;
    const atomic = createAtomic(claim.queue.namespace, {
      onWrite() {
        if (step !== undefined)
          throw invalidArgument('atomic', `${what} has returned; await all its work in it`);
      },
      commit(send) {
        if (step === undefined)
          throw invalidArgument('atomic', `${what} commits its writes when it returns; don't call commit()`);
        return claim.track(send(claim.createOp('step', step), claim.limits));
      },
    });
    claim.checkHeld();
    const startedAt = claim.now;
    const returned = await body(atomic);
    claim.checkMayFinish();
    const value = claim.encodeResult(() =>
      stringifyJson(`the result of ${what}`, returned === atomic ? undefined : returned),
    );
    step = { name, durationMs: claim.now - startedAt, ...(value !== undefined && { value }) };
    const result = await this.#commit(() => atomic.commit());
    if (result.ok) return parseJson(value);
    const keys = result.failed.map((key) => JSON.stringify(key)).join(', ');
    throw createError({ code: 'check-failed', message: `the check of ${keys} in ${what} has failed` });
  }

  /** Returns the error for the handler. */
  addFailure(name: string, original: unknown): unknown {
    const value = encodeError(original);
    const error = decodeError(parseJson(value));
    if (original instanceof Error) Object.assign(error as Error, { stack: original.stack });
    this.failures.set(name, { name, error, value, original, isStored: false });
    return error;
  }

  restoreFailure({ name, value = '{}' }: StepInfo): unknown {
    const error = decodeError(parseJson(value));
    this.failures.set(name, { name, error, value, isStored: true });
    return error;
  }

  /** Called when the outcome of the step reaches the handler. */
  onObserved(name: string): void {
    const failure = this.failures.get(name);
    if (this.#storesFailures && failure?.isStored === false) this.#newFailures.add(failure);
  }

  /** The handler has ended, so a branch of it that goes on does not show that it has caught any. */
  stopStoringFailures(): void {
    this.#storesFailures = false;
    this.#newFailures.clear();
  }

  /**
   * Called when the handler goes on, and so has caught the errors of its steps. Later runs must
   * take the same way: after "charge the card, or else send a bill", they must not try the card.
   */
  async storeFailures(): Promise<unknown> {
    // A pool starts its next step while the error is still on its way out of the handler.
    if (this.hasNewFailures)
      await new Promise<void>((resolve) => this.#claim.queue.namespace.clock.afterMicrotasks(resolve));
    const writes = [...this.#newFailures].map((failure) => {
      failure.isStored = true;
      return this.write({ name: failure.name, pending: true, value: failure.value });
    });
    this.#newFailures.clear();
    if (writes.length > 0) this.#failuresStored = Promise.all([this.#failuresStored, ...writes]);
    return this.#failuresStored;
  }

  get hasNewFailures(): boolean {
    return this.#newFailures.size > 0;
  }

  /** The failures that the handler has passed on: as they are, as causes, or by their message. */
  findCauses(thrown: unknown): StepFailure[] {
    const causes = listCauses(thrown, JOB_STEPS_MAX);
    const failures = [...this.failures.values()];
    const found = failures.filter(({ error }) => causes.includes(error));
    if (found.length > 0 || causes.length > 1) return found;
    return failures.filter(({ error }) => readMessage(thrown).endsWith(readMessage(error))).slice(-1);
  }

  #commit<T>(send: () => Promise<T>): Promise<T> {
    return this.#guard(
      send().catch((error: unknown) => {
        if (!lacksRoom(error)) throw error;
        return this.#awaitRoom(send, error);
      }),
    );
  }

  /** Keeps the job and the outcome of its step, since another run would repeat the step's work. */
  async #awaitRoom<T>(send: () => Promise<T>, refusal: KVError): Promise<T> {
    const claim = this.#claim;
    const { queue, job, limits } = claim;
    claim.report(refusal);
    if ((this.#roomWaits += 1) === 1) this.#onRoom(false);
    try {
      // A worker that closes aborts this signal, and has none from then on.
      while (limits.signal?.aborted === false) {
        const state = await queue.settle(
          { action: 'await-room', id: job.id, claim: job.claim },
          claim.limits,
        );
        if (state === 'lost') break;
        await sleep(queue.namespace.clock, ROOM_RETRY_MS, limits.signal);
        claim.checkMayFinish();
        try {
          return await send();
        } catch (error) {
          if (!lacksRoom(error)) throw error;
        }
      }
      throw refusal;
    } finally {
      if ((this.#roomWaits -= 1) === 0) this.#onRoom(true);
    }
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

function lacksRoom(error: unknown): error is KVError {
  return error instanceof KVError && error.code === 'disk-full' && error.outcome === 'not-applied';
}
