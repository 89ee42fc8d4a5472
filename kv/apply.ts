/**
 * What commands do. A function of the state and the entry alone: no clock, no chance, no setting of
 * a node, so that every node comes to the same state and the same results.
 */

import { applyAuth, authRow } from './auth.js';
import { CHAIN_ROW, chainText, decodeChain, encodeChain, type ChainState } from './hash-chain.js';
import type {
  Command,
  CommandResult,
  ExpireKeysCommand,
  LeaseFault,
  Update,
  UpdateResult,
  Write,
  WriteResult,
} from './command.js';
import { applyCompareTxn, readsFurther } from './compare-txn/apply.js';
import { findEntry, putEntry, removeEntry } from './keys/entries.js';
import { REVISION_ROW, encodePosition } from './keys/etcd-revision.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW, keepChanges, trimHistory } from './keys/history.js';
import {
  LEASE_COUNT_ROW,
  attachFault,
  endLease,
  grantLease,
  keepAlive,
  leaseKeysRow,
  leaseRow,
} from './keys/leases.js';
import { invariant } from './invariant.js';
import {
  CLOCK_ROW,
  DATA_BYTES_ROW,
  HISTORY_LOST_ROW,
  KEY_COUNT_ROW,
  PREVIOUS_SINCE_ROW,
  decodeTime,
  encodeTime,
  keyBytesIn,
  keyOfRow,
  keyRow,
} from './rows.js';
import { QUOTAS_ROW, applyQuota } from './keys/quotas.js';
import type { Row } from './rows.js';
import { SESSION_COUNT_ROW, partOf, resultsRow, sessionRow } from './sessions/session-rows.js';
import { applyOnce, endExpired } from './sessions/sessions.js';
import { branchesOf } from './sets.js';
import { FORMAT_ROW } from './state-format.js';
import { applyTxn, keysGot, valuesGot } from './txn.js';
import type { WorkingSet } from './working-set.js';

/** The rows of the keys that a `delete-prefix` is about, all of them. */
export type PrefixRows = readonly Row[] | 'too-many';

/** A committed entry of the log that holds commands. */
export interface CommandEntry {
  /** At least one; those that share an entry are writes of different keys. */
  readonly commands: readonly Command[];
  /** The entry's; the revision of what they write. */
  readonly index: number;
  /** The leader's log time when they were proposed. */
  readonly stampMs: number;
  /**
   * What the state holds under the prefix of a `delete-prefix`, or for the lease of an `end-lease`;
   * the records of these rows are in the working set as well. `too-many`, too, if the ranges of a
   * transaction hold more than one entry may read.
   */
  readonly prefixRows?: PrefixRows;
}

/**
 * Whether a command must be applied apart from those before it, because what it reads depends on
 * them or may be a lot: then its rows are read when they are written.
 */
export function standsAlone(command: Command): boolean {
  if (command.op === 'quota' || command.op === 'delete-prefix' || command.op === 'end-lease') return true;
  // Commands behind it need whole records.
  if (command.op === 'keep-previous') return true;
  if (command.op === 'compare-txn') return readsFurther(command);
  return command.op === 'txn' && keysGot(command).length > 0;
}

const ALWAYS_READ: readonly Row[] = [
  KEY_COUNT_ROW,
  DATA_BYTES_ROW,
  CLOCK_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  HISTORY_LOST_ROW,
  CHAIN_ROW,
  FORMAT_ROW,
  QUOTAS_ROW,
  PREVIOUS_SINCE_ROW,
];

/**
 * Every row that applying the commands reads, but for those of `rowsReadFurther`; without repeats.
 * Of each `HEAD_BYTES` are enough, but for the keys in `keysGot`; once there is a
 * `PREVIOUS_SINCE_ROW`, all keys are needed whole.
 */
export function rowsRead(commands: readonly Command[]): Row[] {
  const rows = new Set<Row>(ALWAYS_READ);
  const clients = new Set<number>();
  for (const command of commands) {
    for (const key of keysOf(command)) rows.add(keyRow(key));
    if (command.op === 'auth') rows.add(authRow(command));
    if (command.op === 'compare-txn') rows.add(REVISION_ROW);
    if ('session' in command) clients.add(command.session.clientId);
    if (command.op === 'expire-sessions') for (const clientId of command.clientIds) clients.add(clientId);
    if (command.op === 'register' || command.op === 'expire-sessions') rows.add(SESSION_COUNT_ROW);
    if (command.op === 'grant-lease' || command.op === 'end-lease') rows.add(LEASE_COUNT_ROW);
    for (const id of leasesOf(command))
      if (typeof id === 'number') rows.add(leaseRow(id)).add(leaseKeysRow(id));
  }
  for (const clientId of clients) rows.add(sessionRow(clientId));
  return [...rows];
}

/** Those that a command reads. */
function leasesOf(command: Command): readonly (number | 'kept' | undefined)[] {
  switch (command.op) {
    case 'set':
      return [command.lease];
    case 'txn':
    case 'compare-txn':
      return branchesOf(command).flatMap((ops) => ops.map((op) => (op.op === 'set' ? op.lease : undefined)));
    case 'grant-lease':
    case 'keep-alive':
    case 'end-lease':
      return [command.id];
    default:
      return [];
  }
}

/**
 * The rows of what applying the commands reads further, once their `rowsRead` are in `set`, without
 * repeats: results of sessions, and blobs.
 */
export function rowsReadFurther(set: WorkingSet, commands: readonly Command[]): Row[] {
  const [only] = commands;
  const results = new Set<Row>();
  for (const command of commands) {
    if (!('session' in command)) continue;
    const { clientId, seq } = command.session;
    const row = resultsRow(clientId, partOf(seq));
    // Most writes are the first of their part. Looking for its row would be a call to the engine.
    if (partOf(set.session(clientId)?.highest ?? -1) < partOf(seq)) set.fetched(row, undefined);
    else results.add(row);
  }
  const quotas = set.get(QUOTAS_ROW) === undefined ? [] : [QUOTAS_ROW];
  const values = only?.op === 'txn' ? valuesGot(set, only) : [];
  return [...quotas, ...values, ...results, ...set.leaseRowsMissing()];
}

export function keysOf(command: Command): readonly string[] {
  switch (command.op) {
    case 'set':
    case 'delete':
      return [command.key];
    case 'txn':
      return [...command.checks, ...command.ops].map(({ key }) => key);
    case 'compare-txn':
      return [...command.compares, ...command.then, ...command.else].flatMap((named) =>
        'key' in named ? named.key : [],
      );
    case 'expire-keys':
      return command.keys.map(({ key }) => key);
    case 'trim-history':
      return command.values.map(({ key }) => key);
    default:
      return [];
  }
}

/** Applies consecutive entries; of each the results of its commands. */
export function applyAll(set: WorkingSet, entries: readonly CommandEntry[]): (readonly CommandResult[])[] {
  const beforeMs = decodeTime(set.get(CLOCK_ROW));
  set.logTimeMs = beforeMs;
  const chain = decodeChain(set.get(CHAIN_ROW));
  const { a, b } = chain;
  set.lengthenFromNow(chain);
  const results = entries.map((one) => {
    // A new leader's clock begins at the last stamp that it knows of: log time never goes back.
    set.logTimeMs = Math.max(set.logTimeMs, one.stampMs);
    set.revision = one.index;
    const ofEntry = one.commands.map((command, at) => {
      set.commandIndex = at;
      return apply(set, command, one.prefixRows, chain);
    });
    keepChanges(set);
    set.endEntry();
    return ofEntry;
  });
  if (chain.a !== a || chain.b !== b) set.putUnchained(CHAIN_ROW, encodeChain(chain));
  const { revision, commandIndex } = set.newestChange;
  if (revision > 0) set.putUnchained(REVISION_ROW, encodePosition(revision, commandIndex));
  if (set.logTimeMs > beforeMs) set.putUnchained(CLOCK_ROW, encodeTime(set.logTimeMs));
  return results;
}

function apply(
  set: WorkingSet,
  command: Command,
  found: PrefixRows | undefined,
  chain: ChainState,
): CommandResult {
  switch (command.op) {
    case 'set':
    case 'delete':
    case 'txn':
    case 'compare-txn':
    case 'delete-prefix':
      if (command.session === undefined) return applyUpdate(set, command, found);
      return applyOnce(set, command, command.session, () => applyUpdate(set, command, found));
    case 'register': {
      if (set.countOf(SESSION_COUNT_ROW) >= command.sessionsMax) return { status: 'sessions-full' };
      const { ttlMs } = command;
      set.openSession({ ttlMs, lastActiveMs: set.logTimeMs, lowestPending: 0, highest: -1 });
      set.count(SESSION_COUNT_ROW, 1);
      return { status: 'registered', clientId: set.revision };
    }
    case 'expire-sessions': {
      const ended = command.clientIds.filter((clientId) => endExpired(set, clientId));
      set.count(SESSION_COUNT_ROW, -ended.length);
      return { status: 'expired', count: ended.length };
    }
    case 'expire-keys':
      return expireKeys(set, command);
    case 'trim-history':
      return { status: 'expired', count: trimHistory(set, command) };
    case 'auth':
      return applyAuth(set, command);
    case 'quota':
      return applyQuota(set, command, sizeOf(set, found));
    case 'mark':
      return { status: 'marked', chain: chainText(chain) };
    case 'attest':
      return { status: 'attested', node: command.node, index: command.index, chain: command.chain };
    case 'upgrade':
      set.raiseFormat(command.format);
      return { status: 'upgraded', format: set.format };
    case 'keep-previous':
      set.keepPrevious();
      return { status: 'upgraded', format: set.format };
    case 'grant-lease':
      return grantLease(set, command.id, command.ttlMs);
    case 'keep-alive':
      return keepAlive(set, command.id);
    case 'end-lease': {
      const { id, isExpired } = command;
      return endLease(set, id, isExpired, () => removeFound(set, found, isExpired ? 'expired' : 'delete'));
    }
  }
}

function applyUpdate(set: WorkingSet, update: Update, found: PrefixRows | undefined): UpdateResult {
  switch (update.op) {
    case 'set':
    case 'delete':
      return applyWrite(set, update);
    case 'txn':
      return applyTxn(set, update);
    case 'compare-txn':
      return found === 'too-many' ? { status: 'too-large' } : applyCompareTxn(set, update);
    case 'delete-prefix':
      if (found === 'too-many') return { status: 'too-large' };
      return {
        status: 'prefix-deleted',
        revision: set.revision,
        deleted: removeFound(set, found, 'delete'),
      };
  }
}

function applyWrite(set: WorkingSet, write: Write): WriteResult | LeaseFault {
  const { key } = write;
  const found = findEntry(set, key);
  const currentRevision = found.header?.revision ?? 0;
  if (refused(write, currentRevision)) return { status: 'revision-mismatch', currentRevision };
  const { revision, commandIndex } = set;
  const position = commandIndex === 0 || set.format < 2 ? { revision } : { revision, commandIndex };
  if (write.op === 'delete')
    return removeEntry(set, found) ? { status: 'deleted', ...position } : { status: 'not-found', revision };
  const { lease = 0 } = write;
  const fault = lease === 0 ? undefined : attachFault(set, lease, found.record);
  if (fault !== undefined) return fault;
  putEntry(set, found, write);
  return { status: 'set', ...position };
}

function refused(write: Write, currentRevision: number): boolean {
  if (write.ifRevision !== undefined && write.ifRevision !== currentRevision) return true;
  if (write.ifPresent === true && currentRevision === 0) return true;
  return write.op === 'set' && write.ifAbsent === true && currentRevision !== 0;
}

/** Of the keys in these rows; undefined: they are too many to be counted. */
function sizeOf(
  set: WorkingSet,
  rows: PrefixRows | undefined,
): { readonly keys: number; readonly bytes: number } | undefined {
  invariant(rows !== undefined, 'the keys under a prefix were not looked for');
  if (rows === 'too-many') return undefined;
  const bytes = rows.reduce(
    (sum, row) => sum + keyBytesIn(row) + (findEntry(set, keyOfRow(row)).header?.valueBytes ?? 0),
    0,
  );
  return { keys: rows.length, bytes };
}

function removeFound(set: WorkingSet, rows: PrefixRows | undefined, kind: 'delete' | 'expired'): number {
  invariant(rows !== undefined && rows !== 'too-many', 'the keys of a command were not looked for');
  for (const row of rows) removeEntry(set, findEntry(set, keyOfRow(row)), kind);
  return rows.length;
}

/**
 * Never early: it is the entry's own time that counts; and never another write than the one that
 * was found to be due.
 */
function expireKeys(set: WorkingSet, { keys }: ExpireKeysCommand): CommandResult {
  const due = keys.filter(({ key, revision }) => {
    const found = findEntry(set, key);
    const { header } = found;
    if (header?.revision !== revision || header.deadlineMs === 0) return false;
    return set.logTimeMs >= header.deadlineMs && removeEntry(set, found, 'expired');
  });
  return { status: 'expired', count: due.length };
}
