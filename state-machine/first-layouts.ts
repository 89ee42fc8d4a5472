/**
 * The first layouts of the commands with operations, which most writes still have. They are frozen.
 *
 * A command that its layout here can express is still written in it, whatever the format of the
 * state. So older members can read it, and it has the same fingerprint when a client repeats it
 * after the upgrade. Any other command has the layout that follows from `operations.ts`.
 */

import { TXN_CHECKS_MAX, TXN_OPS_MAX } from '../api/limits.js';
import { JOBS_MAX } from '../api/queues.js';
import { CommandFormatError } from './kv/codec/cursor.js';
import {
  SAFE_INTEGER,
  INTEGER,
  KEY,
  LEASE_ID,
  PRESENT,
  TTL_MS,
  UINT16,
  VALUE,
  concat,
  list,
  rest,
  struct,
  variants,
  type Field,
} from './kv/codec/fields.js';
import { isPlainInteger } from './kv/codec/integers.js';
import { CHECK, FLAG_SESSION, SESSION, TAGGED } from './kv/commands/bodies.js';
import type { Layout } from './kv/commands/definition.js';
import { DELETE_BODY, SET_BODY } from './kv/commands/write-codec.js';
import { formatOfLease } from './kv/keys/leases.js';
import { KEYS, NAMED_KEY, isGiven, withKeptLease, type StoredSet } from './kv/operations/codec.js';
import type { DeleteOp, ExpireOp, GetOp, Increment, SetOp } from './kv/operations/operation.js';
import { FIRST_FORMAT } from './kv/state-format.js';
import type { ClaimRef, CompleteOp, EnqueueOp, JobInput } from './queues/command.js';
import type { Command, TxnCommand } from './command.js';
import { comparesCount, opsOf, partsOf, type NestedTxn, type TxnPart } from './compare-txn.js';
import type { KeyOp } from './operation.js';
import { branchesField } from './transactions/compare-txn-codec.js';

interface FirstLayout<C extends Command> extends Layout<C> {
  /** Whether it has a place for all that the command says. */
  fits(command: C): boolean;
}

/** Whether an object has no other fields than these, and those that any command may have. */
function only(...names: readonly string[]): (part: object) => boolean {
  const known = new Set(['op', 'key', 'session', 'authRevision', 'author', ...names]);
  return (part) => {
    for (const name in part) if (!known.has(name) && isGiven(part, name)) return false;
    return true;
  };
}

/** A `struct` of those fields of `T` that there were in state format 6. */
function frozen<T>(fields: {
  readonly [Name in keyof T]?: Field<unknown> | readonly [number, Field<unknown>];
}) {
  return { ...(struct<object>(fields) as Field<Omit<T, 'op'>>), fits: only(...Object.keys(fields)) };
}

const INCREMENT = frozen<Increment>({
  min: [1, SAFE_INTEGER],
  max: [2, SAFE_INTEGER],
  ttlMs: [4, TTL_MS],
  by: SAFE_INTEGER,
  key: KEY,
});
const EXPIRE = frozen<ExpireOp & Pick<TxnCommand, 'session'>>({
  session: [FLAG_SESSION, SESSION],
  ttlMs: [8, TTL_MS],
  key: KEY,
});
const CLAIM = frozen<ClaimRef>({ id: KEY, claim: INTEGER });
const JOB = frozen<JobInput>({
  id: [1, KEY],
  schedule: [2, KEY],
  dueAt: [4, INTEGER],
  delayMs: INTEGER,
  maxAttempts: INTEGER,
  backoffMs: INTEGER,
  backoffMaxMs: INTEGER,
  keepIdMs: INTEGER,
  value: VALUE,
});

type JobOp = EnqueueOp | CompleteOp;
type FirstOp = GetOp | SetOp | DeleteOp | Increment;
type Fits = Readonly<Partial<Record<KeyOp['op'], (op: object) => boolean>>>;

const isJobOp = (op: KeyOp): op is JobOp => op.op === 'enqueue' || op.op === 'complete';

const TXN_SET = frozen<SetOp>({
  ifExists: [16, PRESENT],
  keepTtl: [64, PRESENT],
  ttlMs: [8, TTL_MS],
  lease: [32, LEASE_ID],
  key: KEY,
  value: VALUE,
});

/** The operations on jobs are a list of their own. Their results follow those of the others. */
const STORED_TXN = struct<Omit<TxnCommand, 'op'> & { readonly jobOps?: readonly JobOp[] }>({
  session: [FLAG_SESSION, SESSION],
  jobOps: [
    1,
    list(
      variants<JobOp, 'op'>('op', { enqueue: concat(NAMED_KEY, JOB), complete: concat(NAMED_KEY, CLAIM) }),
      TXN_OPS_MAX,
    ),
  ],
  checks: list(CHECK, TXN_CHECKS_MAX),
  ops: rest(
    variants<FirstOp, 'op'>(
      'op',
      { set: TXN_SET, delete: NAMED_KEY, get: NAMED_KEY, increment: INCREMENT },
      1,
    ),
    TXN_OPS_MAX,
  ),
});

const TXN: Field<Omit<TxnCommand, 'op'>> = {
  write(txn, out) {
    const jobOps = txn.ops.filter(isJobOp);
    STORED_TXN.write(
      jobOps.length === 0 ? txn : { jobOps, ...txn, ops: txn.ops.slice(0, -jobOps.length) },
      out,
    );
  },
  read(cursor) {
    const stored = STORED_TXN.read(cursor);
    if (stored.jobOps === undefined) return stored;
    const { session, checks } = stored;
    const ops = stored.ops.concat(stored.jobOps);
    return session === undefined ? { checks, ops } : { session, checks, ops };
  },
};

const FITS_TXN: Fits = {
  set: TXN_SET.fits,
  delete: only(),
  get: only(),
  increment: INCREMENT.fits,
  enqueue: JOB.fits,
  complete: CLAIM.fits,
};

function fitsTxn(op: KeyOp, at: number, ops: readonly KeyOp[]): boolean {
  if (!('key' in op) || (isJobOp(op) && !isJobOp(ops[at + 1] ?? op))) return false;
  if (op.op === 'set' && (op.value === undefined || op.lease === 'kept')) return false;
  return FITS_TXN[op.op]?.(op) === true;
}

const ONE_KEY: Field<string> = {
  write: (key, out) => KEYS.write({ key }, out),
  read(cursor) {
    const keys = KEYS.read(cursor);
    if (!('key' in keys)) throw new CommandFormatError('a set needs a key, not a range');
    return keys.key;
  },
};

const BRANCH_GET = concat(
  frozen<GetOp>({ limit: [1, INTEGER], isExternal: [2, PRESENT], failureId: [4, UINT16] }),
  KEYS,
);
const BRANCH_DELETE = concat(frozen<DeleteOp>({ previous: [2, PRESENT] }), KEYS);
const BRANCH_SET = frozen<StoredSet>({
  previous: [2, PRESENT],
  ttlMs: [4, TTL_MS],
  lease: [8, LEASE_ID],
  keepsLease: [16, PRESENT],
  keepTtl: [64, PRESENT],
  key: ONE_KEY,
  value: [32, VALUE],
});

const BRANCHES = branchesField((txn) =>
  variants<FirstOp | NestedTxn, 'op'>('op', {
    get: BRANCH_GET,
    set: withKeptLease(BRANCH_SET),
    delete: BRANCH_DELETE,
    txn,
    increment: INCREMENT,
  }),
);

const FITS_BRANCH: Fits = {
  get: only('start', 'end', 'limit', 'isExternal', 'failureId'),
  set: BRANCH_SET.fits,
  delete: only('start', 'end', 'previous'),
  increment: INCREMENT.fits,
};

function formatOfPart(part: TxnPart): number {
  if (!('op' in part))
    return part.target === 'value' || isPlainInteger(part.operand)
      ? FIRST_FORMAT.compareTxn
      : FIRST_FORMAT.int64;
  if (part.op === 'get')
    return part.isExternal === true || part.failureId !== undefined
      ? FIRST_FORMAT.nestedTxn
      : FIRST_FORMAT.base;
  if (part.op === 'txn') return FIRST_FORMAT.nestedTxn;
  if (part.op === 'set')
    return part.keepTtl === true || part.ifExists === true ? FIRST_FORMAT.keepTtl : formatOfLease(part.lease);
  if (isJobOp(part)) return FIRST_FORMAT.queues;
  return part.op === 'increment' ? FIRST_FORMAT.increment : FIRST_FORMAT.base;
}

export const FIRST_LAYOUTS: { readonly [C in Command as C['op']]?: FirstLayout<C> } = {
  set: {
    feature: 'base',
    codec: SET_BODY,
    fits: only('value', 'ttlMs', 'lease', 'keepTtl', 'ifRevision', 'ifAbsent', 'ifExists'),
    formatOfOptions: ({ keepTtl, lease }) => (keepTtl === true ? FIRST_FORMAT.keepTtl : formatOfLease(lease)),
  },
  delete: { feature: 'base', codec: DELETE_BODY, fits: only('ifRevision', 'ifExists') },
  increment: { feature: 'increment', codec: concat(TAGGED, INCREMENT), fits: INCREMENT.fits },
  expire: { feature: 'expire', codec: EXPIRE, fits: EXPIRE.fits },
  enqueue: {
    feature: 'queues',
    codec: struct({ session: [FLAG_SESSION, SESSION], key: KEY, jobs: rest(JOB, JOBS_MAX) }),
    fits: ({ jobs }) => jobs.every(JOB.fits),
  },
  txn: {
    feature: 'base',
    codec: TXN,
    fits: ({ ops }) => ops.every(fitsTxn),
    formatOfOptions: ({ ops }) => Math.max(...ops.map(formatOfPart)),
  },
  'compare-txn': {
    feature: 'compareTxn',
    codec: concat(TAGGED, BRANCHES),
    fits: (txn) =>
      txn.skipsExpired !== true &&
      !comparesCount(txn) &&
      opsOf(txn).every((op) => FITS_BRANCH[op.op]?.(op) === true),
    formatOfOptions: (txn) => Math.max(...partsOf(txn).map(formatOfPart)),
  },
};

/** Undefined if the command needs the current layout. */
export function findFirstLayout(command: Command): FirstLayout<Command> | undefined {
  const layout: FirstLayout<Command> | undefined = FIRST_LAYOUTS[command.op];
  return layout?.fits(command) === true ? layout : undefined;
}
