/** The messages between nodes. Each carries its sender's term, except for pre-votes. */

import type { NodeId } from '../membership/configuration.js';
import type { Entry, Index, Position, Term } from './entry.js';

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
  /** The transport's id of the request. The core only copies it to the response. */
  readonly call?: number;
}

/**
 * Asks whether the sender would win an election (thesis §9.6). `term` is the term in which the
 * sender would campaign; no node adopts it.
 */
export interface PreVote extends Envelope {
  readonly type: 'preVote';
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}

/** `term`: the requested term if granted, otherwise the sender's own. */
export interface PreVoteResponse extends Envelope {
  readonly type: 'preVoteResponse';
  readonly granted: boolean;
}

/** §5.2, §5.4.1. */
export interface RequestVote extends Envelope {
  readonly type: 'requestVote';
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /**
   * Set if the old leader has requested this election, which must then not be ignored (thesis
   * §4.2.3).
   */
  readonly transfer: boolean;
}

export interface RequestVoteResponse extends Envelope {
  readonly type: 'requestVoteResponse';
  readonly granted: boolean;
}

/** §5.3. Without entries, it only checks the log at `prevIndex`. */
export interface AppendEntries extends Envelope {
  readonly type: 'appendEntries';
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  readonly entries: readonly Entry[];
  readonly commit: Index;
  /** Set if the leader is delaying these entries for other followers (`replication/thrifty.ts`). */
  readonly ahead?: true;
}

export interface AppendEntriesResponse extends Envelope {
  readonly type: 'appendEntriesResponse';
  readonly success: boolean;
  /**
   * On success: the log matches the leader's up to here, and is durable. On refusal: the
   * `prevIndex` that was refused.
   */
  readonly index: Index;
  /** On refusal: the largest index at which the logs may match, and the term of that entry. */
  readonly hintIndex: Index;
  readonly hintTerm: Term;
  /**
   * On refusal: the follower's disk has lost the end of its log, which may include acknowledged
   * entries.
   */
  readonly lostEnd?: true;
  /** The follower has watches or polls, so the leader should send each commit index at once. */
  readonly isWatched?: true;
}

/**
 * Prevents elections, carries the commit index, and confirms the leadership for reads that wait for
 * `round` (thesis §6.4). `commit` never exceeds the last index that the follower has acknowledged.
 */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat';
  readonly commit: Index;
  /** A new number for each attempt, from 1 on; never reused within a term. */
  readonly round: number;
}

export interface HeartbeatResponse extends Envelope {
  readonly type: 'heartbeatResponse';
  /** The round of the heartbeat, or `NO_ROUND`. */
  readonly round: number;
  /**
   * The sender's state is lost, and its log starts too late to restore it: it needs a snapshot that
   * includes at least this index. 0: none needed.
   */
  readonly needsSnapshot: Index;
  /** As in `AppendEntriesResponse`: the follower has lost the end of its log. */
  readonly lostEnd?: true;
  /**
   * Whether the follower has clients, in which case a thrifty leader must not delay its entries.
   * Absent if the follower isn't thrifty (`replication/thrifty.ts`).
   */
  readonly hasClients?: boolean;
}

/** The round number in a response to a heartbeat from an earlier term. It confirms no read. */
export const NO_ROUND = 0;

/** A part of a snapshot file. The core does not read it. */
export interface SnapshotChunk {
  /** Identifies the file by its content. */
  readonly snapshotId: string;
  readonly bytesTotal: number;
  /** The chunk's offset in the file. */
  readonly offset: number;
  /** An empty chunk offers the file. The response then gives the offset to start from. */
  readonly data: Uint8Array;
  /** CRC-32 of `data`. */
  readonly checksum: number;
}

/** §7: the follower needs entries that the leader's log no longer has. */
export interface InstallSnapshot extends Envelope {
  readonly type: 'installSnapshot';
  readonly snapshot: Position;
  readonly chunk: SnapshotChunk;
}

/**
 * Why a follower refuses a file. `unknown`: it was not offered; `older`: a later one is being
 * received; `damaged`: the content does not match `snapshotId`; `failed`: it could not be written;
 * `malformed`: no correct sender sends this.
 */
export type SnapshotRefusal = 'unknown' | 'older' | 'damaged' | 'failed' | 'malformed';

export interface InstallSnapshotResponse extends Envelope {
  readonly type: 'installSnapshotResponse';
  readonly snapshotId: string;
  /** How many bytes of the file the follower has, from the start: the next chunk starts there. */
  readonly offset: number;
  readonly refusal?: SnapshotRefusal;
  /**
   * The chunk came from an earlier term. The response only reports the current term, and its
   * `offset` and `index` are 0.
   */
  readonly stale?: true;
  /** Log and state match the leader's up to here, durably; 0 until the snapshot is installed. */
  readonly index: Index;
}

/** Asks the receiver to start an election immediately (thesis §3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow';
}

export type Request = PreVote | RequestVote | AppendEntries | Heartbeat | InstallSnapshot | TimeoutNow;

export type Response =
  | PreVoteResponse
  | RequestVoteResponse
  | AppendEntriesResponse
  | HeartbeatResponse
  | InstallSnapshotResponse;

export type Message = Request | Response;

/**
 * The limit of responses that wait for the disk. While the disk hangs, leaders and candidates keep
 * repeating their requests, so further responses can be omitted.
 */
export const RESPONSES_WAITING_MAX = 1000;

export function isResponse(message: Message): message is Response {
  return message.type.endsWith('Response');
}

/** The envelope of the response to a request, in the term of the node that responds. */
export function replyTo({ from, to, call }: Request, term: Term): Envelope {
  return call === undefined ? { from: to, to: from, term } : { from: to, to: from, term, call };
}
