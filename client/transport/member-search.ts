/**
 * Discovers the members of the cluster, so that the client keeps working when all nodes that it was
 * given have been replaced. It refreshes the list when a response shows that the members have
 * changed (`KV-Members`), when a node fails, and regularly.
 */

import { PATHS } from '../../api/paths.js';
import { attempt, type Channel } from './attempt.js';
import { isRecord } from './response.js';
import { sleep } from './signals.js';
import type { AttemptResult, Operation } from '../calls/operation.js';

/** The longest interval between two refreshes: an idle client gets no other information. */
const EVERY_MS = 10_000;

/** The shortest interval. */
const GAP_MS = 500;

/** How many nodes one refresh tries, until one responds. */
const NODES_MAX = 3;

const MEMBERS: Operation<readonly string[]> = {
  isWrite: false,
  route: 'leader',
  method: 'GET',
  path: PATHS.members,
  read: (answer) => {
    const { members } = answer;
    if (!Array.isArray(members)) throw new Error('the members are missing');
    return members.flatMap((member: unknown) =>
      isRecord(member) && typeof member['http'] === 'string' ? [member['http']] : [],
    );
  },
};

export class MemberSearch {
  readonly #channel: Channel;
  readonly #stopping = new AbortController();
  #interval: NodeJS.Timeout | undefined;
  #isPlanned = false;
  #lastMs = -Infinity;

  /**
   * Starts with the first response that has `KV-Members`: before that, only the endpoints are
   * known.
   */
  constructor(channel: Channel) {
    this.#channel = channel;
    channel.nodes.onDoubt = () => void this.#plan();
  }

  /** Stops refreshing for good. */
  stop(): void {
    this.#stopping.abort();
    clearInterval(this.#interval);
  }

  async #plan(): Promise<void> {
    const { nodes } = this.#channel;
    const { signal } = this.#stopping;
    if (signal.aborted || nodes.membersIndex < 0) return;
    this.#interval ??= this.#planRegularly();
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    await sleep(this.#lastMs + GAP_MS - performance.now(), signal, true);
    const isAnswered = await this.#search();
    this.#isPlanned = false;
    if (isAnswered && nodes.isOutdated) void this.#plan();
  }

  /** The interval ends when a client that was never closed is garbage-collected. */
  #planRegularly(): NodeJS.Timeout {
    const held = new WeakRef(this);
    const interval = setInterval(() => {
      const search = held.deref();
      if (search === undefined) clearInterval(interval);
      else void search.#plan();
    }, EVERY_MS).unref();
    return interval;
  }

  /** Returns false if no node responded. */
  async #search(): Promise<boolean> {
    const { nodes } = this.#channel;
    this.#lastMs = performance.now();
    // Changes that are reported from now on may be missing from the response.
    const index = nodes.membersIndex;
    let avoided: string | undefined;
    for (let asked = 0; asked < NODES_MAX; asked += 1) {
      if (this.#stopping.signal.aborted) return false;
      const origin = nodes.pick({ route: MEMBERS.route, avoided, readyAt: () => 0 });
      const result = await this.#ask(origin);
      if ('value' in result) {
        nodes.setMembers(result.value, index);
        for (const untried of nodes.takeUntried()) void this.#ask(untried);
        return true;
      }
      avoided = origin;
    }
    return false;
  }

  #ask(origin: string): Promise<AttemptResult<readonly string[]>> {
    const remainingMs = this.#channel.retry.attemptTimeoutMs;
    return attempt(this.#channel, MEMBERS, origin, { remainingMs, signal: this.#stopping.signal });
  }
}
