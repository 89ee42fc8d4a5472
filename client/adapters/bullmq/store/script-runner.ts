/**
 * Runs scripts, which are to this backend what Lua is to that of Redis: each takes effect as a
 * whole or not at all, in the order of the calls. Those that wait share one optimistic transaction,
 * so the scripts of one process never conflict with each other.
 */

import { TimeLimit } from '../../../calls/time-limit.js';
import { createError } from '../../../errors.js';
import type { Namespace } from '../../../namespace.js';
import { hasCode, isConnectionError, translateError } from '../errors.js';
import { Batch, type Found } from './batch.js';
import { Draft, type Fallback } from './draft.js';
import type { QueueEngine, Part } from './engine.js';

const BATCH_SCRIPTS_MAX = 128;
/** As many as the calls of a client. */
const PENDING_SCRIPTS_MAX = 250_000;
/** Enough for 5,000 running jobs. Beyond it, all are forgotten. */
const KEPT_KEYS_MAX = 10_000;
/** The most that one attempt counts of the time for conflicts. The rest of it was an outage. */
const ATTEMPT_SHARE_MAX = 1 / 10;

const NO_FALLBACK: Fallback = { lacksRoom: false, texts: 'whole' };

/** It may run several times, so it must change nothing but its draft. */
export type Script<T> = (draft: Draft) => T | Promise<T>;

export type EnqueueListener = (op: Part) => void;

/** They save time. A wrong one costs a further attempt, and changes no result. */
export interface Hints {
  readonly reads?: readonly string[];
  /** What some of those keys probably hold. */
  readonly guesses?: readonly (readonly [key: string, found: Found])[];
  /** What these keys hold afterwards is the guess of the next script that reads them. */
  readonly keeps?: readonly string[];
  /** Called after each transaction of it is sent, so that a call may share the request. */
  readonly onSent?: () => void;
  /** It needs a transaction of its own. */
  readonly isLarge?: boolean;
  /** Large scripts with the same object are not run once one of them has failed. */
  readonly series?: { error?: Error };
  /** A lock may run out meanwhile, so it passes a backlog of scripts that are not urgent. */
  readonly isUrgent?: boolean;
}

interface Task extends Hints {
  /** Returns what tells the caller, once the batch is committed. */
  readonly run: (draft: Draft) => Promise<() => void>;
  readonly reject: (error: Error) => void;
}

export class ScriptRunner {
  /** Resolves when the scripts so far have ended. */
  idle: Promise<unknown> = Promise.resolve();
  readonly #namespace: Namespace<unknown>;
  readonly #engine: QueueEngine;
  readonly #listeners: ReadonlySet<EnqueueListener>;
  readonly #tasks: Task[] = [];
  /** The position after the last urgent task. */
  #urgentEnd = 0;
  /** Their revisions mean something only to the cluster that `#pinned` goes to. */
  readonly #kept = new Map<string, Found>();
  #pinned: QueueEngine;

  constructor(namespace: Namespace<unknown>, engine: QueueEngine, listeners: ReadonlySet<EnqueueListener>) {
    this.#listeners = listeners;
    this.#namespace = namespace;
    this.#engine = engine;
    this.#pinned = engine.pinned();
  }

  async run<T>(script: Script<T>, hints: Hints): Promise<T> {
    if (this.#tasks.length >= PENDING_SCRIPTS_MAX) {
      const message = `${PENDING_SCRIPTS_MAX} BullMQ calls are pending; await some of them before making more`;
      throw translateError(createError({ code: 'rate-limited', message, retryable: true }));
    }
    const { length } = this.#tasks;
    // The first tasks may be under way. After them, both kinds take turns.
    const at = hints.isUrgent ? Math.min(length, Math.max(BATCH_SCRIPTS_MAX, this.#urgentEnd + 1)) : length;
    if (hints.isUrgent) this.#urgentEnd = at + 1;
    const result = new Promise<T>((resolve, reject) => {
      const run = async (draft: Draft) => resolve.bind(undefined, await script(draft));
      const fail = (error: Error) => {
        if (hints.series !== undefined) hints.series.error = error;
        reject(error);
      };
      this.#tasks.splice(at, 0, { run, reject: fail, ...hints });
    });
    if (length === 0) this.#schedule();
    if (at === length) this.idle = result.catch(() => undefined);
    return result;
  }

  /** The key has changed without a script. */
  forget(key: string): void {
    this.#kept.delete(key);
  }

  #schedule(): void {
    this.#namespace.clock.soon(() => void this.#runNext());
  }

  async #runNext(): Promise<void> {
    const tasks = this.#tasks.slice(0, BATCH_SCRIPTS_MAX);
    const largeAt = tasks.findIndex(({ isLarge }) => isLarge === true);
    const count = await this.#runSome(largeAt < 0 ? tasks : tasks.slice(0, Math.max(1, largeAt)));
    this.#tasks.splice(0, count);
    this.#urgentEnd = Math.max(0, this.#urgentEnd - count);
    if (this.#tasks.length > 0) this.#schedule();
  }

  /** Resolves with the number of tasks that have ended, which are the first ones. */
  async #runSome(tasks: readonly Task[], fallback = NO_FALLBACK): Promise<number> {
    const [first] = tasks;
    if (first?.series?.error !== undefined) {
      first.reject(first.series.error);
      return 1;
    }
    try {
      return await this.#commit(tasks, fallback);
    } catch (error) {
      const isReplaced = hasCode(error, 'wrong-cluster') && this.#pinned.cluster !== this.#engine.cluster;
      if (isReplaced) {
        this.#kept.clear();
        this.#pinned = this.#engine.pinned();
      }
      if (!isConnectionError(error)) {
        if (isReplaced) return this.#runSome(tasks);
        if (tasks.length > 1) return this.#runHalves(tasks);
        const next = chooseFallback(error, fallback);
        if (next !== undefined) return this.#runSome(tasks, next);
      }
      for (const { reject } of tasks) reject(translateError(error));
      return tasks.length;
    }
  }

  /** A refusal, as for a size or a right, must fail only the call that has caused it. */
  async #runHalves(tasks: readonly Task[]): Promise<number> {
    const count = await this.#runSome(tasks.slice(0, tasks.length >> 1));
    return count + (await this.#runSome(tasks.slice(count)));
  }

  #guess(tasks: readonly Task[], reads: readonly string[]): Map<string, Found> {
    const guesses = new Map(tasks.flatMap((task) => task.guesses ?? []));
    for (const key of reads) {
      const kept = this.#kept.get(key);
      if (kept !== undefined && !guesses.has(key)) guesses.set(key, kept);
    }
    return guesses;
  }

  #keep(batch: Batch, tasks: readonly Task[]): void {
    if (this.#kept.size > KEPT_KEYS_MAX) this.#kept.clear();
    for (const key of tasks.flatMap((task) => task.keeps ?? [])) {
      const found = batch.findCommitted(key);
      if (found !== undefined) this.#kept.set(key, found);
    }
  }

  async #commit(tasks: readonly Task[], fallback: Fallback): Promise<number> {
    const { clock, context, settings } = this.#namespace;
    const limit = new TimeLimit(context, settings.timeoutMs, true);
    let reads = tasks.flatMap((task) => task.reads ?? []);
    // A refusal for room comes before the checks, so a wrong guess may have caused it.
    for (let mayGuess = !fallback.lacksRoom; limit.leftMs() > 0; mayGuess = false) {
      const startMs = limit.nowMs();
      const batch = new Batch(this.#pinned, mayGuess ? this.#guess(tasks, reads) : new Map<string, Found>());
      await batch.prefetch(reads);
      const replies = await fill(batch, tasks, fallback);
      reads = [...batch.checks.keys()];
      for (const key of reads) this.forget(key);
      const committed = batch.commit();
      for (const task of tasks.slice(0, replies.length)) task.onSent?.();
      if (await committed) {
        this.#keep(batch, tasks);
        for (const listener of this.#listeners) for (const op of batch.enqueues) listener(op);
        for (const reply of replies) reply();
        return replies.length;
      }
      const tookMs = limit.nowMs() - startMs;
      const countedMs = Math.min(tookMs, ATTEMPT_SHARE_MAX * settings.timeoutMs);
      limit.extend(tookMs - countedMs);
      if (mayGuess) continue;
      const pauseMs = context.platform.random() * countedMs;
      await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    }
    const message = 'other processes kept changing the same jobs; try again';
    throw createError({ code: 'check-failed', message, retryable: true });
  }
}

function chooseFallback(error: unknown, { lacksRoom, texts }: Fallback): Fallback | undefined {
  if (hasCode(error, 'disk-full') && !lacksRoom) return { lacksRoom: true, texts };
  if (!hasCode(error, 'too-large') || texts === 'cut') return undefined;
  return { lacksRoom, texts: texts === 'whole' ? 'split' : 'cut' };
}

/** The error of a script waits for the commit too, since it may stem from outdated reads. */
async function fill(batch: Batch, tasks: readonly Task[], fallback: Fallback): Promise<(() => void)[]> {
  const replies: (() => void)[] = [];
  for (const { run, reject } of tasks) {
    if (batch.isFull) break;
    const draft = new Draft(batch, fallback);
    try {
      const reply = await run(draft);
      batch.add(draft);
      replies.push(reply);
    } catch (error) {
      if (isConnectionError(error) || hasCode(error, 'wrong-cluster')) throw error;
      replies.push(() => reject(error as Error));
    }
  }
  return replies;
}
