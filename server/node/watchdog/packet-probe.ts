/**
 * Detects a leader whose link drops large packets, as with a wrong MTU. Its heartbeats are small,
 * and large requests never reach it, so only padded pings show that.
 */

import type { NodeId } from '../../../membership/configuration.js';
import { successors } from '../../../raft/liveness.js';
import { isMajority } from '../../../raft/reads.js';
import { TICK_MS } from '../raft-options.js';
import type { FitnessParts } from './fitness.js';

const INTERVAL_MS = 1000;
/** After this long without a write, the pings are this far apart, to save an idle node's CPU. */
const IDLE_INTERVAL_MS = 5000;

export class PacketProbe {
  readonly #parts: Pick<FitnessParts, 'state' | 'ping'>;
  #pings = { term: 0, sentTick: 0, answered: new Set<NodeId>() };
  #lastWrite = { index: 0, tick: 0 };

  constructor(parts: Pick<FitnessParts, 'state' | 'ping'>) {
    this.#parts = parts;
  }

  /**
   * Called after a leader's ticks. Returns whether the last pings lack a majority by now, although
   * nothing else has been late since they were sent.
   */
  check(timeoutMs: number, lateTick: number): boolean {
    const { state, ping } = this.#parts;
    const { term, sentTick, answered } = this.#pings;
    const { now, log } = state;
    if (log.applied !== this.#lastWrite.index) this.#lastWrite = { index: log.applied, tick: now };
    const isIdle = (now - this.#lastWrite.tick) * TICK_MS >= IDLE_INTERVAL_MS;
    const intervalMs = isIdle ? IDLE_INTERVAL_MS : INTERVAL_MS;
    const isAnswered = term !== state.term || isMajority(state, (id) => answered.has(id));
    if ((now - sentTick) * TICK_MS < (isAnswered ? intervalMs : timeoutMs)) return false;
    const next = { term: state.term, sentTick: now, answered: new Set([state.id]) };
    this.#pings = next;
    for (const id of successors(state)) void ping(id, timeoutMs).then((has) => has && next.answered.add(id));
    return !isAnswered && lateTick < sentTick;
  }
}
