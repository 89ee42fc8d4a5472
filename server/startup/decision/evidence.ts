/** What a starting node has found out. `decideStart` reads nothing else. */

import type { Peer } from '../../../configs/config.js';

/** About the data directory. For an empty directory, `ClusterEvidence` is gathered next. */
export interface DiskEvidence {
  readonly about: 'disk';
  /** Who wants the data set aside: `--rejoin`, or the node, which served a cluster of its own. */
  readonly requestedBy: 'nobody' | 'operator' | 'node';
  /** The log has lost votes or entries, or the directory can't be opened. */
  readonly isDamaged: boolean;
  /** The directory's files were copied. A snapshot of a whole disk can't be detected. */
  readonly isCopy: boolean;
  /** An earlier start has set the data aside, and ended before the node had rejoined. */
  readonly isRejoining: boolean;
  /** The directory holds a cluster of one node that no client has used. */
  readonly isUnused: boolean;
  /** How the settings name other nodes: as first voters, or as a running cluster. */
  readonly others: 'none' | 'peers' | 'join';
  /** There is an address at which to ask for the cluster. */
  readonly knowsCluster: boolean;
  /** A leader answers at those addresses. This is checked only if it can affect the decision. */
  readonly hasLeader: boolean;
  /** Undefined if the node has the address that its data records. */
  readonly move: Move | undefined;
  /** For the copy of a single node: why its original may still write to their archive. */
  readonly archiveUse?: string | undefined;
  /** `cluster.acceptCopy` names this directory. */
  readonly isAccepted: boolean;
}

export interface Move {
  /** `running`: the node answers at its recorded address too. `seen`: it did earlier. */
  readonly original: 'running' | 'seen' | 'silent';
  /** What a copy could take over from its original: its cluster membership, or its archive. */
  readonly shares: 'seat' | 'archive' | 'nothing';
  /** A pod of a StatefulSet, whose address changes only with its namespace or release. */
  readonly isPod: boolean;
  /** Why the other members can't confirm that the node may go on with its disk. */
  readonly doubt?: string | undefined;
}

/** About the surroundings of a node without data. */
export interface ClusterEvidence {
  readonly about: 'cluster';
  /** The settings, or data that was set aside, point to a running cluster. */
  readonly mustJoin: boolean;
  /** `kv restore` has left a backup, so a new cluster is intended. */
  readonly hasBackupFile: boolean;
  /** The ids of the nodes that this node would join, if their cluster began without the backup. */
  readonly lackingBackup: readonly string[];
  readonly isPod: boolean;
  /** The first voters of a new cluster, with this node. */
  readonly peers: readonly Peer[];
  /** A peer has already started the cluster that this node agreed to form. */
  readonly isFounder: boolean;
  /** Nodes of a cluster that have called or answered, and have not shown an empty disk since. */
  readonly holders: readonly Peer[];
  /** The nodes that answer with an empty disk. */
  readonly empty: readonly Peer[];
  /** The peers and further pods that don't answer. */
  readonly silent: readonly Unready[];
  /** The peers that don't offer to start from the same voters and backup. */
  readonly dissenting: readonly Unready[];
  /** The node has listened long enough for a cluster that has it as a member to call it. */
  readonly hasListened: boolean;
  /** Undefined if the backup target has no bearing on the start. */
  readonly archive: ArchiveEvidence | undefined;
}

export interface Unready {
  readonly node: Peer;
  readonly why: string;
}

export interface ArchiveEvidence {
  readonly content: 'unread' | 'unavailable' | 'nothing' | 'no-full-backup' | 'backups';
  /** `backups.restore: always`. */
  readonly isRequired: boolean;
  /** `backups.restore: manual`. */
  readonly isManual: boolean;
  /** Why the target is unavailable, or which of its newest writes the archive has lost. */
  readonly fault?: string | undefined;
  /** Set if the content is `backups`. */
  readonly owner?: OwnerEvidence;
}

/** About the cluster that has written the archive. */
export interface OwnerEvidence {
  readonly hasOtherName: boolean;
  readonly members: readonly Peer[];
  /** It has stopped cleanly, where the archive ends, and nothing suggests that it ran again. */
  readonly isClosed: boolean;
  /** `silent`: it has left a probe unanswered for long enough. */
  readonly liveness: 'unknown' | 'alive' | 'silent';
  /** At any time since this disk was created. */
  readonly wasSeenAlive: boolean;
  /** The value of `backups.takeOver` that names this owner, and this end of its archive. */
  readonly takeOver: string;
  /** `backups.takeOver` has that value, and the owner has not been seen alive since it was read. */
  readonly isGivenUp: boolean;
}
