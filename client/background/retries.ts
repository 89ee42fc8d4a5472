/**
 * Work that a client has to finish after an outage, although no caller waits for it any more. Keys
 * don't expire while the cluster is down, so a failed release would otherwise block the next holder
 * for a whole time to live after the cluster has returned.
 */

import { waitForTurn } from './turns.js';
import type { ClientContext } from '../calls/context.js';
import { KVError, messageOf } from '../errors.js';
import { isRecord } from '../json.js';
import type { CallOptions } from '../options.js';
import { runInBackground, warn } from '../platform.js';
import type { Settings } from '../settings.js';
import { isForeignOutage } from '../transport/foreign-response.js';
import { onAbort } from '../transport/signals.js';

/** Pending tasks per client. Further releases are dropped, and their keys expire instead. */
export const BACKGROUND_TASKS_MAX = 10_000;
/** How many tasks run at once after the cluster has responded again. */
const CONCURRENT_TASKS_MAX = 100;
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 600;

/** With these, a release has nothing left to do. */
const GONE_CODES: readonly unknown[] = ['lease-not-found', 'wrong-cluster', 'aborted', 'closed'];

type Attempt = (limits: CallOptions) => Promise<unknown>;

/** What the retries need of a `Namespace`. */
interface Owner {
  readonly settings: Settings<unknown>;
  readonly context: ClientContext;
  readonly closed: readonly AbortSignal[];
  releaseIfAsked(release: (open: unknown, limits: CallOptions) => Promise<unknown>): void;
}

/** Resolves with false if the task has to be tried again. Never rejects. */
type Task = (timeoutMs: number) => Promise<boolean>;

/** Whether a call that has failed with this error may succeed once the cluster is back. */
export function isTransient(error: unknown, { settings }: Owner): error is KVError {
  if (!(error instanceof KVError)) return false;
  // A pinned client, as with `followReplacement: false`, never moves to the new cluster.
  if (error.code === 'wrong-cluster' && !error.retryable) return settings.pin === undefined;
  const isFromProxy = isRecord(error.cause) && 'foreignStatus' in error.cause && isForeignOutage(error);
  // A release that reuses its lock request's number may run out of time just after the conflict.
  const needsNewNumber = error.code === 'session-expired' || error.code === 'session-conflict';
  return error.retryable || needsNewNumber || isFromProxy;
}

/** The pause is random, so that clients that have failed together don't retry together. */
export function drawPauseMs({ platform }: ClientContext): number {
  return PAUSE_MS_MIN + platform.random() * (PAUSE_MS_MAX - PAUSE_MS_MIN);
}

/** A pending call keeps the process alive, so a background call gets the time of one attempt. */
export function calculateAttemptMs({ settings }: Owner): number {
  return Math.min(settings.timeoutMs, settings.retry.attemptTimeoutMs);
}

/**
 * Repeats `attempt` until it succeeds, fails with an error that is not transient, or the client is
 * closed. Never rejects, but resolves with that error.
 */
export function retryInBackground(namespace: Owner, attempt: Attempt): Promise<unknown> {
  const { context } = namespace;
  const { signal } = context.destroyed;
  const queue = queues.get(context) ?? new RetryQueue(context, calculateAttemptMs(namespace));
  queues.set(context, queue);
  return new Promise((resolve) => {
    const isAdded = queue.add(async (timeoutMs) => {
      try {
        if (!signal.aborted) await attempt({ timeoutMs, signal });
      } catch (error) {
        if (isTransient(error, namespace)) return false;
        resolve(error);
      }
      resolve(undefined);
      return true;
    });
    if (!isAdded) resolve(undefined);
  });
}

/**
 * Like `retryInBackground`, but `close({ release: true })` makes a last attempt. The release must
 * name one acquisition by its id, since others may have acquired the key by the time it arrives.
 */
export function releaseInBackground(namespace: Owner, name: string, release: Attempt): void {
  const onClose = () => namespace.releaseIfAsked((_open, limits) => release(limits));
  const removers = namespace.closed.map((signal) => onAbort(signal, onClose));
  void retryInBackground(namespace, release).then((cause) => {
    for (const remove of removers) remove();
    if (cause === undefined || GONE_CODES.includes((cause as Partial<KVError>).code)) return;
    warn(new Error(`${name} could not be released, so it will expire: ${messageOf(cause)}`, { cause }));
  });
}

const queues = new WeakMap<ClientContext, RetryQueue>();

/**
 * During an outage, only one of a client's tasks runs at a time. The load on the cluster therefore
 * doesn't grow with their number.
 */
class RetryQueue {
  readonly #context: ClientContext;
  readonly #attemptMs: number;
  /** In the order of their next attempts. A task stays here while it runs. */
  readonly #tasks = new Set<Task>();
  #isRunning = false;

  constructor(context: ClientContext, attemptMs: number) {
    this.#context = context;
    this.#attemptMs = attemptMs;
  }

  /** Returns false if the queue is full. */
  add(task: Task): boolean {
    if (this.#tasks.size >= BACKGROUND_TASKS_MAX) return false;
    this.#tasks.add(task);
    if (!this.#isRunning) void runInBackground(() => this.#run());
    return true;
  }

  async #run(): Promise<void> {
    const { clock, destroyed } = this.#context;
    this.#isRunning = true;
    let isClusterUp = false;
    while (this.#tasks.size > 0) {
      const timeoutMs: number = isClusterUp
        ? this.#attemptMs
        : await waitForTurn(clock, drawPauseMs(this.#context), this.#attemptMs, destroyed.signal);
      const next: Task[] = [...this.#tasks].slice(0, isClusterUp ? CONCURRENT_TASKS_MAX : 1);
      isClusterUp = (await Promise.all(next.map((task) => this.#attempt(task, timeoutMs)))).every(Boolean);
    }
    this.#isRunning = false;
  }

  async #attempt(task: Task, timeoutMs: number): Promise<boolean> {
    const isFinished = await task(timeoutMs);
    this.#tasks.delete(task);
    if (!isFinished) this.#tasks.add(task);
    return isFinished;
  }
}
