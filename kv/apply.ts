/**
 * Applies commands. The outcome depends only on the state and the entry, never on a clock,
 * randomness or a node's settings, so that all nodes reach the same state and results.
 */

import { applyAuth, authRow } from './auth.js';
import { CHAIN_ROW, chainToHex, decodeChain, encodeChain, type ChainState } from './hash-chain.js';
import type {
  Command,
  CommandResult,
  ExpireKeysCommand,
  LeaseFailure,
  Update,
  UpdateResult,
  Write,
  WriteResult,
} from './command.js';
import { applyCompareTxn, needsMoreThanHeaders } from './compare-txn/apply.js';
import { findKey, putKey, removeKey } from './keys/keys.js';
import { REVISION_ROW, encodePosition } from './keys/etcd-revision.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW, appendHistory, trimHistory } from './keys/history.js';
import {
  LEASE_COUNT_ROW,
  checkAttach,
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
  HISTORY_TRIMMED_ROW,
  KEY_COUNT_ROW,
  PREVIOUS_SINCE_ROW,
  decodeTime,
  encodeTime,
  keyBytesIn,
  keyOfRow,
  keyRow,
  type Row,
} from './rows.js';
import { QUOTAS_ROW, applyQuota } from './keys/quotas.js';
import { SESSION_COUNT_ROW, resultBucketOf, resultsRow, sessionRow } from './sessions/session-rows.js';
import { applyOnce, deleteIfExpired } from './sessions/sessions.js';
import { branchesOf } from './write-sizes.js';
import { FORMAT_ROW } from './state-format.js';
import { applyTxn, keysReadBy, blobsReadBy } from './txn.js';
import type { WorkingSet } from './working-set.js';

/** The rows of all keys that a `delete-prefix`, `quota` or `end-lease` command covers. */
export type PrefixRows = readonly Row[] | 'too-many';

/** A committed entry of the log that holds commands. */
export interface CommandEntry {
  /** One command, or a batch of writes to different keys. */
  readonly commands: readonly Command[];
  /** The index of the entry, which is the revision of its writes. */
  readonly index: number;
  /** The leader's log time when they were proposed. */
  readonly stampMs: number;
  /**
   * The keys under the prefix of a `delete-prefix` or `quota`, or attached to the lease of an
   * `end-lease`; their records are in the working set. Also `too-many` if the ranges of a
   * transaction contain more keys than one entry may read.
   */
  readonly prefixRows?: PrefixRows;
}

/**
 * Whether a command needs a working set of its own, because its reads depend on earlier commands or
 * may be large. Its rows are then fetched after the earlier commands have been written.
 */
export function mustApplyAlone(command: Command): boolean {
  if (command.op === 'quota' || command.op === 'delete-prefix' || command.op === 'end-lease') return true;
  // These change what later commands read.
  if (command.op === 'keep-previous' || command.op === 'upgrade') return true;
  if (command.op === 'compare-txn') return needsMoreThanHeaders(command);
  return command.op === 'txn' && keysReadBy(command).length > 0;
}

const ALWAYS_READ: readonly Row[] = [
  KEY_COUNT_ROW,
  DATA_BYTES_ROW,
  CLOCK_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  HISTORY_TRIMMED_ROW,
  CHAIN_ROW,
  FORMAT_ROW,
  QUOTAS_ROW,
  PREVIOUS_SINCE_ROW,
];

/**
 * The rows to fetch before applying the commands, without duplicates; `dependentRowsToFetch`
 * follows. The first `RECORD_HEADER_BYTES_MAX` of each row suffice, except for the keys in
 * `keysReadBy`, and for all keys once `PREVIOUS_SINCE_ROW` exists.
 */
export function rowsToFetch(commands: readonly Command[]): Row[] {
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

/** The leases that a command reads. */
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
 * The rows that can only be determined once `rowsToFetch` are in `set`, such as session results and
 * blobs, without duplicates.
 */
export function dependentRowsToFetch(set: WorkingSet, commands: readonly Command[]): Row[] {
  const [first] = commands;
  const results = new Set<Row>();
  for (const command of commands) {
    if (!('session' in command)) continue;
    const { clientId, seq } = command.session;
    const row = resultsRow(clientId, resultBucketOf(seq));
    // Most writes are the first of their bucket; looking up its row would cost a call to the
    // engine.
    if (resultBucketOf(set.session(clientId)?.highest ?? -1) < resultBucketOf(seq))
      set.addFetched(row, undefined);
    else results.add(row);
  }
  const quotas = set.get(QUOTAS_ROW) === undefined ? [] : [QUOTAS_ROW];
  const blobs = first?.op === 'txn' ? blobsReadBy(set, first) : [];
  return [...quotas, ...blobs, ...results, ...set.missingLeaseRows()];
}

export function keysOf(command: Command): readonly string[] {
  switch (command.op) {
    case 'set':
    case 'delete':
      return [command.key];
    case 'txn':
      return [...command.checks, ...command.ops].map(({ key }) => key);
    case 'compare-txn':
      return [...command.compares, ...command.then, ...command.else].flatMap((part) =>
        'key' in part ? part.key : [],
      );
    case 'expire-keys':
      return command.keys.map(({ key }) => key);
    case 'trim-history':
      return command.values.map(({ key }) => key);
    default:
      return [];
  }
}

/** Applies consecutive entries, and returns the results of each entry's commands. */
export function applyAll(set: WorkingSet, entries: readonly CommandEntry[]): (readonly CommandResult[])[] {
  const beforeMs = decodeTime(set.get(CLOCK_ROW));
  set.logTimeMs = beforeMs;
  const chain = decodeChain(set.get(CHAIN_ROW));
  const { a, b } = chain;
  set.trackChain(chain);
  const results = entries.map((entry) => {
    // A new leader's clock starts at the last stamp that it knows; log time must never decrease.
    set.logTimeMs = Math.max(set.logTimeMs, entry.stampMs);
    set.revision = entry.index;
    const entryResults = entry.commands.map((command, commandIndex) => {
      set.commandIndex = commandIndex;
      return apply(set, command, entry.prefixRows, chain);
    });
    appendHistory(set);
    set.endEntry();
    return entryResults;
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
      if (set.getCounter(SESSION_COUNT_ROW) >= command.sessionsMax) return { status: 'sessions-full' };
      const { ttlMs } = command;
      set.openSession({ ttlMs, lastActiveMs: set.logTimeMs, lowestPending: 0, highest: -1 });
      set.count(SESSION_COUNT_ROW, 1);
      return { status: 'registered', clientId: set.revision };
    }
    case 'expire-sessions': {
      const expired = command.clientIds.filter((clientId) => deleteIfExpired(set, clientId));
      set.count(SESSION_COUNT_ROW, -expired.length);
      return { status: 'expired', count: expired.length };
    }
    case 'expire-keys':
      return expireKeys(set, command);
    case 'trim-history':
      return { status: 'expired', count: trimHistory(set, command) };
    case 'auth':
      return applyAuth(set, command);
    case 'quota':
      return applyQuota(set, command, usageOf(set, found));
    case 'mark':
      return { status: 'marked', chain: chainToHex(chain) };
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
      return endLease(set, id, isExpired, () => removeKeys(set, found, isExpired ? 'expired' : 'delete'));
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
        deleted: removeKeys(set, found, 'delete'),
      };
  }
}

function applyWrite(set: WorkingSet, write: Write): WriteResult | LeaseFailure {
  const { key } = write;
  const found = findKey(set, key);
  const currentRevision = found.header?.revision ?? 0;
  if (violatesCondition(write, currentRevision)) return { status: 'revision-mismatch', currentRevision };
  const { revision, commandIndex } = set;
  const position = commandIndex === 0 || set.format < 2 ? { revision } : { revision, commandIndex };
  if (write.op === 'delete')
    return removeKey(set, found) ? { status: 'deleted', ...position } : { status: 'not-found', revision };
  const { lease = 0 } = write;
  const failure = lease === 0 ? undefined : checkAttach(set, lease, found.record);
  if (failure !== undefined) return failure;
  putKey(set, found, write);
  return { status: 'set', ...position };
}

function violatesCondition(write: Write, currentRevision: number): boolean {
  if (write.ifRevision !== undefined && write.ifRevision !== currentRevision) return true;
  if (write.ifPresent === true && currentRevision === 0) return true;
  return write.op === 'set' && write.ifAbsent === true && currentRevision !== 0;
}

/** The number and total size of the keys in `rows`; undefined if there are too many to count. */
function usageOf(
  set: WorkingSet,
  rows: PrefixRows | undefined,
): { readonly keys: number; readonly bytes: number } | undefined {
  invariant(rows !== undefined, 'the keys under a prefix were not fetched');
  if (rows === 'too-many') return undefined;
  const bytes = rows.reduce(
    (sum, row) => sum + keyBytesIn(row) + (findKey(set, keyOfRow(row)).header?.valueBytes ?? 0),
    0,
  );
  return { keys: rows.length, bytes };
}

function removeKeys(set: WorkingSet, rows: PrefixRows | undefined, kind: 'delete' | 'expired'): number {
  invariant(rows !== undefined && rows !== 'too-many', 'the keys of a command were not fetched');
  for (const row of rows) removeKey(set, findKey(set, keyOfRow(row)), kind);
  return rows.length;
}

/**
 * Checks each key again: it must have expired at the log time of this entry, and must not have been
 * rewritten since the leader found it.
 */
function expireKeys(set: WorkingSet, { keys }: ExpireKeysCommand): CommandResult {
  const due = keys.filter(({ key, revision }) => {
    const found = findKey(set, key);
    const { header } = found;
    if (header?.revision !== revision || header.deadlineMs === 0) return false;
    return set.logTimeMs >= header.deadlineMs && removeKey(set, found, 'expired');
  });
  return { status: 'expired', count: due.length };
}
