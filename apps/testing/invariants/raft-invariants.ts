/**
 * Checks the state of a node, and of all nodes of a cluster over time (Figure 3: Election Safety,
 * Leader Append-Only, Log Matching, Leader Completeness, State Machine Safety). For tests, which
 * call them after every step of the core.
 */

import type { Configuration, NodeId } from '../../../membership/configuration.js';
import { invariant } from '../../../raft/invariant.js';
import type { Entry, Index, Position, Term } from '../../../raft/entry.js';
import { MemberInvariants, decides } from './member-invariants.js';
import type { RaftState } from '../../../raft/state.js';

/** Invariants of a single node. */
function checkNode(state: Readonly<RaftState>): void {
  const { log, id } = state;
  const where = (): string => `node ${id}, term ${state.term}`;
  invariant(log.base.index <= log.commit, () => `${where()}: the log starts after the commit index`);
  if (log.lacksState)
    invariant(state.current.role !== 'leader', () => `${where()}: it is the leader but has no state`);
  invariant(
    log.applied <= log.applicable,
    () => `${where()}: applied ${log.applied} beyond ${log.applicable}`,
  );
  invariant(log.commit <= log.lastIndex, () => `${where()}: commit beyond the log's end`);
  invariant(
    log.durable <= state.offsetInProgress,
    () => `${where()}: durable ${log.durable} beyond offsetInProgress`,
  );
  invariant(
    state.offsetInProgress <= log.lastIndex,
    () => `${where()}: offsetInProgress beyond the log's end`,
  );
  invariant(state.term >= log.lastTerm, () => `${where()}: the last entry is from a later term`);
  invariant(log.uncommittedBytes >= 0, () => `${where()}: uncommitted bytes below zero`);
  log.termRuns.forEach((run, at) => {
    const before = log.termRuns[at - 1];
    // After a snapshot, the first run may continue the snapshot's term.
    const rises = before === undefined ? run.term >= log.base.term : run.term > before.term;
    invariant(rises && run.index > (before ?? log.base).index, () => `${where()}: terms are out of order`);
  });
  const { current } = state;
  if (current.role === 'candidate')
    invariant(state.vote === id, () => `${where()}: a candidate voted for another node`);
  if (current.role !== 'leader') return;
  invariant(state.vote === id, () => `${where()}: a leader voted for another node`);
  const opening = current.firstIndex > log.base.index ? log.termAt(current.firstIndex) : state.term;
  invariant(opening === state.term, () => `${where()}: the no-op that starts the leader's term is missing`);
  for (const [peer, progress] of current.progress) {
    const whose = (): string => `${where()}: progress of ${peer}`;
    invariant(
      progress.match < progress.next,
      () => `${whose()}: match ${progress.match}, next ${progress.next}`,
    );
    invariant(progress.next <= log.lastIndex + 1, () => `${whose()}: next is beyond the log's end`);
    invariant(
      progress.inflightAppends <= state.options.window.appendsMax,
      () => `${whose()}: window overrun`,
    );
    invariant(
      progress.mode === 'replicate' || progress.inflightAppends === 0,
      () => `${whose()}: probing with a window`,
    );
  }
}

/** A node as seen by the checks. */
export interface ObservedNode {
  readonly state: Readonly<RaftState>;
  /** The incarnation of its disk, see `Member.incarnation`. */
  readonly incarnation: string;
  /** What the node's disk would contain after a crash now. */
  readonly disk: {
    readonly term: Term;
    readonly vote: NodeId | undefined;
    /** A snapshot on the disk includes everything up to here. */
    readonly base: Index;
    /** The log once reached this index, and the node knows that it has lost the end. */
    readonly lostEnd: Index;
    termAt(index: Index): Term | undefined;
  };
}

interface LastVote {
  readonly incarnation: string;
  readonly term: Term;
  readonly vote: NodeId | undefined;
}

interface LastSeen {
  readonly diskTerm: Term;
  readonly term: Term;
  readonly commit: Index;
  readonly applied: Index;
  /** The last position in the log of a leader. */
  readonly ledTo: Position | undefined;
  readonly configuration: Configuration;
}

/**
 * Checks a whole cluster. `observe` is to be called after every step, and `applied` for every entry
 * that a node applies.
 */
export class ClusterInvariants {
  readonly #leaders = new Map<Term, NodeId>();
  /** By node, incarnation and term, since a replaced disk leaves its votes to the member. */
  readonly #votes = new Map<string, NodeId>();
  /** The term on each disk, by node and incarnation. */
  readonly #diskTerms = new Map<string, Term>();
  /** The last checked vote of each node. */
  readonly #voted = new Map<NodeId, LastVote>();
  readonly #committed: (Entry | undefined)[] = [];
  /** By index: the lowest known term in which the entry was committed. */
  readonly #committedBy: (Term | undefined)[] = [];
  /** The ends of the logs at the last comparison, since most steps change none. */
  readonly #ends: { readonly lastIndex: Index; readonly lastTerm: Term; readonly runs: number }[] = [];
  readonly #seen = new Map<NodeId, LastSeen>();
  readonly #members = new MemberInvariants();

  /**
   * @param nodes includes replaced disks in their last state, since entries were committed on them
   * @param restarted nodes that lost their volatile state in this step: commit, applied and a term
   * that was not durable may decrease, but nothing on disk
   */
  observe(
    nodes: readonly ObservedNode[],
    restarted: ReadonlySet<NodeId> = new Set(),
    /** Nodes that have changed since the last call. */
    changed: readonly ObservedNode[] = nodes,
  ): void {
    for (const node of changed) {
      checkNode(node.state);
      this.#members.observe(node.state);
      this.#noteVote(node);
    }
    for (const node of changed) {
      this.#checkElection(node);
      this.#checkCommitted(node, nodes);
      this.#checkAdvance(node, restarted.has(node.state.id));
    }
    this.#checkLogMatching(nodes);
  }

  /** The node has a new, empty disk: earlier promises are those of another incarnation. */
  forget(id: NodeId): void {
    this.#seen.delete(id);
    this.#voted.delete(id);
    this.#members.forget(id);
  }

  /**
   * State Machine Safety (§5.4.3): no two nodes apply different entries at the same index, and none
   * skips one. `term` is the node's: a leader of that term or an earlier one has reported the
   * entry as committed.
   */
  applied(id: NodeId, entry: Entry, term: Term): void {
    this.#committedBy[entry.index] = Math.min(this.#committedBy[entry.index] ?? Infinity, term);
    const known = this.#committed[entry.index];
    if (known === undefined) {
      this.#committed[entry.index] = entry;
      return;
    }
    invariant(
      known.term === entry.term,
      () => `node ${id} applies a different entry at index ${entry.index}`,
    );
    invariant(
      Buffer.compare(known.data, entry.data) === 0,
      () => `node ${id} applies different data at ${entry.index}`,
    );
  }

  /** Election Safety (§5.2): one durable vote per node and term, which never changes. */
  #noteVote({ state, incarnation, disk }: ObservedNode): void {
    const { term, vote: given } = disk;
    const last = this.#voted.get(state.id);
    if (last?.term === term && last.vote === given && last.incarnation === incarnation) return;
    this.#voted.set(state.id, { incarnation, term, vote: given });
    const member = `${state.id}/${incarnation}`;
    this.#diskTerms.set(member, term);
    if (given === undefined) return;
    const key = `${member}/${term}`;
    const vote = this.#votes.get(key);
    invariant(vote === undefined || vote === given, () => `node ${state.id} voted twice in term ${term}`);
    this.#votes.set(key, given);
  }

  /**
   * Election Safety (§5.2): one leader per term, elected by majorities of the voters that it knows
   * (§6).
   */
  #checkElection({ state }: ObservedNode): void {
    const { id, term, current } = state;
    if (current.role !== 'leader') return;
    const known = this.#leaders.get(term);
    invariant(known === undefined || known === id, () => `two leaders in term ${term}: ${known} and ${id}`);
    if (known !== undefined) return;
    this.#leaders.set(term, id);
    // A vote also counts if the voter's disk has a later term by now, since it can't be given to
    // another candidate any more.
    const voted = (voter: NodeId, incarnation: string | undefined): boolean => {
      const member = `${voter}/${incarnation ?? ''}`;
      const vote = this.#votes.get(`${member}/${term}`);
      return vote === undefined ? (this.#diskTerms.get(member) ?? 0) > term : vote === id;
    };
    invariant(
      decides(latestOf(state), voted),
      () => `leader ${id} of term ${term} was not elected by majorities of the voters`,
    );
    this.#checkCompleteness(state);
  }

  /**
   * Leader Completeness (§5.4.3): the log of a new leader has everything that was committed in
   * earlier terms. Not in later ones: a candidate that was suspended may count its votes long after
   * its term.
   */
  #checkCompleteness(state: Readonly<RaftState>): void {
    this.#committed.forEach((entry) => {
      if (entry === undefined || entry.index <= state.log.base.index) return;
      if ((this.#committedBy[entry.index] ?? Infinity) >= state.term) return;
      const term = state.log.termAt(entry.index);
      invariant(
        term === entry.term,
        () => `leader ${state.id} of term ${state.term} lacks committed entry ${entry.index}`,
      );
    });
  }

  /**
   * Values never decrease; a leader never overwrites or removes its own entries (Leader
   * Append-Only, §5.3).
   */
  #checkAdvance({ state, disk }: ObservedNode, restarted: boolean): void {
    const { id, term, log, current } = state;
    const seen = this.#seen.get(id);
    if (seen !== undefined) {
      invariant(disk.term >= seen.diskTerm, () => `node ${id}: the term on disk decreased`);
      if (!restarted) {
        invariant(term >= seen.term, () => `node ${id}: the term decreased`);
        invariant(log.commit >= seen.commit, () => `node ${id}: the commit index decreased`);
        invariant(log.applied >= seen.applied, () => `node ${id}: the applied index decreased`);
        const stillLeads = seen.ledTo !== undefined && current.role === 'leader' && term === seen.term;
        // By Log Matching, the last entry stands for all before it.
        invariant(
          !stillLeads || log.holds(seen.ledTo),
          () => `leader ${id} of term ${term} changed its own log`,
        );
        invariant(
          !stillLeads || log.commit === seen.commit || log.termAt(log.commit) === term,
          () => `leader ${id} of term ${term} commits entry ${log.commit} of an earlier term (§5.4.2)`,
        );
      }
    }
    const ledTo = current.role === 'leader' ? { index: log.lastIndex, term: log.lastTerm } : undefined;
    const { configuration } = state;
    const { commit, applied } = log;
    this.#seen.set(id, { diskTerm: disk.term, term, commit, applied, ledTo, configuration });
  }

  /**
   * A committed entry is durable on a majority of the disks. One that has lost it counts as long as
   * the node knows that: it votes for no candidate without the entry.
   */
  #checkCommitted({ state }: ObservedNode, nodes: readonly ObservedNode[]): void {
    const { commit } = state.log;
    const term = state.log.termAt(commit);
    if (commit === 0 || term === undefined) return;
    const covers = (id: NodeId, incarnation: string | undefined, index = commit): boolean =>
      nodes.some(
        (node) =>
          node.state.id === id && node.incarnation === incarnation && isCovered(node.disk, index, term),
      );
    const isDecided = ({ configuration }: { readonly configuration: Configuration }): boolean =>
      decides(configuration, covers);
    // It was committed under the configuration of some leader, which may not have arrived on this
    // node.
    const holds =
      state.configurations.some(isDecided) ||
      nodes.some((node) => node.state !== state && node.state.configurations.some(isDecided));
    invariant(holds, () => {
      const covering = nodes.filter(({ disk }) => isCovered(disk, commit, term));
      return `entry ${commit} is committed on the disks of ${covering.map((node) => node.state.id).join(', ')} only`;
    });
    const seen = this.#seen.get(state.id);
    if (state.current.role !== 'leader' || seen?.ledTo === undefined || seen.term !== state.term) return;
    if (commit === seen.commit) return;
    // The leader uses the latest configuration in its log (§6); the entry may also have committed a
    // joint configuration, which the leader has left since.
    const own = [latestOf(state), seen.configuration];
    invariant(
      own.some((configuration) => decides(configuration, covers)),
      () => `leader ${state.id} commits entry ${commit} without a majority of each group of its voters`,
    );
    // The entry of a joint configuration itself always needs both majorities.
    for (const { index, configuration } of state.configurations) {
      const isNew = index > seen.commit && index <= commit && state.log.termAt(index) === state.term;
      if (!isNew || configuration.outgoing === undefined) continue;
      invariant(
        decides(configuration, (id, incarnation) => covers(id, incarnation, index)),
        () => `leader ${state.id} commits the joint configuration ${index} without both majorities`,
      );
    }
  }

  /** Log Matching (§5.3): logs that contain the same entry are identical up to it. */
  #checkLogMatching(nodes: readonly ObservedNode[]): void {
    const changed = nodes.map(({ state: { log } }, at) => {
      const { lastIndex, lastTerm, termRuns } = log;
      const end = this.#ends[at];
      if (end?.lastIndex === lastIndex && end.lastTerm === lastTerm && end.runs === termRuns.length)
        return false;
      this.#ends[at] = { lastIndex, lastTerm, runs: termRuns.length };
      return true;
    });
    this.#ends.length = nodes.length;
    if (!changed.includes(true)) return;
    nodes.forEach((a, at) => {
      for (let other = at + 1; other < nodes.length; other += 1) {
        const b = nodes[other];
        if (b !== undefined && (changed[at] === true || changed[other] === true))
          checkMatching(a.state, b.state);
      }
    });
  }
}

/** Whether the disk has the entry, has a snapshot of it, or is known to have lost it. */
function isCovered(disk: ObservedNode['disk'], index: Index, term: Term): boolean {
  return disk.base >= index || disk.lostEnd >= index || disk.termAt(index) === term;
}

/** The latest configuration in its log, used or not. */
function latestOf({ configurations, configuration }: Readonly<RaftState>): Configuration {
  return configurations.at(-1)?.configuration ?? configuration;
}

function checkMatching(a: Readonly<RaftState>, b: Readonly<RaftState>): void {
  const first = Math.max(a.log.base.index, b.log.base.index);
  const starts = [...a.log.termRuns, ...b.log.termRuns].map((run) => run.index).sort((x, y) => y - x);
  let agree = false;
  let end = Math.min(a.log.lastIndex, b.log.lastIndex);
  // Neither log changes its term between the starts of two runs, so one comparison per section is
  // sufficient.
  for (const start of [...starts, first]) {
    if (end < first) return;
    if (start > end) continue;
    const same = a.log.termAt(end) === b.log.termAt(end);
    invariant(
      same || !agree,
      () => `logs of ${a.id} and ${b.id} match after index ${end}, but differ at that index`,
    );
    agree ||= same;
    end = start - 1;
  }
}
