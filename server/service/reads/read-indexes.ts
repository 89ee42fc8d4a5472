/**
 * Requests read indexes for all linearizable reads of this node. One request is pending at a time;
 * reads that arrive meanwhile share the next one (thesis §6.4).
 */

import type { Index } from '../../../raft/entry.js';
import { deadlineAfter } from '../../common/deadline.js';
import type { ReadIndexOutcome } from '../../node/proposals/waiters.js';
import type { LeaderParts } from '../parts.js';
import { ServiceError, shuttingDown } from '../../../api/service-error.js';

/**
 * For how many event loop iterations reads are collected. On an idle node, that takes microseconds.
 * A busy node accepts more reads in each iteration, and sharing one request saves messages to all
 * other nodes.
 */
const BATCH_TURNS = 4;

export class ReadIndexes {
  readonly #parts: LeaderParts;
  readonly #lease: boolean;
  /** The latest request, which may have been answered already. */
  #latest: Promise<Index> | undefined;
  /** The next request; new reads share it. */
  #gathering: Promise<Index> | undefined;
  /** The reads that have joined the latest request. */
  #readCount = 0;

  /** @param lease whether the leader may answer from its lease, without contacting a majority */
  constructor(parts: LeaderParts, lease: boolean) {
    this.#parts = parts;
    this.#lease = lease;
  }

  /** An index that was requested after this call. Rejects with a `ServiceError`. */
  get(): Promise<Index> {
    // The pending request may have been answered before this read arrived, so only the next one is
    // fresh enough.
    if (this.#gathering === undefined) {
      // If the last request served only one read, don't wait for more reads to join this one.
      this.#gathering = this.#fetch(this.#latest, this.#readCount > 1 ? BATCH_TURNS : 0);
      this.#latest = this.#gathering;
      this.#readCount = 0;
    }
    this.#readCount += 1;
    return this.#gathering;
  }

  async #fetch(previous: Promise<Index> | undefined, turns: number): Promise<Index> {
    const { node, leadership, link, clock, requestTimeoutMs } = this.#parts;
    try {
      await previous;
    } catch {
      // Its own reads get the error.
    }
    for (let turn = 0; turn < turns; turn += 1) await new Promise<void>((resolve) => clock.soon(resolve));
    this.#gathering = undefined;
    const deadline = deadlineAfter(clock, requestTimeoutMs);
    for (;;) {
      const leader = leadership.known ?? (await leadership.leader(deadline));
      const { term } = node.state;
      const asked =
        leader === node.state.id
          ? node.readIndex(this.#lease)
          : link.readIndex(leader, this.#lease, deadline.remainingMs(), term);
      const outcome = await leadership.whileLeading(leader, asked, deadline);
      if (outcome?.status === 'confirmed') return outcome.index;
      if (outcome !== undefined) throwIfFinal(outcome);
      await leadership.settle(deadline);
      if (deadline.remainingMs() === 0)
        throw new ServiceError(
          'no-quorum',
          leadership.explainUnreachable() ??
            'timed out waiting for a majority to confirm the leader; try consistency=stale for a result that may be out of date',
        );
    }
  }
}

function throwIfFinal(outcome: ReadIndexOutcome): void {
  if (outcome.status !== 'refused') return;
  if (outcome.why === 'overloaded')
    throw new ServiceError('overloaded', 'too many reads are waiting for the leader');
  if (outcome.why === 'stopping') throw shuttingDown();
}
