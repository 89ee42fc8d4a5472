/**
 * Checks that a cluster makes at most one automatic transfer in ten minutes. Permits are kept in
 * memory, so the limit ends early if a voter that gave one restarts, or if the voters change.
 */

import type { Clock } from '../../../system/clock.js';
import { voters, type NodeId } from '../../../membership/configuration.js';
import { invariant } from '../../../raft/invariant.js';
import type { Node } from '../../../server/node/node.js';

const INTERVAL_MS = 10 * 60_000;

/** Whether the voter must still remember its permit, by its own clock. */
type IsBinding = () => boolean;

export class HandoverLimit {
  transfers = 0;
  readonly #permits = new Map<NodeId, IsBinding>();
  #last: { readonly atMs: number; readonly voters: string; readonly permits: IsBinding[] } | undefined;

  watchPermits(node: Node, clock: Pick<Clock, 'nowMs'>): void {
    const { handover } = node;
    const permit = handover.permit.bind(handover);
    handover.permit = (...request) => {
      if (!permit(...request)) return false;
      const untilMs = clock.nowMs() + INTERVAL_MS;
      this.#permits.set(node.state.id, () => !node.isStopped && clock.nowMs() < untilMs);
      return true;
    };
  }

  /** Called for each `slow-disk-transfer` and `stalled-leader-transfer` event. */
  checkTransfer(leader: Node, atMs: number): void {
    const last = this.#last;
    this.#last = { atMs, voters: voters(leader.configuration).join(), permits: [...this.#permits.values()] };
    this.#permits.clear();
    this.transfers += 1;
    if (last?.voters !== this.#last.voters || !last.permits.every((isBinding) => isBinding())) return;
    invariant(
      atMs - last.atMs >= INTERVAL_MS,
      `${leader.state.id} handed over only ${Math.round(atMs - last.atMs)} ms after the last transfer`,
    );
  }
}
