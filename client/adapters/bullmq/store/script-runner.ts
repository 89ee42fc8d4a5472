/**
 * Runs scripts, this backend's equivalent of the Redis backend's Lua scripts: each is atomic, and
 * they take effect in call order. Waiting scripts share one optimistic transaction, so the scripts
 * of one process never conflict with each other.
 */

import { TimeLimit } from '../../../calls/time-limit.js';
import { createError } from '../../../errors.js';
import type { Namespace } from '../../../namespace.js';
import { hasCode, isConnectionError, translateError } from '../errors.js';
import { Batch, type Found } from './batch.js';
import { Draft, type Fallback } from './draft.js';
import type { QueueEngine, Part } from './engine.js';

const BATCH_SCRIPTS_MAX = 128;
/** Matches the client's limit on pending calls. */
const PENDING_SCRIPTS_MAX = 250_000;
/** Enough for 5,000 running jobs. The cache of keys is cleared when it exceeds this. */
const KEPT_KEYS_MAX = 10_000;
/**
 * One attempt uses at most this fraction of the timeout for conflicts. Any longer delay is assumed
 * to be an outage.
 */
const ATTEMPT_SHARE_MAX = 1 / 10;

const NO_FALLBACK: Fallback = { lacksRoom: false, texts: 'whole' };

/** A script may run several times, so it must change nothing but its draft. */
export type Script<T> = (draft: Draft) => T | Promise<T>;

export type EnqueueListener = (op: Part) => void;

/**
 * Hints for running a script. A wrong read or guess costs another attempt, but never changes the
 * result.
 */
export interface Hints {
  readonly reads?: readonly string[];
  /** The probable contents of some keys in `reads`. */
  readonly guesses?: readonly (readonly [key: string, found: Found])[];
  /** Keys whose committed contents are cached as guesses for the next script that reads them. */
  readonly keeps?: readonly string[];
  /**
   * Called after each of the script's transactions is sent, so that another call can share the
   * request.
   */
  readonly onSent?: () => void;
  /** The script needs a transaction of its own. */
  readonly isLarge?: boolean;
  /**
   * Once a script fails, later large scripts with the same `series` object fail without running.
   */
  readonly series?: { error?: Error };
  /** The script overtakes a backlog of non-urgent scripts, since its job's lock could expire. */
  readonly isUrgent?: boolean;
}

interface Task extends Hints {
  /**
   * Runs the script, and returns a function that resolves the caller's promise after the commit.
   */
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
  /** Cached keys. Their revisions are valid only in the cluster that `#pinned` is bound to. */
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
    // The first batch may already be running. After it, urgent and other tasks alternate.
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

  /** Drops a cached key that was changed outside a script. */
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

  /** Runs tasks from the start of the list, and resolves with how many have finished. */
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

  /**
   * Bisects a refused batch, so that a size or permission error fails only the call that caused it.
   */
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
    // Quotas are checked before conditions, so a wrong guess may have caused a quota error.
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

/** A script's error is reported only after the commit, since outdated reads may have caused it. */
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
