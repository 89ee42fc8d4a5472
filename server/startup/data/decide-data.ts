/**
 * Decides whether the persistent Raft state of a node (term, vote, acknowledged entries) can be
 * trusted. That of a copy can't: the original may have voted or acknowledged more since. A damaged
 * log has lost it. In both cases the data is set aside as soon as a cluster is found that can add
 * the node again, as with a wiped disk.
 */

/** What a start has found out about its data directory and its configuration. */
export interface DataFacts {
  /** Who wants the data set aside: `--rejoin`, or the node, which served a cluster of its own. */
  readonly requestedBy: 'nobody' | 'operator' | 'node';
  /** The log has lost votes or entries, or the directory can't be opened. */
  readonly isDamaged: boolean;
  readonly isCopy: boolean;
  /** An earlier start has set the data aside, and ended before the node had rejoined. */
  readonly isRejoining: boolean;
  /** The directory holds a cluster of one node that no client has used. */
  readonly isUnused: boolean;
  /** How the configuration names other nodes: as first voters, or as a running cluster. */
  readonly others: 'none' | 'peers' | 'join';
  /** The configuration or the disk has an address at which to ask for the cluster. */
  readonly knowsCluster: boolean;
}

export type DataDecision =
  | 'keep'
  | 'adopt-copy'
  | 'resume-rejoin'
  | 'leave'
  | 'leave-if-led'
  | 'rejoin-requested'
  | 'rejoin-damaged'
  | 'rejoin-copied'
  | 'refuse-rejoin'
  | 'refuse-damaged';

/** The first row whose facts all hold decides. */
const DECISIONS: readonly (readonly [Partial<DataFacts>, DataDecision])[] = [
  // A directory that was just replaced may have been copied, too, before the original continued.
  [{ isRejoining: true, isDamaged: false, isCopy: false }, 'resume-rejoin'],
  // The cluster was empty when the node decided to leave it. If writes were acknowledged before it
  // stopped, the operator has to decide.
  [{ requestedBy: 'node', isDamaged: false, isUnused: false }, 'keep'],
  [{ requestedBy: 'node', knowsCluster: true }, 'rejoin-requested'],
  [{ requestedBy: 'operator', knowsCluster: true }, 'rejoin-requested'],
  [{ requestedBy: 'node' }, 'refuse-rejoin'],
  [{ requestedBy: 'operator' }, 'refuse-rejoin'],
  [{ isDamaged: true, knowsCluster: true }, 'rejoin-damaged'],
  [{ isDamaged: true }, 'refuse-damaged'],
  [{ isCopy: true, knowsCluster: true }, 'rejoin-copied'],
  // No other node relies on its votes or entries.
  [{ isCopy: true }, 'adopt-copy'],
  [{ isUnused: true, others: 'peers' }, 'leave'],
  [{ isUnused: true, others: 'join' }, 'leave-if-led'],
];

export function decideData(facts: DataFacts): DataDecision {
  const holds = ([name, value]: [string, unknown]): boolean => facts[name as keyof DataFacts] === value;
  return DECISIONS.find(([when]) => Object.entries(when).every(holds))?.[1] ?? 'keep';
}
