/** The commands of the state machine, one row each. Their types are in `../command.ts`. */

import { TXN_CHECKS_MAX, TXN_OPS_MAX } from '../../api/limits.js';
import type { LeaseId } from '../codec/integers.js';
import { AUTH, applyAuth, authRow } from '../auth.js';
import {
  CHAIN,
  CHECK,
  FLAG_SESSION,
  SESSION,
  TAGGED,
  UPGRADE,
  WALL_CLOCK,
  type Layout,
} from '../codec/bodies.js';
import {
  BOOLEAN,
  INTEGER,
  KEY,
  LEASE_ID,
  TTL_MS,
  UINT32,
  concat,
  list,
  rest,
  struct,
  VALUE,
  PRESENT,
} from '../codec/fields.js';
import type { Command, CommandResult, ResultOf, Update, SetCommand, TxnCommand } from '../command.js';
import { EXPIRE_KEYS_MAX, RENEWALS_MAX, TRIM_REVISIONS_MAX } from '../command.js';
import { applyCompareTxn } from '../compare-txn/apply.js';
import { COMPARE_TXN } from '../compare-txn/codec.js';
import { comparesOf, opsOf, partsOf } from '../compare-txn/command.js';
import type { Branches } from '../compare-txn/command.js';
import { chainToHex } from '../hash-chain.js';
import { COMPACTED_ROW } from '../history/floor.js';
import { compactHistory } from '../history/history.js';
import { setWallClock } from '../keys/corrections.js';
import { REVISION_ROW } from '../keys/etcd-revision.js';
import { LEASE_COUNT_ROW, grantLease, leaseKeysRow, leaseRow, renewLease } from '../keys/leases.js';
import { applyQuota } from '../keys/quotas.js';
import { trimHistory } from '../older-formats/history.js';
import { findOlderLayout, formatOfLease } from '../older-formats/layouts.js';
import { convertNextJobs } from '../older-formats/queues/conversion.js';
import { formatOfValue } from '../older-formats/queues/newer-fields.js';
import { applyUpgrade } from '../older-formats/upgrade.js';
import { accessOfQueue, type Access } from '../operations/access.js';
import { NAMED_KEY, optionsField } from '../operations/codec.js';
import type { OpRefusal, KeyOp, CheckFailed } from '../operations/operation.js';
import type { KnownKeys, PlannedOp } from '../operations/plan.js';
import {
  OPERATION,
  OP_CODECS,
  accessOfOps,
  formatOfOps,
  isRange,
  keysOfPart,
  rowsOfOps,
  type ApplyPoint,
  planBranch,
} from '../operations/table.js';
import { chooseQueues } from '../queues/by-format.js';
import { followLinks } from '../queues/children/tasks.js';
import { condenseClaim, mayClaimFollow, restoreClaim } from '../queues/claim.js';
import { CLAIM, ENQUEUE, SETTLE, formatOfClaim, formatOfSettle } from '../queues/codec.js';
import { applyDrain } from '../queues/drain.js';
import { QueueKeys } from '../queues/queue-keys.js';
import { planSettle } from '../queues/settle.js';
import type { Reading } from '../reads.js';
import { ARCHIVE_ROW, type Row } from '../rows.js';
import { SESSION_COUNT_ROW, sessionRow } from '../sessions/session-rows.js';
import { closeSession, expireSessions, openSession } from '../sessions/sessions.js';
import { FIRST_FORMAT } from '../state-format.js';
import { applyPurge } from '../large-entries/purge.js';
import type { WorkingSet } from '../working-set.js';
import { LOCK, LOCK_TRAITS, UNLOCK, applyLock, applyUnlock, planHandovers, planLock } from './locks.js';
import {
  applyDeletePrefix,
  applyEnqueue,
  applyExpire,
  applyIncrement,
  applyWrite,
  toEnqueueOps,
} from './lone.js';
import { endLeaseWithKeys, expireKeys, measurePrefix } from './removals.js';
import { applyTxn } from './txn.js';

export interface CommandDefinition<C extends Command> extends Layout<C> {
  /** Its `op` byte. 8 and 12 were used by earlier releases; 11 is a batch of writes. */
  readonly code: number;
  /** The keys that it names. Their records are fetched beforehand, perhaps without the values. */
  keys?(command: C, format?: number): readonly string[];
  /** Further rows to fetch beforehand. Before format 5, only their first bytes may be fetched. */
  rows?(command: C, at: ApplyPoint): readonly Row[];
  /** If it sets keys: its writes, for limits and quotas. Only one of the branches is executed. */
  branches?(command: C, known?: KnownKeys): readonly (readonly PlannedOp[])[];
  /** It needs a batch of its own: it scans, or changes how rows are read. */
  isAlone?(command: C): boolean;
  /** An exception to that: it may be the last command of the batch that has this working set. */
  mayFollow?(set: WorkingSet, command: C): boolean;
  /** What it does. If it reads more than `keys` and `rows`, it is a generator (`reads.ts`). */
  apply(set: WorkingSet, command: C): CommandResult | Reading<CommandResult>;
  /** What a session keeps of its result, if not all. */
  condense?(set: WorkingSet, result: CommandResult): CommandResult;
  /** The answer to a retry, from what the session has kept. */
  restore?(set: WorkingSet, command: C, kept: CommandResult): Reading<CommandResult>;
}

/** A command that clients send to change keys. */
interface UpdateDefinition<C extends Update> extends CommandDefinition<C> {
  /** What it reads and writes, and so the rights that its client needs. */
  access(command: C): Access;
  apply(set: WorkingSet, command: C): Outcome<C> | Reading<Outcome<C>>;
}

type Outcome<C extends Update> = ResultOf<C> | OpRefusal | (C extends Branches ? CheckFailed : never);

type Definitions = {
  readonly [C in Command as C['op']]: C extends Update ? UpdateDefinition<C> : CommandDefinition<C>;
};

const always = (): boolean => true;
const keyOf = ({ key }: { readonly key: string }): string => key;
const leaseRows = (id: LeaseId): Row[] => [leaseRow(id), leaseKeysRow(id)];

const formatOfLeaseId = ({ id }: { readonly id: LeaseId }): number => formatOfLease(id);

/** What follows for a command from its operations (`operations/table.ts`). */
function consistsOf<C>(listOps: (command: C) => readonly KeyOp[]) {
  return {
    format: FIRST_FORMAT.operations,
    formatOfOptions: (command: C) => formatOfOps(listOps(command)),
    rows: (command: C, at: ApplyPoint) => rowsOfOps(listOps(command), at),
    branches: (command: C, known?: KnownKeys) => [planBranch(listOps(command), known)],
    access: (command: C) => accessOfOps(listOps(command)),
  };
}

const LONE = { ...consistsOf((op: KeyOp) => [op]), keys: keysOfPart };
const KEY_AND_VALUE = struct<Pick<SetCommand, 'key' | 'value'>>({ key: KEY, value: VALUE });

export const COMMANDS: Definitions = {
  set: {
    ...LONE,
    code: 1,
    codec: concat(TAGGED, concat(optionsField('set'), KEY_AND_VALUE)),
    apply: applyWrite,
  },
  delete: {
    ...LONE,
    code: 2,
    codec: concat(TAGGED, concat(optionsField('delete'), NAMED_KEY)),
    apply: applyWrite,
  },
  register: {
    code: 3,
    format: FIRST_FORMAT.base,
    codec: struct({ ttlMs: INTEGER, sessionsMax: INTEGER }),
    rows: () => [SESSION_COUNT_ROW],
    apply: (set, { ttlMs, sessionsMax }) => openSession(set, ttlMs, sessionsMax),
  },
  'expire-sessions': {
    code: 4,
    format: FIRST_FORMAT.base,
    codec: struct({ clientIds: rest(INTEGER) }),
    rows: ({ clientIds }) => [SESSION_COUNT_ROW, ...clientIds.map(sessionRow)],
    apply: (set, { clientIds }) => expireSessions(set, clientIds),
  },
  'expire-keys': {
    code: 5,
    format: FIRST_FORMAT.base,
    codec: struct({ keys: rest(CHECK, EXPIRE_KEYS_MAX) }),
    keys: ({ keys }) => keys.map(keyOf),
    apply: expireKeys,
  },
  txn: {
    ...consistsOf(({ ops }: TxnCommand) => ops),
    code: 6,
    codec: struct({
      session: [FLAG_SESSION, SESSION],
      checks: list(CHECK, TXN_CHECKS_MAX),
      ops: rest(OPERATION, TXN_OPS_MAX),
    }),
    keys: ({ checks, ops }, format) => {
      const keys = checks.map(keyOf);
      for (const op of ops) keys.push(...keysOfPart(op, format));
      return keys;
    },
    isAlone: ({ ops }) => ops.some(isRange),
    access: ({ checks, ops }) => accessOfOps(ops, checks),
    apply: applyTxn,
  },
  'delete-prefix': {
    code: 7,
    format: FIRST_FORMAT.base,
    codec: struct({ session: [FLAG_SESSION, SESSION], prefix: KEY }),
    isAlone: always,
    access: ({ prefix }) => ({ keys: [{ right: 'write', prefix }], leases: [] }),
    apply: applyDeletePrefix,
  },
  mark: {
    code: 9,
    format: FIRST_FORMAT.base,
    codec: struct({}),
    apply: (set) => ({ status: 'marked', chain: chainToHex(set.chain) }),
  },
  attest: {
    code: 10,
    format: FIRST_FORMAT.base,
    codec: struct({ index: INTEGER, chain: CHAIN, node: KEY }),
    apply: (_set, { node, index, chain }) => ({ status: 'attested', node, index, chain }),
  },
  'trim-history': {
    code: 13,
    format: FIRST_FORMAT.base,
    codec: struct({
      bytes: INTEGER,
      revisions: list(INTEGER, TRIM_REVISIONS_MAX),
      values: rest(struct({ changeIndex: UINT32, revision: INTEGER, key: KEY })),
    }),
    keys: ({ values }) => values.map(keyOf),
    apply: (set, command) => ({
      status: 'expired',
      count: trimHistory(set, command),
    }),
  },
  upgrade: {
    code: 14,
    format: FIRST_FORMAT.upgrade,
    codec: UPGRADE,
    rows: () => [REVISION_ROW],
    isAlone: always,
    apply: applyUpgrade,
  },
  'grant-lease': {
    code: 15,
    format: FIRST_FORMAT.leases,
    formatOfOptions: formatOfLeaseId,
    codec: struct({ id: LEASE_ID, ttlMs: TTL_MS }),
    rows: ({ id }) => [LEASE_COUNT_ROW, leaseRow(id)],
    apply: (set, { id, ttlMs }) => grantLease(set, id, ttlMs),
  },
  'keep-alive': {
    code: 16,
    format: FIRST_FORMAT.leases,
    formatOfOptions: formatOfLeaseId,
    codec: struct({ id: LEASE_ID }),
    rows: ({ id }) => [leaseRow(id)],
    apply(set, renewal) {
      const ttlMs = renewLease(set, renewal);
      return ttlMs === 0 ? { status: 'no-lease' } : { status: 'kept-alive', ttlMs };
    },
  },
  'end-lease': {
    code: 17,
    format: FIRST_FORMAT.leases,
    formatOfOptions: formatOfLeaseId,
    codec: struct({ id: LEASE_ID, isExpired: BOOLEAN }),
    rows: ({ id }) => [LEASE_COUNT_ROW, ...leaseRows(id)],
    isAlone: always,
    apply: (set, { id, isExpired }) => endLeaseWithKeys(set, id, isExpired),
  },
  auth: {
    code: 20,
    format: FIRST_FORMAT.auth,
    codec: AUTH,
    rows: (command) => [authRow(command)],
    apply: applyAuth,
  },
  quota: {
    code: 21,
    format: FIRST_FORMAT.quotas,
    codec: struct({ keysMax: INTEGER, bytesMax: INTEGER, prefix: KEY }),
    isAlone: always,
    *apply(set, command) {
      return applyQuota(set, command, yield* measurePrefix(set, command.prefix));
    },
  },
  'compare-txn': {
    ...consistsOf(opsOf),
    code: 22,
    codec: concat(TAGGED, COMPARE_TXN),
    keys: (txn, format) => partsOf(txn).flatMap((part) => ('key' in part ? keysOfPart(part, format) : [])),
    rows: (txn, at) => [REVISION_ROW, ...rowsOfOps(opsOf(txn), at)],
    branches: (txn, known) => [txn.then, txn.else].map((ops) => planBranch(ops, known)),
    isAlone: (txn) => comparesOf(txn).some(isRange) || opsOf(txn).some(isRange),
    access: (txn) => accessOfOps(opsOf(txn), comparesOf(txn)),
    apply: applyCompareTxn,
  },
  'keep-previous': {
    code: 23,
    format: FIRST_FORMAT.previousValues,
    codec: struct({}),
    isAlone: always,
    apply(set) {
      set.keepPrevious();
      return { status: 'upgraded', format: set.format };
    },
  },
  compact: {
    code: 24,
    format: FIRST_FORMAT.versionRows,
    codec: struct({ etcdRevision: INTEGER }),
    rows: () => [COMPACTED_ROW],
    apply: (set, { etcdRevision }) => ({ status: 'compacted', isRaised: compactHistory(set, etcdRevision) }),
  },
  'wall-clock': {
    code: 25,
    format: FIRST_FORMAT.wallClock,
    formatOfOptions: ({ doubtMs }) => FIRST_FORMAT[doubtMs === undefined ? 'wallClock' : 'corrections'],
    codec: WALL_CLOCK,
    apply(set, command) {
      setWallClock(set, command);
      return { status: 'clock-set' };
    },
  },
  'renew-leases': {
    code: 30,
    format: FIRST_FORMAT.leaseRenewals,
    codec: struct({ renewals: rest(struct({ id: LEASE_ID, ttlLeftMs: [1, TTL_MS] }), RENEWALS_MAX) }),
    rows: ({ renewals }) => renewals.map(({ id }) => leaseRow(id)),
    apply: (set, { renewals }) => ({
      status: 'renewed',
      ttlsMs: renewals.map((one) => renewLease(set, one)),
    }),
  },
  increment: { ...LONE, code: 31, codec: concat(TAGGED, OP_CODECS.increment), apply: applyIncrement },
  'close-session': {
    code: 32,
    format: FIRST_FORMAT.closeSession,
    codec: struct({ clientId: INTEGER }),
    rows: ({ clientId }) => [SESSION_COUNT_ROW, sessionRow(clientId)],
    apply: (set, { clientId }) => closeSession(set, clientId),
  },
  purge: {
    code: 41,
    format: FIRST_FORMAT.pendingDeletes,
    codec: struct({ revision: INTEGER, rowsMax: UINT32 }),
    isAlone: always,
    apply: applyPurge,
  },
  'record-archive': {
    code: 40,
    format: FIRST_FORMAT.archiveRecord,
    codec: struct({ id: KEY }),
    apply(set, { id }) {
      // Not in the chain: a state that has only this counts as unused.
      set.putUnchained(ARCHIVE_ROW, Buffer.from(id));
      return { status: 'upgraded', format: set.format };
    },
  },
  expire: { ...LONE, code: 33, codec: concat(TAGGED, OP_CODECS.expire), apply: applyExpire },
  enqueue: {
    ...consistsOf(toEnqueueOps),
    code: 50,
    codec: ENQUEUE,
    keys: ({ key }) => [key],
    access: ({ key }) => accessOfQueue(key),
    apply: applyEnqueue,
  },
  // These two are never refused: workers must be able to empty a queue whose quota is reached.
  claim: {
    code: 51,
    format: FIRST_FORMAT.queues,
    formatOfOptions: formatOfClaim,
    codec: CLAIM,
    rows: ({ key }, { format }) => chooseQueues(format).rowsOfQueue(key),
    keys: ({ key }) => [key],
    isAlone: always,
    mayFollow: mayClaimFollow,
    access: ({ key }) => accessOfQueue(key, ['write', 'read']),
    apply: (set, claim) => chooseQueues(set.format).applyClaim(set, claim),
    condense: condenseClaim,
    restore: restoreClaim,
  },
  settle: {
    code: 52,
    format: FIRST_FORMAT.queues,
    formatOfOptions: formatOfSettle,
    codec: SETTLE,
    rows({ key, jobs }, { format, order }) {
      const { keysOfAction, rowsOfQueue } = chooseQueues(format);
      return [...jobs.flatMap((job) => keysOfAction(key, job)).map(order.keyRow), ...rowsOfQueue(key)];
    },
    keys: ({ key }) => [key],
    access: ({ key }) => accessOfQueue(key),
    branches: (settle) => [planSettle(settle)],
    apply: (set, settle) => chooseQueues(set.format).applySettle(set, settle),
  },
  drain: {
    code: 56,
    format: FIRST_FORMAT.drain,
    codec: struct({ session: [FLAG_SESSION, SESSION], delayed: [1, PRESENT], queue: KEY }),
    keys: ({ queue }) => [queue],
    isAlone: always,
    access: ({ queue }) => accessOfQueue(queue),
    apply: applyDrain,
  },
  'convert-jobs': {
    code: 53,
    format: FIRST_FORMAT.jobRecords,
    codec: NAMED_KEY,
    isAlone: always,
    *apply(set, { key }) {
      return { status: 'expired', count: yield* convertNextJobs(new QueueKeys(set, key)) };
    },
  },
  'follow-links': {
    code: 57,
    format: FIRST_FORMAT.children,
    codec: struct({}),
    isAlone: always,
    *apply(set) {
      return { status: 'expired', count: yield* followLinks(set) };
    },
  },
  lock: {
    ...LOCK_TRAITS,
    code: 60,
    codec: LOCK,
    branches: (lock, known) => [planLock(lock, known)],
    apply: applyLock,
  },
  unlock: {
    ...LOCK_TRAITS,
    code: 61,
    codec: UNLOCK,
    branches: (unlock) => [planHandovers(unlock)],
    apply: applyUnlock,
  },
};

export function definitionOf({ op }: Command): CommandDefinition<Command> {
  return COMMANDS[op];
}

export function accessOf(update: Update): Access {
  const definition: UpdateDefinition<Update> = COMMANDS[update.op];
  return definition.access(update);
}

/** The oldest layout that can express the command. */
export function chooseLayout(command: Command): Layout<Command> {
  return findOlderLayout(command) ?? definitionOf(command);
}

/** The format that the state must have before the command is proposed. */
export function formatOf(command: Command): number {
  const layout = chooseLayout(command);
  const parts =
    command.op === 'compare-txn' ? opsOf(command) : command.op === 'txn' ? command.ops : [command];
  const values = parts.flatMap((part) => (part.op === 'set' ? formatOfValue(part) : []));
  return Math.max(layout.format, layout.formatOfOptions?.(command) ?? FIRST_FORMAT.base, ...values);
}

/** Whether the command must be the only one of its batch, unless it `mayFollow`. */
export function mustApplyAlone(command: Command): boolean {
  return definitionOf(command).isAlone?.(command) === true;
}

/** The keys that the command names: in a state of this format, or else in any. */
export function keysOf(command: Command, format?: number): readonly string[] {
  return definitionOf(command).keys?.(command, format) ?? [];
}
