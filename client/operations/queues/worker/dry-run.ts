/**
 * Runs a handler that has thrown once more on its stored outcomes, while no step begins and nothing
 * is committed. It takes the same way, except where that depends on a failure that is altered.
 */

import { parseJson } from '../encoding.js';
import type { Claim } from './claim.js';
import { readMessage } from './failure.js';
import { byPosition, type Journal, type Outcome } from './journal.js';
import { decodeError } from './step-error.js';
import { DOUBT_MS, Observer, StepPromise, STRONG_DOUBT_MS } from './step-promise.js';
import type { ErrorClass } from './types.js';

export type StartHandler = (call: (name: string) => Promise<never>) => Promise<unknown>;

const POLL_MS = 20;
const createTag = (name: string): string => ` [step ${JSON.stringify(name)}]`;

export class DryRun {
  readonly #claim: Claim;
  readonly #journal: Journal;
  readonly #classes: readonly ErrorClass[];
  readonly #names: readonly string[];
  readonly #outcomes: Outcome[];
  readonly #observer = new Observer(() => undefined);
  readonly #promises = new Map<string, StepPromise<unknown>>();
  /** For a plain `await`, which has taken no longer than the real run. */
  readonly #holdMs: number;
  #end: { readonly thrown?: unknown } | undefined;

  /** @param names the calls that the job has begun */
  constructor(
    claim: Claim,
    journal: Journal,
    classes: readonly ErrorClass[],
    names: string[],
    start: StartHandler,
  ) {
    [this.#claim, this.#journal, this.#classes] = [claim, journal, classes];
    this.#names = [...new Set(names)].filter((name) => journal.records.get(name)?.mark !== 'nested');
    this.#outcomes = this.#names.flatMap((name) => journal.outcomes.get(name) ?? []).sort(byPosition);
    this.#holdMs = Math.min(DOUBT_MS + claim.ageMs, STRONG_DOUBT_MS);
    start((name) => {
      const promise = new StepPromise(this.#observer);
      this.#promises.set(name, promise);
      return promise as unknown as Promise<never>;
    }).then(
      () => (this.#end = {}),
      (thrown: unknown) => (this.#end = { thrown }),
    );
  }

  /**
   * Whether the handler makes all calls without these failures, so that none is a reaction to them.
   * @param mustWait it must also get no further, as it would if they had only lost a race
   */
  async withhold(names: readonly string[], mustWait = false): Promise<boolean> {
    const left = await this.#play(this.#outcomes.filter(({ name }) => !names.includes(name)));
    const isComplete =
      left.length === 0 && (await this.#until(() => this.#names.every((name) => this.#promises.has(name))));
    const goesOn = () => this.#end !== undefined || this.#promises.size > this.#names.length;
    const isIndependent = isComplete && !(mustWait && (await this.#until(goesOn)));
    // The handler runs to its end, since it may release something in a `finally`.
    await this.#play(
      [...this.#outcomes.filter(({ name }) => names.includes(name)), ...left].sort(byPosition),
    );
    await this.#until(() => false);
    return isIndependent;
  }

  /** Those of these failures whose messages the handler passes on in the error that it throws. */
  async trace(names: readonly string[]): Promise<string[]> {
    const left = await this.#play(this.#outcomes, names);
    await this.#until(() => this.#promises.size > this.#names.length);
    return names.filter(
      (name) => left.length === 0 && readMessage(this.#end?.thrown).includes(createTag(name)),
    );
  }

  /** Resolves with the outcomes that the handler has not come to. */
  async #play(outcomes: readonly Outcome[], tagged: readonly string[] = []): Promise<Outcome[]> {
    for (const [at, { name, value, isFailure }] of outcomes.entries()) {
      const promise = (await this.#until(() => this.#promises.has(name))) && this.#promises.get(name);
      if (!promise) return outcomes.slice(at);
      if (this.#journal.isNumbered) this.#observer.position += 1;
      if (isFailure) {
        const error = decodeError(parseJson(value), this.#classes) as Error;
        if (tagged.includes(name)) error.message += createTag(name);
        StepPromise.rejectAll([{ promise }], error);
      } else promise.settle({ status: 'fulfilled', value: parseJson(value) });
    }
    return [];
  }

  /** Gives up when the handler or the run ends, or after the hold. */
  async #until(holds: () => boolean): Promise<boolean> {
    const claim = this.#claim;
    const { clock } = claim.queue.namespace;
    for (const endMs = claim.limitHold(claim.ageMs, this.#holdMs); ;) {
      do await new Promise<void>((resolve) => clock.afterMicrotasks(resolve));
      while (this.#observer.resumeLosers());
      if (holds() || this.#end !== undefined || claim.ageMs >= endMs || !claim.hasThrown) return holds();
      await new Promise<void>((resolve) => void claim.atAge(claim.ageMs + POLL_MS, resolve));
    }
  }
}
