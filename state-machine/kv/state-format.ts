/**
 * The format of the state: its rows, their layout, and the commands that it supports. The format is
 * itself a row of the state, so that all nodes change it at the same entry (`upgrade`). The effect
 * of an entry may depend on it, but never on the release or settings of a node.
 */

import { BYTE_ORDER, TEXT_ORDER, type KeyOrder } from './key-order.js';
import { decodeCount, type Row } from './rows.js';

/** Holds the format; absent in format 1. */
export const FORMAT_ROW: Row = 'mformat';

/**
 * The format that introduced each feature. No other code refers to a format by number. Once a
 * format is released its features are final, since every member of a cluster with that format is
 * assumed to have them. A new feature therefore gets the number after the last released format.
 */
export const FIRST_FORMAT = {
  /** Keys with expiry, transactions, sessions, a history of changes, and the hash chain. */
  base: 1,

  /** The command `upgrade`, and with it every later format. */
  upgrade: 2,
  /** Records and changes tell a key's version, creation and lease, as etcd's API needs. */
  keyMetadata: 2,
  leases: 2,
  auth: 2,
  quotas: 2,
  /** The state store may keep blobs in files of their own. */
  blobFiles: 2,
  /** The hash chain takes the CRC of a long record. */
  chainCrc: 2,

  /** Transactions with compares and two branches, as in etcd. */
  compareTxn: 3,

  /** The command `keep-previous`, after which changes contain the records that they replaced. */
  previousValues: 4,

  /** The history has a row for each version, is kept by time, and each node prunes its own. */
  versionRows: 5,
  /** The state knows the wall-clock time of its log time. */
  wallClock: 5,
  /** Keys that are not UTF-8 sort by their bytes. */
  byteOrder: 5,
  /** An entry may take several batches, and so delete any number of keys. */
  continuations: 5,
  /** Transactions scan without a bound and read more; those that only read need no entry. */
  largeReads: 5,
  /** Transactions within transactions, and reads whose result the proposing node supplies. */
  nestedTxn: 5,
  /** Lease ids and the operands of compares may be any integer of 64 bits. */
  int64: 5,
  /** Many keep-alives share an entry, and may say how long their leases have left. */
  leaseRenewals: 5,
  increment: 5,
  closeSession: 5,
  /** Roles may have rules for ranges of keys. */
  rangeRules: 5,
  /** The cursor of a listing may hold a revision. */
  cursorRevision: 5,
  /** Nodes exchange results in their binary encoding instead of JSON. */
  encodedResults: 5,

  /** The state records that the cluster has an archive of automatic backups. */
  archiveRecord: 6,
  /** Every possible leader can read the segments in the archive's `merged/` folder. */
  mergedSegments: 6,
  /**
   * A command may carry the revision at which its rights were checked (`commands/auth-rows.ts`).
   */
  authRevision: 6,
  expire: 6,
  /** A lease may have any number of keys. */
  largeLeases: 6,
  /** A set may keep the deadline of its key, and in a transaction require that the key exists. */
  keepTtl: 6,
  /** The result of an increment tells how long its key has left. */
  incrementTtl: 6,
  /** Locks have a queue of waiters, and may have several permits. */
  lockQueues: 6,
  /** The tokens in the record of a user may have labels. */
  tokenLabels: 6,
  /** A large delete takes effect at once, and later entries purge its rows. */
  pendingDeletes: 6,
  /**
   * Each node stores its key counts by range (stretches), which an older release wouldn't update.
   */
  stretchRows: 6,
  /** A prefix may get a quota however many keys it has. */
  largeQuotas: 6,
  /** Queues and schedules (`state-machine/queues/`). */
  queues: 6,
  /** A request for a read index may name the term of its sender. */
  readTerm: 6,

  /** Every operation has one encoding, and both forms of a transaction take all of them. */
  operations: 7,
  /** A lock's handover and a job's error use only as much space as the quotas have left. */
  quotaRoom: 7,
  /** A session stores only the ids of the jobs that it claimed, instead of copies of the jobs. */
  condensedClaims: 7,
  /** Deadlines may be dates (`layout/deadlines.ts`), as those of delayed jobs are. */
  dates: 7,
  /** A job is one record under its id, and may have a group, a priority, steps and a result. */
  jobRecords: 7,

  /** Locks and the ranges of a transaction don't see expired keys. */
  liveRanges: 8,
  /** A lock request is told if the lock's key holds ordinary data. */
  lockOnData: 8,
  /**
   * Durations ignore corrections of the time of day, and the time of day may be marked as
   * uncertain.
   */
  corrections: 8,
  /** Transactions and increments may share an entry (`state-machine/codec/batch-keys.ts`). */
  batchedTxns: 8,
  /**
   * The hash chain covers each session result once, instead of rehashing the result's whole bucket.
   */
  chainedResults: 8,
  /** Delayed jobs that are due together join their queue in the order of their enqueues. */
  delayOrder: 8,
  /** A transaction converts the jobs of state format 6 only once it is executed. */
  lateConversion: 8,
  /** A plain write can't damage the record of a job (`state-machine/queues/plain-writes.ts`). */
  checkedRecords: 8,
  /** Steps are stored in a numbered journal, and a job is a suspect only after two lost claims. */
  stepJournal: 8,
  /** The job ids that the cluster generates are unique across queues. */
  uniqueJobIds: 8,
  /** Finished jobs are announced and listed, dead jobs may expire, and results hold no ids. */
  jobEnds: 8,
  dedupe: 8,
  drain: 8,
  /** Ready jobs with a priority are also indexed by their age. */
  ageIndex: 8,
  /** Every possible leader can run schedules with `@every`. */
  intervals: 8,
  /** A new job may go to the front of its queue. */
  lifo: 8,
  /** A job may start child jobs and wait for them to finish (`state-machine/queues/children/`). */
  children: 8,

  /**
   * A message names the timers that were due before it (`state-machine/queues/steps/timers.ts`).
   */
  timerOrder: 9,
  /**
   * A child job can't use the group of any of its ancestors, instead of only its parent's group.
   */
  ancestorGroups: 9,
  /** A retry may name steps that run again. */
  retrySteps: 9,

  /** A user may have limits of operations and bytes, which an older node could not read. */
  userLimits: 10,
  /** Each quota has a row of its own, so there may be thousands (`layout/quota-rows.ts`). */
  quotaRows: 10,
  /** Children's failure reports use only as much space as the parent's quotas have left. */
  reportRoom: 10,
  /**
   * The work per job is bounded whatever its keys contain, and later entries delete its journal.
   */
  boundedWork: 10,
  /** An entry that is skipped closes the sessions of its writes. */
  closeSessions: 10,
  /** Jobs may have a `rank`, and all low priorities are counted together. */
  lowPriorities: 10,
  /** Every member tells the others how far back its history reaches. */
  floorQueries: 10,

  /** Rules keep the changes of prefixes (`kept/`), and a command may name its author. */
  keptChanges: 11,

  /** A transaction may compare the number of keys in a range. */
  countCompare: 12,
  /** Any command may name a session in its header, with the fingerprint of the client's request. */
  headerSession: 12,
  /** A time to live counts outages, unless it belongs to a lock or a claim. */
  realTimeTtls: 12,
  /** The replacement of a job that is under way waits for it (`queues/replacements.ts`). */
  replacements: 12,
  /** An erasure also hides the key's versions in the history (`layout/erasure-rows.ts`). */
  erasures: 12,

  /** A plain `set` or `increment` first removes its key if it has expired, and so reports that. */
  everyExpiry: 13,
  /** The time to live of any key may be in log time, and so pause during outages. */
  pauseTtl: 13,
  /** The result of an increment that is out of bounds tells how long its key has left. */
  outOfBoundsTtl: 13,

  /** A transaction deletes the expired keys that its compares of ranges have taken for missing. */
  rangeExpiry: 14,
} as const;

export type StateFeature = keyof typeof FIRST_FORMAT;

/** The newest format that this release supports. */
export const STATE_FORMAT = Math.max(...Object.values(FIRST_FORMAT));

/** Whether a state of this format has the feature. */
export function supports(format: number, feature: StateFeature): boolean {
  return format >= FIRST_FORMAT[feature];
}

export function decodeFormat(record: Buffer | undefined): number {
  return record === undefined ? FIRST_FORMAT.base : decodeCount(record);
}

/** The order of the rows in a state of this format. */
export function keyOrderOf(format: number): KeyOrder {
  return supports(format, 'byteOrder') ? BYTE_ORDER : TEXT_ORDER;
}
