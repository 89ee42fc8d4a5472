/**
 * The failures of steps in one run. One is held, then delivered to the handler, and stored before
 * anything that follows it. If nothing does, the next attempt runs its step again.
 */

import { JOB_STEPS_MAX, RESET_STEPS_MAX } from '../../../../api/queues.js';
import type { NewStep, Settlement } from '../../../../api/types/queues.js';
import { invalidArgument } from '../../../errors.js';
import { parseJson } from '../encoding.js';
import { isUnrecoverable } from '../unrecoverable-error.js';
import type { Claim } from './claim.js';
import { listCauses } from './failure.js';
import { invariant } from './run-state.js';
import { decodeError, encodeError } from './step-error.js';
import type { ErrorClass } from './types.js';

interface FailedStep {
  readonly name: string;
  /** The step within which it was called. */
  readonly outer: string | undefined;
  readonly body: { readonly retry?: unknown } | undefined;
}

interface Failure extends FailedStep {
  /** What the handler gets, and the JSON from which that is made. */
  readonly error: unknown;
  readonly value: string;
  /** What the step has thrown, if it ran in this run. */
  readonly original: unknown;
  /** `ignored`: nothing awaited it any more. `final`: a step or a wait has followed it. */
  state: 'delivered' | 'ignored' | 'final';
  isStored: boolean;
}

export class StepFailures {
  /** By name, each with the age of the claim at which it was thrown. */
  readonly held = new Map<string, { readonly error: unknown; readonly sinceMs: number }>();
  readonly #claim: Claim;
  readonly #classes: readonly ErrorClass[];
  #all: Failure[] = [];
  #unstored: Failure[] = [];

  constructor(claim: Claim, classes: readonly ErrorClass[]) {
    this.#claim = claim;
    this.#classes = classes;
  }

  /** Returns the error for the handler. Without `stored`, the failure is one of those held. */
  deliver({ name, outer, body }: FailedStep, stored: string | undefined, isAwaited: boolean): unknown {
    const original = this.held.get(name)?.error;
    invariant(this.held.delete(name) === (stored === undefined), `the failure of ${name} is unknown`);
    const value = stored ?? encodeError(original);
    const error = decodeError(parseJson(value), this.#classes);
    if (original instanceof Error) Object.assign(error as Error, { stack: original.stack });
    const state = isAwaited ? (body?.retry === undefined ? 'delivered' : 'final') : 'ignored';
    const failure: Failure = {
      name,
      outer,
      body,
      error,
      value,
      original,
      state,
      isStored: stored !== undefined,
    };
    this.#all.push(failure);
    // One within a step has no place in the order, so only a reaction makes it worth storing.
    if (stored === undefined && this.#claim.may('begin') && (outer === undefined || state === 'final'))
      this.#unstored.push(failure);
    return error;
  }

  /** The handler goes on. After "charge the card, or else send a bill", no run may try the card. */
  onCall(outer: string | undefined): void {
    if (outer === undefined && !this.#claim.may('begin')) return;
    for (const failure of this.#all) {
      if (failure.state !== 'delivered' || failure.outer !== outer) continue;
      failure.state = 'final';
      if (outer !== undefined && !failure.isStored) this.#unstored.push(failure);
    }
  }

  /** The failures within a step that has failed itself have had no reaction. */
  forgetWithin(outer: string): void {
    this.#all = this.#all.filter((one) => one.outer !== outer || one.state === 'final');
  }

  /** A pool begins its next step while an error is on its way out, which is no reaction to it. */
  onThrow(thrown: unknown): void {
    const causes = this.#findCauses(thrown);
    this.#unstored = this.#unstored.filter((one) => one.state === 'final' && !causes.includes(one));
  }

  #findCauses(thrown: unknown): Failure[] {
    const errors = new Set(listCauses(thrown, JOB_STEPS_MAX));
    // The failure of a step may be that of one within it, which was delivered earlier.
    for (const { error, original } of [...this.#all].reverse()) if (errors.has(error)) errors.add(original);
    // A `Promise.all` passes on only the first of its failures.
    let isCause = false;
    return this.#all.filter(
      ({ error, state }) => (isCause = errors.has(error) || (isCause && state === 'ignored')),
    );
  }

  get unstoredCount(): number {
    return this.#unstored.length;
  }

  takeUnstored(): NewStep[] {
    return this.#unstored.splice(0).map((failure) => {
      failure.isStored = true;
      const { name, value, outer } = failure;
      return { name, value, pending: true, ...(outer !== undefined && { mark: 'nested' }) };
    });
  }

  /**
   * A final failure would end every further attempt in the same way, so the job is dead. Its step
   * is reset in the same command, and thus runs again only if somebody retries the job.
   */
  createSettlement(thrown: unknown, isCaughtUp: boolean): Settlement {
    const causes = this.#findCauses(thrown);
    const original = causes.find(({ error }) => error === thrown)?.original ?? thrown;
    const failure = this.#claim.createFailure(original, isUnrecoverable(thrown));
    if (causes.length === 0 || !this.#claim.isHeld) return failure;
    const isKept = ({ isStored, body }: Failure): boolean => isStored || body?.retry !== undefined;
    const final = causes.find(
      (one) => isKept(one) && (one.state === 'final' || causes[0]?.state === 'ignored' || !isCaughtUp),
    );
    const others = this.#all.filter(({ state }) => state === 'delivered' && isCaughtUp);
    const resetSteps = [...new Set([...causes, ...others])]
      .filter(isKept)
      .map(({ name }) => name)
      .slice(0, RESET_STEPS_MAX);
    if (final === undefined) return resetSteps.length === 0 ? failure : { ...failure, resetSteps };
    const error = `${failure.error} (${describeFinal(final)}; only a retry of the dead job runs it again)`;
    return { ...failure, error, final: true, resetSteps };
  }

  /** A handler that snoozes to try a failed step again would do so for ever, and in silence. */
  onSnooze(): void {
    const last = this.#all.at(-1);
    const remedy = 'to try it again, snooze before any further step; to wait, use job.sleep';
    if (last?.isStored === true)
      this.#claim.report(
        invalidArgument('handler', `${describeFinal(last)}, also after a snooze; ${remedy}`),
      );
  }
}

function describeFinal({ name, body }: Failure): string {
  const why = body?.retry === undefined ? 'the job has gone on after the error of' : 'no attempt is left for';
  return `${why} the step ${JSON.stringify(name)}, so that stays failed`;
}
