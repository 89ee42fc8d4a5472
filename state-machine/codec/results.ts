/** The binary encoding of results: in sessions, and between nodes from state format 5 on. */

import {
  SAFE_INTEGER,
  BOOLEAN,
  INT64,
  INTEGER,
  KEY,
  LEASE_ID,
  UINT16,
  UINT32,
  VALUE,
  decode,
  encode,
  concat,
  list,
  oneOf,
  rest,
  struct,
  variants,
  readMany,
  type Field,
  type VariantOf,
} from '../kv/codec/fields.js';
import { INTEGER_BYTES } from '../kv/codec/integers.js';
import { CHAIN } from '../kv/commands/bodies.js';
import { encodePosition, readPosition, type CommandPosition } from '../kv/layout/etcd-revision.js';
import type { TimeLeft, TxnEntry } from '../kv/operations/operation.js';
import { CLAIM_RESULT, ENQUEUED_JOB, ENQUEUE_RESULT, SETTLE_RESULT } from '../queues/codec.js';
import type { JobOpResult, JobOutcome } from '../queues/command.js';
import type { CommandResult } from '../command.js';
import type { CompareTxnResult } from '../compare-txn.js';
import type { TxnOpResult } from '../operation.js';

const POSITION: Field<CommandPosition> = {
  write: ({ revision, commandIndex }, out) => out.push(encodePosition(revision, commandIndex)),
  read: (cursor) => readPosition(cursor.bytes(INTEGER_BYTES), 0),
};

const NOTHING: Field<object> = struct({});
const REVISION = struct<{ readonly revision: number }>({ revision: INTEGER });

/** One number: the TTL, or -1 if there is none, or -2 minus a TTL with `pauseTtl`. */
function packTtl({ ttlMs = -1, pauseTtl }: TimeLeft): number {
  return pauseTtl === true ? -2 - ttlMs : ttlMs;
}

function unpackTtl(packed: number): TimeLeft {
  if (packed === -1) return {};
  return packed < 0 ? { ttlMs: -2 - packed, pauseTtl: true } : { ttlMs: packed };
}

/** As a float. */
const TTL: Field<TimeLeft> = {
  write: (left, out) => void out.buffer.writeDoubleBE(packTtl(left), out.reserve(8)),
  read: (cursor) => unpackTtl(cursor.bytes(8).readDoubleBE(0)),
};

/** As an integer, plus one. */
const ENTRY_TTL: Field<TimeLeft> = {
  write: (left, out) => SAFE_INTEGER.write(packTtl(left) + 1, out),
  read: (cursor) => unpackTtl(SAFE_INTEGER.read(cursor) - 1),
};

const ENTRY: Field<TxnEntry> = concat(
  concat(
    struct<Omit<TxnEntry, keyof TimeLeft | 'key' | 'value'>>({
      revision: INTEGER,
      commandIndex: UINT16,
      created: POSITION,
      version: INTEGER,
      lease: INT64,
    }),
    ENTRY_TTL,
  ),
  struct<Pick<TxnEntry, 'key' | 'value'>>({ key: KEY, value: VALUE }),
);

const ENTRIES = list(ENTRY, Infinity, UINT32);
const JOB_RESULTS = { enqueued: ENQUEUED_JOB, completed: struct<{ readonly id: string }>({ id: KEY }) };
const NEWER_JOB_RESULTS = {
  stored: struct<VariantOf<JobOpResult, 'status', 'stored'>>({
    id: KEY,
    until: [1, INTEGER],
    ttlMs: [2, INTEGER],
    position: [4, INTEGER],
  }),
  sent: struct<VariantOf<JobOpResult, 'status', 'sent'>>({
    id: KEY,
    state: oneOf(['sent', 'duplicate', 'missing']),
  }),
  cancelled: struct<VariantOf<JobOpResult, 'status', 'cancelled'>>({
    id: KEY,
    state: oneOf(['cancelled', 'missing']),
  }),
};
const JOB_RESULT: Field<JobOpResult> = variants('status', { ...JOB_RESULTS, ...NEWER_JOB_RESULTS });

const OP_RESULT: Field<TxnOpResult> = variants('status', {
  set: NOTHING,
  deleted: NOTHING,
  'not-found': NOTHING,
  missing: NOTHING,
  got: concat(concat(REVISION, TTL), struct<{ readonly value: Buffer }>({ value: VALUE })),
  incremented: struct({ value: SAFE_INTEGER }),
  'incremented-with-ttl': struct({ value: SAFE_INTEGER, ttlMs: INTEGER }),
  ...JOB_RESULTS,
  'prefix-deleted': struct<{ readonly deleted: number }>({ deleted: INTEGER }),
  found: struct({ count: UINT32, entries: ENTRIES }),
  ...NEWER_JOB_RESULTS,
});

/** In place of the number of entries: the result of an operation on a job follows. */
const JOB_MARK = 0xffff_ffff;

const OUTCOME: Field<JobOutcome> = {
  write({ count, entries, job }, out) {
    UINT32.write(count, out);
    if (job === undefined) ENTRIES.write(entries, out);
    else {
      UINT32.write(JOB_MARK, out);
      JOB_RESULT.write(job, out);
    }
  },
  read(cursor) {
    const [count, length] = [cursor.uint32(), cursor.uint32()];
    if (length === JOB_MARK) return { count, entries: [], job: JOB_RESULT.read(cursor) };
    return { count, entries: readMany(ENTRY, length, cursor) };
  },
};

type ComparedResult = CompareTxnResult & { readonly status: 'compared' };

const COMPARED: Field<VariantOf<ComparedResult, 'status', 'compared'>> = struct({
  succeeded: BOOLEAN,
  revision: INTEGER,
  newest: POSITION,
  results: rest(OUTCOME),
});

/** The revision (8), and the command index (2) if there is one. */
const WRITTEN: Field<{ readonly revision: number; readonly commandIndex?: number | undefined }> = {
  write({ revision, commandIndex }, out) {
    INTEGER.write(revision, out);
    if (commandIndex !== undefined) UINT16.write(commandIndex, out);
  },
  read(cursor) {
    const revision = cursor.integer();
    return cursor.remaining === 0 ? { revision } : { revision, commandIndex: cursor.uint16() };
  },
};

/** It has no flag, since the result is older than it. */
const TRAILING_TTL: Field<{ readonly ttlMs?: number | undefined }> = {
  write({ ttlMs }, out) {
    if (ttlMs !== undefined) INTEGER.write(ttlMs, out);
  },
  read: (cursor) => (cursor.remaining === 0 ? {} : { ttlMs: cursor.integer() }),
};

/** The order is part of the format: a new result is added at the end. */
const RESULT: Field<CommandResult> = variants('status', {
  set: WRITTEN,
  deleted: WRITTEN,
  'not-found': REVISION,
  'revision-mismatch': struct({ currentRevision: INTEGER }),
  txn: concat(REVISION, struct<{ readonly results: readonly TxnOpResult[] }>({ results: rest(OP_RESULT) })),
  'check-failed': struct({ failed: rest(UINT16) }),
  'too-large': NOTHING,
  'prefix-deleted': struct<{ readonly revision: number; readonly deleted: number }>({
    revision: INTEGER,
    deleted: INTEGER,
  }),
  'no-lease': NOTHING,
  'lease-full': NOTHING,
  compared: COMPARED,
  'key-missing': NOTHING,
  'session-expired': NOTHING,
  'session-conflict': NOTHING,
  registered: struct({ clientId: INTEGER }),
  'sessions-full': NOTHING,
  marked: struct({ chain: CHAIN }),
  attested: struct({ index: INTEGER, chain: CHAIN, node: KEY }),
  upgraded: struct({ format: INTEGER }),
  granted: struct({ id: LEASE_ID, ttlMs: INTEGER }),
  'lease-exists': NOTHING,
  'leases-full': NOTHING,
  'kept-alive': struct({ ttlMs: INTEGER }),
  'lease-ended': struct({ revision: INTEGER, deleted: INTEGER }),
  expired: struct({ count: INTEGER }),
  compacted: struct({ isRaised: BOOLEAN }),
  'clock-set': NOTHING,
  renewed: struct({ ttlsMs: rest(INTEGER) }),
  aborted: struct({ failureId: UINT16 }),
  incremented: concat(
    struct<{ readonly revision: number; readonly value: number }>({ revision: INTEGER, value: SAFE_INTEGER }),
    TRAILING_TTL,
  ),
  'not-an-integer': struct({ key: KEY }),
  'out-of-bounds': concat(
    struct<{ readonly current: number; readonly key: string }>({ current: SAFE_INTEGER, key: KEY }),
    TRAILING_TTL,
  ),
  'rights-changed': NOTHING,
  enqueued: ENQUEUE_RESULT,
  claimed: CLAIM_RESULT,
  settled: SETTLE_RESULT,
  'job-lost': struct({ id: KEY }),
  locked: struct({ revision: INTEGER, token: INTEGER, key: KEY }),
  'not-locked': struct({ revision: INTEGER, position: UINT16, currentRevision: INTEGER }),
  unlocked: struct({ revision: INTEGER, isReleased: BOOLEAN }),
  'job-full': struct({ id: KEY }),
  'not-a-job': struct({ id: KEY }),
  'holds-data': struct({ revision: INTEGER, position: UINT16, currentRevision: INTEGER }),
  'rule-overlaps': struct({ prefix: KEY }),
  'rules-full': NOTHING,
  'expiry-backlog': NOTHING,
});

export const encodeResult = (result: CommandResult): Buffer => encode(RESULT, result);
export const decodeResult = (bytes: Buffer): CommandResult => decode(RESULT, bytes);

/** Without its status. */
export const encodeCompareTxnResult = (result: ComparedResult): Buffer => encode(COMPARED, result);
export const decodeCompareTxnResult = (bytes: Buffer): ComparedResult => ({
  status: 'compared',
  ...decode(COMPARED, bytes),
});
