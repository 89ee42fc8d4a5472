/**
 * Transfers the leadership away from a stalled node, at most once in ten minutes per cluster.
 *
 * A majority of the voters must permit each transfer, and a node permits only one in that time.
 * Any two majorities share a node, so the limit holds whoever leads, without a write to the log.
 */

import type { Clock } from '../../../system/clock.js';
import type { NodeId } from '../../../membership/configuration.js';
import type { Term } from '../../../raft/entry.js';
import type { Raft } from '../../../raft/raft.js';
import { isMajority } from '../../../raft/reads.js';
import { findMajority, wouldLeadBetter, type FitnessParts, type Stall } from './fitness.js';

export const HANDOVER_INTERVAL_MS = 10 * 60_000;
const ASK_TIMEOUT_MS = 3000;
/** The pause after a voter has refused. */
const RETRY_MS = 10_000;

export type HandoverCause = Stall['cause'] | 'slow-disk';

export interface LastHandover {
  readonly from: NodeId;
  readonly cause: HandoverCause;
  readonly atMs: number;
}

export interface HandoverQuery extends Pick<FitnessParts, 'ping'> {
  /** Calls `answer` on another member. Resolves with undefined if that member doesn't answer. */
  askHandover(member: NodeId, stall: Stall | undefined, timeoutMs: number): Promise<boolean | undefined>;
}

export interface HandoverParts extends Pick<FitnessParts, 'stalls'> {
  readonly node: Pick<Raft, 'state' | 'transfer'>;
  readonly clock: Clock;
  readonly link: HandoverQuery;
  readonly handedOver: (to: NodeId, cause: HandoverCause, delayMs: number) => void;
}

export class Handover {
  /** The latest transfer that this node has made or permitted, once an election has followed. */
  last: LastHandover | undefined;
  readonly #parts: HandoverParts;
  #permittedMs = -Infinity;
  #permittedTerm: Term | undefined;
  #pending: LastHandover | undefined;
  /** By cause, so that a refusal for one doesn't delay another. */
  readonly #nextRequestMs = new Map<HandoverCause, number>();

  constructor(parts: HandoverParts) {
    this.#parts = parts;
  }

  /**
   * Gives the leader of `term` this node's permit. That leader may ask again, because voters whose
   * intervals end at different times would otherwise never agree.
   */
  permit(term: Term): boolean {
    if (this.#isLimited(term)) return false;
    this.#permittedTerm = term;
    this.#permittedMs = this.#parts.clock.nowMs();
    return true;
  }

  /** Without a `stall`, the cause is the leader's disk, which the leader itself has compared. */
  async answer(from: NodeId, stall?: Stall): Promise<boolean> {
    const { node, clock, link, stalls } = this.#parts;
    const { state } = node;
    const { term } = state;
    if (this.#isLimited(term)) return false;
    if (stall && !(await wouldLeadBetter({ ...link, state, clock, stalls }, from, stall))) return false;
    if (state.term !== term || !this.permit(term)) return false;
    this.#pending = { from, cause: stall?.cause ?? 'slow-disk', atMs: clock.nowMs() };
    return true;
  }

  /** Call when the term has changed. Long after a permit, that has another reason. */
  noteElection(): void {
    const pending = this.#pending;
    if (pending && this.#parts.clock.nowMs() - pending.atMs < RETRY_MS) this.last = pending;
    this.#pending = undefined;
  }

  /**
   * @param candidates the voters to ask; for a slow disk, with the best successor first
   * @param stall absent for a slow disk
   */
  async request(candidates: readonly NodeId[], delayMs: number, stall?: Stall): Promise<void> {
    const { node, clock, link, handedOver } = this.#parts;
    const { state } = node;
    const { term } = state;
    const cause = stall?.cause ?? 'slow-disk';
    const nowMs = clock.nowMs();
    if (this.#isLimited(term) || nowMs < (this.#nextRequestMs.get(cause) ?? 0)) return;
    if (!isMajority(state, (id) => candidates.includes(id))) return;
    this.#nextRequestMs.set(cause, nowMs + ASK_TIMEOUT_MS);
    const permits = await findMajority(state, candidates, async (id) => {
      const answer = await link.askHandover(id, stall, ASK_TIMEOUT_MS);
      if (answer === false) this.#nextRequestMs.set(cause, nowMs + RETRY_MS);
      return answer === true;
    });
    const { current } = state;
    if (state.term !== term || current.role !== 'leader' || current.transfer) return;
    // Among voters with equally long logs, the first to answer is probably the nearest.
    const matchOf = (id: NodeId): number => current.progress.get(id)?.match ?? 0;
    const ranked = stall ? permits.toSorted((a, b) => matchOf(b) - matchOf(a)) : candidates;
    const to = ranked.find((id) => permits.includes(id));
    if (to === undefined || node.transfer(to, true) !== 'taken') return;
    this.#permittedMs = clock.nowMs();
    this.#pending = { from: state.id, cause, atMs: this.#permittedMs };
    handedOver(to, cause, delayMs);
  }

  #isLimited(term: Term): boolean {
    const sinceMs = this.#parts.clock.nowMs() - this.#permittedMs;
    return term !== this.#permittedTerm && sinceMs < HANDOVER_INTERVAL_MS;
  }
}
