/**
 * Discovers the members of the cluster, so that the client keeps working when all nodes that it was
 * given have been replaced. It refreshes the list when a response shows that the members have
 * changed (`KV-Members`), when a node fails, and regularly.
 */

import { attempt, type Channel } from '../calls/attempt.js';
import { waitForTurn } from './turns.js';
import { sleep } from '../transport/signals.js';
import { type AttemptResult, createOperation } from '../calls/operation.js';
import { isRecord } from '../json.js';
import { runInBackground } from '../platform.js';

/** The longest interval between two refreshes: an idle client gets no other information. */
const INTERVAL_MS_MAX = 10_000;

/** The shortest interval. */
const INTERVAL_MS_MIN = 500;

/** How many nodes one refresh tries, until one responds. */
const NODES_MAX = 3;

const MEMBERS = createOperation('members', {}, ({ members }) => {
  if (!Array.isArray(members)) throw new Error('the members are missing');
  return members.flatMap((member: unknown) =>
    isRecord(member) && typeof member['http'] === 'string' ? [member['http']] : [],
  );
});

export class MemberDiscovery {
  readonly #channel: Channel;
  readonly #stop = new AbortController();
  #stopInterval: (() => void) | undefined;
  #isScheduled = false;
  #lastMs = -Infinity;
  #hasFailed = false;

  /** Starts once a response has `KV-Members`; until then, only the endpoints are known. */
  constructor(channel: Channel) {
    this.#channel = channel;
    channel.nodes.onRefreshNeeded = () => void runInBackground(() => this.#schedule());
  }

  /** Stops refreshing for good. */
  stop(): void {
    this.#stop.abort();
    this.#stopInterval?.();
  }

  async #schedule(): Promise<void> {
    const { nodes, clock } = this.#channel;
    const { signal } = this.#stop;
    if (signal.aborted || nodes.membersIndex < 0) return;
    if (this.#stopInterval === undefined) this.#startInterval();
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    await sleep(clock, this.#lastMs + INTERVAL_MS_MIN - clock.nowMs(), signal, true);
    const isRefreshed = await this.#refresh();
    this.#isScheduled = false;
    if (isRefreshed && nodes.isOutdated) void this.#schedule();
  }

  /** The interval ends when a client that was never closed is garbage-collected. */
  #startInterval(): void {
    const ref = new WeakRef(this);
    const onInterval = (): void => {
      const instance = ref.deref();
      if (instance === undefined) return;
      instance.#startInterval();
      void instance.#schedule();
    };
    this.#stopInterval = this.#channel.clock.after(INTERVAL_MS_MAX, onInterval, true);
  }

  /** Returns false if no node responded. */
  async #refresh(): Promise<boolean> {
    const { nodes, clock, retry } = this.#channel;
    const { signal } = this.#stop;
    this.#lastMs = clock.nowMs();
    let avoided: string | undefined;
    for (let asked = 0; asked < NODES_MAX; asked += 1) {
      const timeoutMs = this.#hasFailed
        ? await waitForTurn(clock, 0, retry.attemptTimeoutMs, signal)
        : retry.attemptTimeoutMs;
      if (signal.aborted) return false;
      // Note the index first: changes that are reported from now on may be missing from the
      // response.
      const index = nodes.membersIndex;
      const origin = nodes.pick({ route: MEMBERS.route, avoided, readyAt: () => 0 });
      const result = await this.#fetchMembers(origin, timeoutMs);
      this.#hasFailed = 'failure' in result;
      if ('value' in result) {
        nodes.setMembers(result.value, index);
        for (const probed of nodes.takeNodesToProbe())
          void this.#fetchMembers(probed, retry.attemptTimeoutMs);
        return true;
      }
      avoided = origin;
    }
    return false;
  }

  #fetchMembers(origin: string, remainingMs: number): Promise<AttemptResult<readonly string[]>> {
    return attempt(this.#channel, MEMBERS, origin, { remainingMs, signal: this.#stop.signal });
  }
}
