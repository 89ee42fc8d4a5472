/**
 * The work that the core requests. The event loop must do it in this order:
 *
 * 1. send `messages` at once, since they promise nothing about this node's disk. They include a
 *    leader's entries, so that followers write in parallel with the leader (thesis §10.2.1);
 * 2. make `append` durable as one atomic batch, emptying the log first if it has a `newBase`; then
 *    call `Raft.durable()`, and send `append.messages`;
 * 3. apply `committed`, then `Raft.applied()`;
 * 4. answer `reads` once their index is applied; fail `failedReads`;
 * 5. read each of `fetches` from disk, then `Raft.fetched()`;
 * 6. store `chunks`, then `Raft.chunkStored()`; after the last one, verify the file, then
 *    `Raft.install()`;
 * 7. send a snapshot to each of `snapshotTransfers`, driven by `chunkResponses`, then
 *    `Raft.snapshotTransferEnded()`;
 * 8. restore the state machine from `install`, then `Raft.installed()`, or
 *    `Raft.installFailed()`.
 *
 * At most one append and one apply are in progress at a time; work that arrives meanwhile forms the
 * next one.
 */

import type { NodeId } from '../membership/configuration.js';
import type { Entry, HardState, Index, Snapshot, Term } from './entry.js';
import type { InstallSnapshot, InstallSnapshotResponse, Message } from './messages.js';
import type { ConfirmedRead } from './reads.js';

export interface Append {
  /** Set if a snapshot has replaced the log, which must be reset to this position first. */
  readonly newBase: Snapshot | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
  /** Votes and acknowledgements, to be sent only when the batch is durable. */
  readonly messages: readonly Message[];
}

export interface CommittedEntries {
  readonly from: Index;
  readonly to: Index;
  /**
   * Undefined if the entries are no longer in memory. The range `from`..`to` must then be read from
   * disk, and may be long.
   */
  readonly entries: readonly Entry[] | undefined;
}

/** Entries for a follower that are no longer in memory. */
export interface Fetch {
  readonly to: NodeId;
  readonly term: Term;
  readonly from: Index;
  readonly through: Index;
  readonly bytesMax: number;
}

/** A member that needs a snapshot; the transfer ends with `Raft.snapshotTransferEnded()`. */
export interface SnapshotTransfer {
  readonly to: NodeId;
  /** The snapshot must include at least this index. */
  readonly atLeast: Index;
}

export interface Ready {
  readonly messages: readonly Message[];
  readonly append: Append | undefined;
  readonly committed: CommittedEntries | undefined;
  readonly reads: readonly ConfirmedRead[];
  readonly failedReads: readonly number[];
  readonly fetches: readonly Fetch[];
  readonly chunks: readonly InstallSnapshot[];
  readonly snapshotTransfers: readonly SnapshotTransfer[];
  readonly chunkResponses: readonly InstallSnapshotResponse[];
  readonly install: Snapshot | undefined;
  readonly refusals: readonly string[];
}
