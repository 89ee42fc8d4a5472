/** Runs a function whenever this client leads, like Curator's `LeaderSelector`. */

import { invalidArgument, KVError, messageOf } from '../../errors.js';
import { isRecord } from '../../json.js';
import type { Namespace } from '../../namespace.js';
import type { CampaignOptions, LeadOptions } from '../../options.js';
import { warn } from '../../platform.js';
import { checkFunction, checkOptions } from '../../settings.js';
import { linkedController, onAbort, sleep } from '../../transport/signals.js';
import type { Leadership } from '../../types.js';
import { drawPauseMs, isTransient } from '../../background/retries.js';
import { findHold, registerHold } from '../checks.js';

type Work = (leadership: Leadership) => PromiseLike<unknown>;

const WORK_RULE =
  "work must return a promise, since the leadership ends when that settles; make it async, and to keep leading, end it with: if (!signal.aborted) await once(signal, 'abort')";

export async function lead(
  namespace: Namespace<unknown>,
  key: string,
  campaign: (options: CampaignOptions) => Promise<Leadership>,
  work: Work,
  options: LeadOptions,
): Promise<void> {
  checkFunction('work', work);
  checkOptions('lead', options);
  const { ttlMs, signal, onError } = options;
  if (onError !== undefined) checkFunction('onError', onError);
  const warnOf = (cause: unknown): void =>
    warn(new Error(`election ${JSON.stringify(key)}: ${messageOf(cause)}`, { cause }));
  // The listener may be asynchronous, and must not end the campaign by throwing.
  const listener: (error: unknown) => unknown = onError ?? warnOf;
  const report = (error: unknown): void => {
    // Whoever has closed the client gets a `ClosedError` from the next campaign.
    if (namespace.closed.some(({ aborted }) => aborted)) return;
    new Promise((resolve) => resolve(listener(error))).catch(warnOf);
  };
  const isStopped = (): boolean => signal?.aborted === true;
  while (!isStopped()) {
    try {
      if (await runTerm(namespace, await campaign({ ttlMs, signal }), work, signal, report)) return;
    } catch (error) {
      const isPartOfStop =
        isAbort(error, signal?.reason) || isOwnClose(error, namespace) || isTransient(error, namespace);
      if (isStopped() && isPartOfStop) return;
      if (!isTransient(error, namespace)) throw error;
      report(error);
    }
    const stop = linkedController([signal, ...namespace.closed]);
    await sleep(namespace.clock, drawPauseMs(namespace.context), stop.signal);
    stop.abort();
  }
}

/**
 * Resolves with true if `work` has finished while still leading. The client resigns only after
 * `work` has returned, even if `signal` aborts, so the next leader's work can't overlap with it.
 */
async function runTerm(
  namespace: Namespace<unknown>,
  leadership: Leadership,
  work: Work,
  signal: LeadOptions['signal'],
  report: (error: unknown) => void,
): Promise<boolean> {
  const ended = new AbortController();
  const removers = [signal, leadership.signal].map(
    (one) => one && onAbort(one, () => ended.abort(one.reason)),
  );
  const isLost = () => leadership.signal.aborted && (leadership.signal.reason as KVError).code !== 'released';
  removers.push(onAbort(leadership.signal, () => isLost() && report(leadership.signal.reason)));
  const term = Object.freeze({ ...leadership, signal: ended.signal });
  registerHold(term, findHold(leadership, namespace));
  try {
    const result: unknown = ended.signal.aborted ? Promise.resolve() : work(term);
    if (!isRecord(result) || typeof result['then'] !== 'function') throw invalidArgument('work', WORK_RULE);
    await (result as unknown);
    return leadership.isLeader();
  } catch (error) {
    if (leadership.isLeader()) throw error;
    if (isAbort(error, leadership.signal.reason)) return false;
    if (!isLost()) throw error;
    // The loss may have caused any error, such as a database's refusal of the old token.
    report(error);
    return false;
  } finally {
    // Resigning aborts the signal, which stops whatever `work` has left running.
    await leadership[Symbol.asyncDispose]();
    for (const remove of removers) remove?.();
  }
}

/** A program that shuts down aborts its signal, and may close its client in the same tick. */
function isOwnClose(error: unknown, { closed }: Namespace<unknown>): boolean {
  return error instanceof KVError && error.code === 'closed' && closed.some(({ aborted }) => aborted);
}

function isAbort(error: unknown, reason: unknown): boolean {
  if (error instanceof KVError && error.code === 'aborted') return true;
  return error === reason || (error instanceof Error && error.name === 'AbortError');
}
