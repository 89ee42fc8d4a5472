/**
 * Applies commands, as their rows in `commands/table.ts` define them. The outcome depends only on
 * the state and the entry, never on a clock, randomness or a node's settings, so that all nodes
 * reach the same state and results.
 */

import { AUTH_REVISION_ROW, haveRightsChanged } from './auth.js';
import type { Command, CommandResult, LoggedCommand } from './command.js';
import { findExpiredKeys } from './commands/expired-keys.js';
import { definitionOf, keysOf, mustApplyAlone } from './commands/table.js';
import type { Stretch } from './counts/stretches.js';
import { CHAIN_ROW, decodeChain, encodeChain } from './hash-chain.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW } from './history/floor.js';
import { appendHistory } from './history/history.js';
import { REVISION_ROW, encodePosition } from './keys/etcd-revision.js';
import { findKey, purgeKey, removeKey } from './keys/keys.js';
import { QUOTAS_ROW } from './keys/quotas.js';
import { reportChildEnds } from './queues/children/reports.js';
import { announceEnds } from './queues/ends.js';
import { storeSummaries, updateJobIndexes } from './queues/job-indexes.js';
import { fetchRows, leaseCountRows, needsWholeRecords, readRows, type Reading } from './reads.js';
import {
  CLOCK_ROW,
  DATA_BYTES_ROW,
  HISTORY_TRIMMED_ROW,
  KEY_COUNT_ROW,
  PREVIOUS_SINCE_ROW,
  RECORD_HEADER_BYTES_MAX,
  WALL_CLOCK_ROW,
  decodeTime,
  encodeTime,
  type Row,
} from './rows.js';
import { fingerprintOf } from './sessions/fingerprint.js';
import { resultBucketOf, resultsRow, sessionRow, type SessionTag } from './sessions/session-rows.js';
import { findAnswer, recordResult } from './sessions/sessions.js';
import { FORMAT_ROW, STATE_FORMAT, keyOrderOf } from './state-format.js';
import { PENDING_DELETES_ROW } from './large-entries/pending-deletes.js';
import { updatePendingDeletes } from './large-entries/purge.js';
import { REMAINDER_ROW, encodeRemainder, type Remainder } from './large-entries/remainder.js';
import { CONTINUATION_ROWS_MAX, runTasks } from './large-entries/continuation.js';
import { WorkingSet } from './working-set.js';

/** A committed entry of the log that holds commands. */
export interface CommandEntry {
  /** One command, or a batch of writes to different keys. */
  readonly commands: readonly LoggedCommand[];
  /** The index of the entry, which is the revision of its writes. */
  readonly index: number;
  /** The leader's log time when they were proposed. */
  readonly stampMs: number;
}

/** What must be known of the state before its rows are read. */
export interface StateFacts {
  readonly stateFormat: number;
  /** See `PREVIOUS_SINCE_ROW`; 0: there is none. */
  readonly previousSince: number;
  /** Without them, a count reads every row. */
  readonly stretches?: readonly Stretch[];
  /** The `metadata` of the previous batch, unless the state was replaced or an entry continued. */
  readonly metadata?: Metadata | undefined;
}

/** The records of `METADATA_ROWS` after a batch. */
export type Metadata = readonly (Buffer | undefined)[];

export interface AppliedChanges {
  /** Has the changes to write. */
  readonly set: WorkingSet;
  /**
   * Set if the entry is not finished: once the changes are written, `applyContinuation` goes on.
   */
  readonly remainder: Remainder | undefined;
}

export interface AppliedBatch extends AppliedChanges {
  /** The results of each entry's commands. Entries without any are left to the next batch. */
  readonly results: readonly (readonly CommandResult[])[];
  /** Undefined if continuations follow, which change it further. */
  readonly metadata: Metadata | undefined;
}

/**
 * A batch ends early once its entries have read and written this much. Their own size is no
 * measure of that: a short `expire` writes a value of any size again.
 */
export const BATCH_RECORD_BYTES_MAX = 4 * 1024 * 1024;

/** Any entry may read these, and nothing but entries changes them. */
export const METADATA_ROWS: readonly Row[] = [
  KEY_COUNT_ROW,
  DATA_BYTES_ROW,
  CLOCK_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  CHAIN_ROW,
  FORMAT_ROW,
  QUOTAS_ROW,
  PREVIOUS_SINCE_ROW,
  WALL_CLOCK_ROW,
  AUTH_REVISION_ROW,
  PENDING_DELETES_ROW,
];

/** The rows that the commands name, without duplicates. They are read together, beforehand. */
export function rowsToFetch(entries: readonly Omit<CommandEntry, 'stampMs'>[], format = STATE_FORMAT): Row[] {
  const order = keyOrderOf(format);
  // Not among the metadata, since each node also changes it as it prunes its history.
  const rows = new Set<Row>([HISTORY_TRIMMED_ROW]);
  const clients = new Set<number>();
  for (const { commands, index: revision } of entries) {
    const at = { revision, order, format, idCount: 0 };
    for (const command of commands) {
      for (const key of keysOf(command, format)) rows.add(order.keyRow(key));
      for (const row of definitionOf(command).rows?.(command, at) ?? []) rows.add(row);
      if ('session' in command) clients.add(command.session.clientId);
    }
  }
  for (const clientId of clients) rows.add(sessionRow(clientId));
  return [...rows];
}

function* fetchWorkingSet(entries: readonly CommandEntry[], facts: StateFacts): Reading<WorkingSet> {
  const set = new WorkingSet(facts.metadata === undefined ? [] : METADATA_ROWS, facts.metadata ?? []);
  if (facts.stretches !== undefined) set.stretches = facts.stretches;
  const rows = rowsToFetch(entries, facts.stateFormat);
  if (facts.metadata === undefined) rows.push(...METADATA_ROWS);
  const isWhole = needsWholeRecords(facts.stateFormat, facts.previousSince);
  yield* readRows(set, rows, isWhole ? undefined : RECORD_HEADER_BYTES_MAX);
  if (!isWhole && set.get(QUOTAS_ROW) !== undefined) yield* readRows(set, [QUOTAS_ROW]);
  yield* fetchRows(set, [...resultRowsToFetch(set, entries), ...leaseCountRows(set, rows)]);
  return set;
}

/** The rows in which sessions may have results of the commands. */
function resultRowsToFetch(set: WorkingSet, entries: readonly CommandEntry[]): Row[] {
  const rows: Row[] = [];
  let last: SessionTag | undefined;
  for (const { commands } of entries)
    for (const command of commands) {
      if (!('session' in command)) continue;
      const { clientId, seq } = command.session;
      if (clientId === last?.clientId && resultBucketOf(seq) === resultBucketOf(last.seq)) continue;
      last = command.session;
      const row = resultsRow(clientId, resultBucketOf(seq));
      // A new bucket has no row; looking that up would cost a call to the engine.
      if (resultBucketOf(set.session(clientId)?.highest ?? -1) < resultBucketOf(seq))
        set.addFetched(row, undefined);
      else rows.push(row);
    }
  return rows;
}

/** The first of these entries that `applyBatch` may get together. */
export function takeBatch<Entry extends Pick<CommandEntry, 'commands'>>(
  entries: readonly Entry[],
): readonly Entry[] {
  const at = entries.findIndex(({ commands }) => commands.some(mustApplyAlone));
  if (at < 0) return entries;
  const mayFollow = entries[at]?.commands.every((command) => 'mayFollow' in definitionOf(command));
  return entries.slice(0, at === 0 || mayFollow === true ? at + 1 : at);
}

/** Applies consecutive entries, whose changes are then written together. */
export function* applyBatch(entries: readonly CommandEntry[], facts: StateFacts): Reading<AppliedBatch> {
  const set = yield* fetchWorkingSet(entries, facts);
  const bytesMax = set.recordBytes + BATCH_RECORD_BYTES_MAX;
  const beforeMs = decodeTime(set.get(CLOCK_ROW));
  set.logTimeMs = beforeMs;
  const chain = decodeChain(set.get(CHAIN_ROW));
  const { a, b } = chain;
  set.trackChain(chain);
  const results: (readonly CommandResult[])[] = [];
  const mustWait = (command: Command): boolean => definitionOf(command).mayFollow?.(set, command) === false;
  for (const entry of entries) {
    if (results.length > 0 && entry.commands.some(mustWait)) break;
    // A new leader's clock starts at the last stamp that it knows; log time must never decrease.
    set.logTimeMs = Math.max(set.logTimeMs, entry.stampMs);
    set.revision = entry.index;
    results.push(yield* applyCommands(set, entry.commands));
    appendHistory(set);
    if (set.pendingDeletes.length > 0) updatePendingDeletes(set);
    set.endEntry();
    if (set.recordBytes > bytesMax) break;
  }
  storeSummaries(set);
  set.endBatch();
  if (chain.a !== a || chain.b !== b) set.putUnchained(CHAIN_ROW, encodeChain(chain));
  const { revision, commandIndex } = set.newestChange;
  if (revision > 0) set.putUnchained(REVISION_ROW, encodePosition(revision, commandIndex));
  if (set.logTimeMs > beforeMs) set.putUnchained(CLOCK_ROW, encodeTime(set.logTimeMs));
  const remainder = storeRemainder(set, set.tasks);
  const metadata = METADATA_ROWS.map((row) => set.get(row));
  return { set, results, remainder, metadata: remainder === undefined ? metadata : undefined };
}

/**
 * Applies the next continuation of an unfinished entry. Nobody may read the state between two
 * batches.
 */
export function* applyContinuation(
  { revision, changeCount, tasks }: Remainder,
  facts: StateFacts,
  rowsMax = CONTINUATION_ROWS_MAX,
): Reading<AppliedChanges> {
  const set = yield* fetchWorkingSet([], facts);
  set.logTimeMs = decodeTime(set.get(CLOCK_ROW));
  set.revision = revision;
  set.firstChangeIndex = changeCount;
  const chain = decodeChain(set.get(CHAIN_ROW));
  set.trackChain(chain);
  const left = yield* runTasks(set, tasks, rowsMax);
  yield* updateJobIndexes(set);
  storeSummaries(set);
  appendHistory(set);
  set.endContinuation();
  set.putUnchained(CHAIN_ROW, encodeChain(chain));
  if (left.length === 0) set.delete(REMAINDER_ROW);
  return { set, remainder: storeRemainder(set, left) };
}

function storeRemainder(set: WorkingSet, tasks: Remainder['tasks']): Remainder | undefined {
  if (tasks.length === 0) return undefined;
  const changeCount = set.firstChangeIndex + (set.entryChanges.at(-1)?.changes.length ?? 0);
  const remainder = { revision: set.revision, changeCount, tasks };
  set.putUnchained(REMAINDER_ROW, encodeRemainder(remainder));
  return remainder;
}

/** A command with a session is applied only once; a retry gets the first result. */
function* applyCommands(set: WorkingSet, commands: readonly LoggedCommand[]): Reading<CommandResult[]> {
  const results: CommandResult[] = [];
  for (const command of commands) {
    set.commandIndex = results.length;
    // Before the session is asked, since a stored result may contain values.
    if (command.authRevision !== undefined && haveRightsChanged(set, command.authRevision)) {
      results.push({ status: 'rights-changed' });
      continue;
    }
    // So no command meets a record that a pending delete has ended.
    if (set.pendingDeletes.length > 0)
      for (const key of keysOf(command, set.format)) purgeKey(set, set.order.keyRow(key));
    const tag = 'session' in command ? command.session : undefined;
    const fingerprint = 'session' in command ? fingerprintOf(command) : 0;
    const answer = tag && findAnswer(set, tag, fingerprint);
    if (answer === undefined)
      for (const key of findExpiredKeys(set, command)) removeKey(set, findKey(set, key), 'expired');
    const definition = definitionOf(command);
    const outcome = answer ?? definition.apply(set, command);
    const result = 'status' in outcome ? outcome : yield* outcome;
    if (tag !== undefined && answer === undefined)
      recordResult(set, tag, fingerprint, definition.condense?.(set, result) ?? result);
    const restoring = answer && definition.restore?.(set, command, result);
    results.push(restoring === undefined ? result : yield* restoring);
    if (set.queues.childEnds.length > 0) yield* reportChildEnds(set);
    if (set.queues.isChanged) yield* updateJobIndexes(set);
  }
  if (set.queues.ends.size > 0) yield* announceEnds(set);
  return results;
}
