/**
 * Knows whether tenants compete for this node or for its leader, and how many writes may then be in
 * progress. Whatever is in progress delays a quiet tenant, but with too little a node waits for its
 * disk and its peers. So the number grows while writes wait and the event loop has time to spare,
 * and is halved while it has none, like the slots of CockroachDB's admission control.
 *
 * For example, ann sends bulk writes to a follower, and bob a few gets to the leader. Each node
 * sees one tenant. The follower names ann to the leader, and learns that it is shared, and when it
 * is busy.
 */

import type { Clock } from '../common/ports.js';

/** A tenant that has been the only one for this long is alone. */
export const ALONE_AFTER_MS = 10_000;
/** The smallest window of a shared node: this many writes may always be in progress. */
export const SHARED_WRITES_MIN = 128;

/** The least time between two changes of that number, and between two questions to the leader. */
const STEP_MS = 100;
const GROWTH_PER_STEP = 1.25;
/** An event loop is busy if it works for more than this part of the time. */
const BUSY_SHARE = 0.9;

export interface Load {
  readonly isShared: boolean;
  readonly isBusy: boolean;
}

export interface ContentionOptions {
  readonly clock: Pick<Clock, 'nowMs' | 'busyMs'>;
  /** The writes that a lone tenant may have in progress. */
  readonly writesMax: () => number;
  readonly areWritesWaiting: () => boolean;
  /** Calls `answerFollower` there. Undefined if no other node leads, or that one does not tell. */
  readonly askLeader: (tenant: string | undefined) => Promise<Load | undefined> | undefined;
}

export class Contention {
  readonly #options: ContentionOptions;
  /** The latest call. */
  #last: { readonly tenant?: string | undefined; readonly atMs: number } = { atMs: -Infinity };
  #sharedUntilMs = -Infinity;
  #writes = SHARED_WRITES_MIN;
  /** The event loop at the latest step. */
  #loop = { atMs: -Infinity, busyMs: 0, isBusy: false };
  /** The latest answer of the leader. One that is too busy to answer must not pass for idle. */
  #answer: { readonly load: Load; readonly atMs: number } | undefined;
  /** Infinity while the answer is due. */
  #askedMs = -Infinity;

  constructor(options: ContentionOptions) {
    this.#options = options;
  }

  get isShared(): boolean {
    return this.#hasSeveralTenants || this.#leader?.isShared === true;
  }

  get #hasSeveralTenants(): boolean {
    return this.#options.clock.nowMs() < this.#sharedUntilMs;
  }

  get #leader(): Load | undefined {
    const { load, atMs = -Infinity } = this.#answer ?? {};
    return this.#options.clock.nowMs() < atMs + ALONE_AFTER_MS ? load : undefined;
  }

  /** How many writes may be in progress. */
  get window(): number {
    if (!this.isShared) return this.#options.writesMax();
    this.#step();
    return Math.min(this.#writes, this.#options.writesMax());
  }

  recordCall(tenant: string): void {
    const { clock, askLeader } = this.#options;
    this.#record(tenant);
    if (clock.nowMs() < this.#askedMs + STEP_MS) return;
    const answer = askLeader(this.#hasSeveralTenants ? undefined : tenant);
    this.#askedMs = Infinity;
    const learn = (load: Load | undefined): void => {
      this.#askedMs = clock.nowMs();
      if (load !== undefined) this.#answer = { load, atMs: this.#askedMs };
    };
    if (answer !== undefined) void answer.then(learn);
    else [this.#answer, this.#askedMs] = [undefined, clock.nowMs()];
  }

  /** @param tenant the only one of the follower; undefined if it has several */
  answerFollower(tenant: string | undefined): Load {
    this.#record(tenant);
    this.#step();
    return { isShared: this.#hasSeveralTenants, isBusy: this.#loop.isBusy };
  }

  #record(tenant: string | undefined): void {
    const atMs = this.#options.clock.nowMs();
    if (tenant === undefined) this.#sharedUntilMs = atMs + ALONE_AFTER_MS;
    else if (tenant !== this.#last.tenant) this.#sharedUntilMs = this.#last.atMs + ALONE_AFTER_MS;
    this.#last = { tenant, atMs };
  }

  #step(): void {
    const { clock, writesMax, areWritesWaiting } = this.#options;
    const atMs = clock.nowMs();
    if (atMs < this.#loop.atMs + STEP_MS) return;
    const busyMs = clock.busyMs?.() ?? 0;
    const isBusy = busyMs - this.#loop.busyMs > BUSY_SHARE * (atMs - this.#loop.atMs);
    this.#loop = { atMs, busyMs, isBusy };
    if (isBusy || this.#leader?.isBusy === true) this.#writes = Math.max(SHARED_WRITES_MIN, this.#writes / 2);
    else if (areWritesWaiting()) this.#writes = Math.min(writesMax(), this.#writes * GROWTH_PER_STEP);
  }
}
