/**
 * Finds out whether a handler's calls were reactions to a failed step. The handler runs again on
 * its stored outcomes, without those failures. No step begins, and nothing is committed.
 */

import { onAbort } from '../../../transport/signals.js';
import type { Claim } from './claim.js';
import type { Journal, Outcome } from './journal.js';
import { DOUBT_MS, Observer, StepPromise, STRONG_DOUBT_MS } from './step-promise.js';

export type StartHandler = (call: (name: string) => Promise<never>) => Promise<unknown>;

interface Question {
  /** The calls that the job has begun, and the failures among them that are withheld. */
  readonly calls: readonly string[];
  readonly withheld: readonly string[];
  /** Also require that the handler then blocks, which shows that it awaits the failed steps. */
  readonly mustWait: boolean;
}

/** Whether the handler makes all calls without the failures, so that none is a reaction. */
export async function runDry(
  claim: Claim,
  journal: Journal,
  start: StartHandler,
  { calls, withheld, mustWait }: Question,
): Promise<boolean> {
  // Allows for a plain `await` in the handler, which took no longer than the real run.
  const holdMs = Math.min(DOUBT_MS + claim.ageMs, STRONG_DOUBT_MS);
  const promises = new Map<string, StepPromise<unknown>>();
  const outcomes = new Set(journal.listOutcomes(calls));
  let hasEnded = false;
  let resume: (() => void) | undefined;
  const onActivity = () => resume?.();
  const observer = new Observer(onActivity);

  /** Gives up when the handler or the run ends, or after the hold. */
  async function waitUntil(holds: () => boolean): Promise<boolean> {
    for (const endMs = claim.limitHold(claim.ageMs, holdMs); ;) {
      do await new Promise<void>((resolve) => claim.queue.namespace.clock.afterMicrotasks(resolve));
      while (observer.resumeLosers());
      if (holds() || hasEnded || claim.ageMs >= endMs || !claim.hasThrown) return holds();
      const cancel = claim.atAge(endMs, onActivity);
      await new Promise<void>((resolve) => (resume = resolve));
      cancel();
    }
  }

  async function deliver(chosen: readonly Outcome[]): Promise<boolean> {
    for (const outcome of chosen) {
      if (!(await waitUntil(() => promises.has(outcome.name)))) return false;
      outcomes.delete(outcome);
      if (journal.isNumbered) observer.position += 1;
      promises.get(outcome.name)?.deliver(journal.decode(outcome));
    }
    return true;
  }

  const running = start((name) => {
    onActivity();
    const promise = new StepPromise(observer);
    promises.set(name, promise);
    return promise as unknown as Promise<never>;
  });
  void Promise.allSettled([running]).then(() => {
    hasEnded = true;
    onActivity();
  });
  onAbort(claim.signal, onActivity);
  const isIndependent =
    (await deliver([...outcomes].filter(({ name }) => !withheld.includes(name)))) &&
    (await waitUntil(() => calls.every((name) => promises.has(name)))) &&
    !(mustWait && (await waitUntil(() => hasEnded || promises.size > calls.length)));
  // The handler runs to its end, since it may release something in a `finally`.
  await deliver([...outcomes]);
  await waitUntil(() => hasEnded);
  return isIndependent;
}
