/**
 * Runs scripts, which are to this backend what Lua is to that of Redis: each takes effect as a
 * whole or not at all, in the order of the calls. Those that wait share one optimistic transaction,
 * so the scripts of one process never conflict with each other.
 */

import { createError } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import { isOutage, translateError } from '../errors.js';
import { Batch } from './batch.js';
import { Draft } from './draft.js';
import type { Engine } from './engine.js';

const BATCH_SCRIPTS_MAX = 128;
/** As many as the calls of a client. */
const PENDING_SCRIPTS_MAX = 250_000;

/** It may run several times, so it must change nothing but its draft. */
export type Script<T> = (draft: Draft) => T | Promise<T>;

/** They save round trips, and change no result. */
export interface Hints {
  readonly reads?: readonly string[];
  readonly absent?: readonly string[];
  /** It needs a transaction of its own. */
  readonly isLarge?: boolean;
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
  readonly #engine: Engine;
  readonly #tasks: Task[] = [];

  constructor(namespace: Namespace<unknown>, engine: Engine) {
    this.#namespace = namespace;
    this.#engine = engine;
  }

  async run<T>(script: Script<T>, hints: Hints): Promise<T> {
    if (this.#tasks.length >= PENDING_SCRIPTS_MAX) {
      const message = `${PENDING_SCRIPTS_MAX} calls of BullMQ are pending; await some of them`;
      throw translateError(createError({ code: 'rate-limited', message, retryable: true }));
    }
    const result = new Promise<T>((resolve, reject) => {
      const run = async (draft: Draft) => resolve.bind(undefined, await script(draft));
      if (this.#tasks.push({ ...hints, run, reject }) === 1) this.#schedule();
    });
    this.idle = result.catch(() => undefined);
    return result;
  }

  #schedule(): void {
    this.#namespace.clock.soon(() => void this.#runNext());
  }

  async #runNext(): Promise<void> {
    const tasks = this.#tasks.slice(0, BATCH_SCRIPTS_MAX);
    const largeAt = tasks.findIndex(({ isLarge }) => isLarge === true);
    const count = await this.#runSome(largeAt < 0 ? tasks : tasks.slice(0, Math.max(1, largeAt)));
    this.#tasks.splice(0, count);
    if (this.#tasks.length > 0) this.#schedule();
  }

  /** Resolves with the number of tasks that have ended, which are the first ones. */
  async #runSome(tasks: readonly Task[]): Promise<number> {
    try {
      return await this.#commit(tasks);
    } catch (error) {
      // A refusal, as for a size or a right, must fail only the call that has caused it.
      if (tasks.length > 1 && !isOutage(error)) return this.#runSome(tasks.slice(0, tasks.length >> 1));
      for (const { reject } of tasks) reject(translateError(error));
      return tasks.length;
    }
  }

  async #commit(tasks: readonly Task[]): Promise<number> {
    const { clock, context, settings } = this.#namespace;
    const deadlineMs = clock.nowMs() + settings.timeoutMs;
    let reads = tasks.flatMap((task) => task.reads ?? []);
    for (let absent = tasks.flatMap((task) => task.absent ?? []); clock.nowMs() < deadlineMs; absent = []) {
      const startMs = clock.nowMs();
      const batch = new Batch(this.#engine, absent);
      await batch.prefetch(reads);
      const replies = await fill(batch, tasks);
      if (await batch.commit()) {
        for (const reply of replies) reply();
        return replies.length;
      }
      reads = [...batch.checks.keys()];
      const pauseMs = context.platform.random() * (clock.nowMs() - startMs);
      await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    }
    const message = 'other processes kept changing the same jobs; try again';
    throw createError({ code: 'check-failed', message, retryable: true });
  }
}

/** The error of a script waits for the commit too, since it may stem from outdated reads. */
async function fill(batch: Batch, tasks: readonly Task[]): Promise<(() => void)[]> {
  const replies: (() => void)[] = [];
  for (const { run, reject } of tasks) {
    if (batch.isFull) break;
    const draft = new Draft((key) => batch.read(key));
    try {
      const reply = await run(draft);
      batch.add(draft);
      replies.push(reply);
    } catch (error) {
      if (isOutage(error)) throw error;
      replies.push(() => reject(error as Error));
    }
  }
  return replies;
}
