/** Giving disk space back at the request of an administrator: `/cluster/members/{id}/reclaim`. */

/** The steps of a run, in their order. */
export const RECLAIM_STEPS = ['history', 'snapshot', 'state'] as const;

export type ReclaimStep = (typeof RECLAIM_STEPS)[number];

export interface ReclaimRequest {
  /** Deletes only what is compacted or beyond the retention. */
  readonly keepHistory?: boolean | undefined;
}

/** The parts of a data directory. */
export const DATA_PARTS = ['state', 'snapshots', 'log', 'set-aside', 'other'] as const;

export type DataPart = (typeof DATA_PARTS)[number];

export interface KeptPart {
  readonly part: DataPart;
  readonly bytes: number;
  /** What the part holds, and so why it stays. */
  readonly reason: string;
}

export interface ReclaimRun {
  readonly step: ReclaimStep | 'done';
  readonly keepHistory: boolean;
  /** The size of the data directory when the run began. */
  readonly bytesBefore: number;
  /** A sentence for each part of the space that the run could not give back. */
  readonly problems: readonly string[];
  /** What the directory holds after the run. Absent until it is done. */
  readonly kept?: readonly KeptPart[] | undefined;
}

export interface ReclaimResponse {
  /** The size of the data directory now. */
  readonly bytes: number;
  /** What the first step works on: the keys that large deletes have left, and then the history. */
  readonly unpurgedKeys: number;
  readonly historyBytes: number;
  /** The run in progress, or else the last one since the node has started; null: there was none. */
  readonly run: ReclaimRun | null;
}
