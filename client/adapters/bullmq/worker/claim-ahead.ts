/**
 * Starting a job takes a claim and then a commit. A worker would wait for both in sequence while it
 * fills its slots, or if it has one slot and quick jobs. The request that starts job A therefore
 * also claims job B. To BullMQ, B is still waiting, and can be changed or removed.
 */

import type { ClaimResponse } from '../../../../api/types/queues.js';
import { keys } from '../layout.js';
import type { Draft } from '../store/draft.js';
import type { Part } from '../store/engine.js';
import type { Store } from '../store/store.js';

/** If a job runs longer than this, the job that was claimed ahead is returned to the queue. */
export const HOLD_MS = 25;

interface Held {
  readonly response: Promise<ClaimResponse | undefined>;
  readonly sentAtMs: number;
  /** The highest priority that this process has enqueued since the claim, plus 0.5 for `lifo`. */
  addedPriority: number;
  cancelRelease?: () => void;
}

export class ClaimAhead {
  readonly #store: Store;
  readonly #queue: string;
  readonly #ttlMs: number;
  #held: Held | undefined;
  #released: Promise<void> | undefined;
  #startedAtMs = -Infinity;

  constructor(store: Store, queue: string, ttlMs: number) {
    this.#store = store;
    this.#queue = queue;
    this.#ttlMs = ttlMs;
  }

  get isHeld(): boolean {
    return this.#held !== undefined;
  }

  /** Whether the job that was started last has been quick so far. */
  get isQuick(): boolean {
    return this.#store.clock.nowMs() - this.#startedAtMs <= HOLD_MS;
  }

  /**
   * Claiming ahead is forbidden in a paused queue, and under a concurrency or rate limit, where the
   * held job would use up a running job's share.
   */
  async isForbidden(draft: Draft): Promise<boolean> {
    return /"paused":true|"concurrency"|"rate"/.test(
      (await draft.source.readText(keys.root(this.#queue))) ?? '',
    );
  }

  /** Sends the claim. If it fails, the worker's next claim reports the cause. */
  send(): void {
    if (this.#held !== undefined) return;
    const response = this.#store.engine.claim(this.#queue, 1, this.#ttlMs).catch(() => undefined);
    this.#held = { response, sentAtMs: this.#store.clock.nowMs(), addedPriority: -Infinity };
    this.#store.enqueueListeners.add(this.#noteEnqueue);
  }

  readonly #noteEnqueue = (op: Part): void => {
    const held = this.#held;
    if (held === undefined || op['key'] !== keys.root(this.#queue) || 'delayMs' in op) return;
    held.addedPriority = Math.max(held.addedPriority, Number(op['priority'] ?? 0) + ('lifo' in op ? 0.5 : 0));
  };

  noteStart(): void {
    const { clock } = this.#store;
    this.#startedAtMs = clock.nowMs();
    if (this.#held !== undefined)
      this.#held.cancelRelease ??= clock.after(HOLD_MS, () => void this.release());
  }

  /**
   * Resolves with the held job, or with undefined if there is none or another job now comes first.
   */
  async take(): Promise<(ClaimResponse & Pick<Held, 'sentAtMs'>) | undefined> {
    const held = this.isQuick ? this.#held : undefined;
    const response = await held?.response;
    const job = response?.jobs[0];
    if (held && held === this.#held && job && held.addedPriority <= (job.priority ?? 0)) {
      this.#drop();
      return { ...response, sentAtMs: held.sentAtMs };
    }
    await this.release();
    return undefined;
  }

  /** Returns the held job to the queue. If that fails, its claim expires instead. */
  async release(): Promise<void> {
    const held = this.#drop();
    if (held !== undefined) this.#released = this.#giveBack(held);
    await this.#released;
  }

  async #giveBack({ response }: Held): Promise<void> {
    for (const { id, claim } of (await response)?.jobs ?? [])
      await this.#store.engine.settle(this.#queue, { action: 'release', id, claim }).catch(() => undefined);
  }

  #drop(): Held | undefined {
    const held = this.#held;
    held?.cancelRelease?.();
    this.#held = undefined;
    this.#store.enqueueListeners.delete(this.#noteEnqueue);
    return held;
  }
}
