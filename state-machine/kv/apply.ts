/**
 * Applies commands according to their definitions. The outcome depends only on the state and the
 * entry, never on a clock, randomness or a node's settings, so all nodes reach the same state and
 * results.
 */

import { AUTH_REVISION_ROW, haveRightsChanged } from './commands/auth-rows.js';
import type { CommandRefusal } from './commands/command.js';
import type { NamedCommand, CommandDefinition } from './commands/definition.js';
import { findExpiredKeys } from './commands/expired-keys.js';
import { decode, encode } from './codec/fields.js';
import { CHAIN_ROW, decodeChain, encodeChain } from './hash-chain.js';
import { appendHistory } from './history.js';
import type { Hooks } from './hooks.js';
import { findKey, purgeKey, removeKey } from './keys/keys.js';
import { fetchRows, leaseCountRows, needsWholeRecords, readRows, scanRows } from './keys/reads.js';
import { storeAndTrim, storeChanges } from './kept/store-changes.js';
import { CONTINUATION_ROWS_MAX, runTasks } from './large-entries/continuation.js';
import { updatePendingDeletes } from './large-entries/purge.js';
import { REVISION_ROW, encodePosition } from './layout/etcd-revision.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW } from './layout/floor.js';
import { PENDING_DELETES_ROW } from './layout/pending-deletes.js';
import { QUOTAS_ROW, QUOTA_COUNT_ROW, QUOTA_ROWS, decodeQuotas, type Quota } from './layout/quota-rows.js';
import { REMAINDER_ROW, encodeRemainder, type Remainder } from './layout/remainder.js';
import { resultBucketOf, resultsRow, sessionRow, type SessionTag } from './layout/session-rows.js';
import type { Stretch } from './layout/stretches.js';
import { AUTHOR, KEEP_RULES_ROW, REMAINDER_AUTHOR_ROW, type Author } from './layout/kept-rows.js';
import type { PrefixMap } from './prefix-map.js';
import { isRowReads, type RowReads } from './row-reads.js';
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
import { findAnswer, recordResult } from './sessions.js';
import { FORMAT_ROW, STATE_FORMAT, keyOrderOf } from './state-format.js';
import { WorkingSet } from './working-set.js';

/** The table of commands, and the hooks. `state-machine/machine.ts` has the only instance. */
export interface StateMachine<C extends NamedCommand, Result> {
  definitionOf(command: C): CommandDefinition<C, Result>;
  /** A hash that detects when a client reuses a session's sequence number for another command. */
  fingerprintOf(command: C): number;
  /** Whether the session stores this result. If not, the sequence number stays free. */
  isFinal(command: C, result: Result): boolean;
  encodeResult(result: Result): Buffer;
  decodeResult(bytes: Buffer): Result;
  readonly createHooks: (workingSet: WorkingSet) => Hooks;
}

/** A command as it is in the log. */
export type Logged<C> = C & {
  /** The revision at which the client's rights were checked; absent for a node's own commands. */
  readonly authRevision?: number;
  /** Who sent the command. Present only if a keep rule may record one of the command's changes. */
  readonly author?: Author;
};

/** A committed entry of the log that holds commands. */
export interface EntryOf<C> {
  /** One command, or a batch of writes to different keys. */
  readonly commands: readonly Logged<C>[];
  /** The index of the entry, which is the revision of its writes. */
  readonly index: number;
  /** The leader's log time when they were proposed. */
  readonly stampMs: number;
}

/** The facts about the state that are needed before its rows can be read. */
export interface StateFacts {
  readonly stateFormat: number;
  /** See `PREVIOUS_SINCE_ROW`; 0: there is none. */
  readonly previousSince: number;
  /** Key counts by range, which speed up counting. Without them, a count reads every row. */
  readonly stretches?: readonly Stretch[];
  /**
   * The `metadata` that the previous batch has returned; undefined if the state was replaced since.
   */
  readonly metadata?: Metadata | undefined;
  /** Called before each entry of a batch, so that scanned rows can be attributed to that entry. */
  readonly onEntry?: (index: number) => void;
}

/** Metadata that one batch hands to the next in memory. No other batch may use it. */
export interface Metadata {
  /** The records of `METADATA_ROWS`. */
  readonly records: readonly (Buffer | undefined)[];
  readonly quotas: PrefixMap<Quota>;
}

export interface AppliedChanges {
  /** Has the changes to write. */
  readonly workingSet: WorkingSet;
  /** Set if a large entry is unfinished. After writing the changes, call `applyContinuation`. */
  readonly remainder: Remainder | undefined;
  readonly metadata: Metadata;
}

export interface AppliedBatch<Result = unknown> extends AppliedChanges {
  /**
   * The results of each applied entry's commands. A batch may end early, in which case the
   * remaining entries have no results and belong in the next batch.
   */
  readonly results: readonly (readonly (Result | CommandRefusal)[])[];
}

/**
 * A batch ends early once its entries have read and written this many bytes. The size of the
 * entries doesn't predict that: a short `expire` command rewrites a value of any size.
 */
export const BATCH_RECORD_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Rows that any entry may read. Only entries change them, so they can be cached between batches.
 */
export const METADATA_ROWS: readonly Row[] = [
  KEY_COUNT_ROW,
  DATA_BYTES_ROW,
  CLOCK_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  CHAIN_ROW,
  FORMAT_ROW,
  QUOTAS_ROW,
  QUOTA_COUNT_ROW,
  PREVIOUS_SINCE_ROW,
  WALL_CLOCK_ROW,
  AUTH_REVISION_ROW,
  PENDING_DELETES_ROW,
  KEEP_RULES_ROW,
];

/** The rows that the commands name, without duplicates. They are read together, beforehand. */
export function rowsToFetch<C extends NamedCommand>(
  machine: StateMachine<C, unknown>,
  entries: readonly Omit<EntryOf<C>, 'stampMs'>[],
  format = STATE_FORMAT,
): Row[] {
  const order = keyOrderOf(format);
  // This row can't be cached with the metadata, since a node also changes it when pruning history.
  const rows = new Set<Row>([HISTORY_TRIMMED_ROW]);
  const addRow = (row: Row): unknown => rows.add(row);
  const addKey = (key: string): unknown => rows.add(order.keyRow(key));
  let lastClientId: number | undefined;
  for (const { commands, index: revision } of entries) {
    const at = { revision, order, format, idCount: 0 };
    for (const command of commands) {
      const definition = machine.definitionOf(command);
      definition.keys?.(command, format).forEach(addKey);
      definition.rows?.(command, at).forEach(addRow);
      const clientId = command.session?.clientId;
      if (clientId !== undefined && clientId !== lastClientId) rows.add(sessionRow(clientId));
      lastClientId = clientId;
    }
  }
  return [...rows];
}

function* fetchWorkingSet<C extends NamedCommand>(
  machine: StateMachine<C, unknown>,
  entries: readonly EntryOf<C>[],
  facts: StateFacts,
): RowReads<WorkingSet> {
  const workingSet = new WorkingSet(
    facts.metadata === undefined ? [] : METADATA_ROWS,
    facts.metadata?.records ?? [],
    machine.createHooks,
    facts.metadata?.quotas,
  );
  if (facts.stretches !== undefined) workingSet.stretches = facts.stretches;
  const rows = rowsToFetch(machine, entries, facts.stateFormat);
  if (facts.metadata === undefined) rows.push(...METADATA_ROWS);
  const isWhole = needsWholeRecords(facts.stateFormat, facts.previousSince);
  yield* readRows(workingSet, rows, isWhole ? undefined : RECORD_HEADER_BYTES_MAX);
  if (!isWhole && workingSet.get(QUOTAS_ROW) !== undefined) yield* readRows(workingSet, [QUOTAS_ROW]);
  if (facts.metadata === undefined && workingSet.getCounter(QUOTA_COUNT_ROW) > 0)
    yield* scanRows(QUOTA_ROWS, (_row, record) => {
      for (const quota of decodeQuotas(record)) workingSet.quotas.set(quota);
      return true;
    });
  const further = resultRowsToFetch(workingSet, entries).concat(leaseCountRows(workingSet, rows));
  if (further.length > 0) yield* fetchRows(workingSet, further);
  return workingSet;
}

/** The rows that may hold stored results of these commands, in case the commands are retries. */
function resultRowsToFetch(workingSet: WorkingSet, entries: readonly EntryOf<NamedCommand>[]): Row[] {
  const rows: Row[] = [];
  let last: SessionTag | undefined;
  for (const { commands } of entries)
    for (const command of commands) {
      if (command.session === undefined) continue;
      const { clientId, seq } = command.session;
      if (clientId === last?.clientId && resultBucketOf(seq) === resultBucketOf(last.seq)) continue;
      last = command.session;
      const row = resultsRow(clientId, resultBucketOf(seq));
      // Don't fetch the row of a new bucket: it doesn't exist, and the lookup would cost an engine
      // call.
      if (resultBucketOf(workingSet.session(clientId)?.highest ?? -1) < resultBucketOf(seq))
        workingSet.addFetched(row, undefined);
      else rows.push(row);
    }
  return rows;
}

/** Returns the leading entries that may be passed to `applyBatch` together. */
export function takeBatch<C extends NamedCommand, Entry extends Pick<EntryOf<C>, 'commands'>>(
  machine: StateMachine<C, unknown>,
  entries: readonly Entry[],
): readonly Entry[] {
  const isAlone = (command: C): boolean => {
    const definition = machine.definitionOf(command);
    return definition.isAlone?.(command) === true && !('mayShare' in definition);
  };
  const at = entries.findIndex(({ commands }) => commands.some(isAlone));
  return at < 0 ? entries : entries.slice(0, Math.max(1, at));
}

/** Applies consecutive entries, whose changes are then written together. */
export function* applyBatch<C extends NamedCommand, Result extends object>(
  machine: StateMachine<C, Result>,
  entries: readonly EntryOf<C>[],
  facts: StateFacts,
): RowReads<AppliedBatch<Result>> {
  const workingSet = yield* fetchWorkingSet(machine, entries, facts);
  const bytesMax = workingSet.recordBytes + BATCH_RECORD_BYTES_MAX;
  const beforeMs = decodeTime(workingSet.get(CLOCK_ROW));
  workingSet.logTimeMs = beforeMs;
  const chain = decodeChain(workingSet.get(CHAIN_ROW));
  const { a, b } = chain;
  workingSet.trackChain(chain);
  const results: (readonly (Result | CommandRefusal)[])[] = [];
  const needsOwnBatch = (command: C): boolean =>
    machine.definitionOf(command).mayShare?.(workingSet, command) === false;
  for (const entry of entries) {
    const isAlone = entry.commands.some(needsOwnBatch);
    if (isAlone && results.length > 0) break;
    facts.onEntry?.(entry.index);
    // A new leader's clock starts at the last stamp that it knows; log time must never decrease.
    workingSet.logTimeMs = Math.max(workingSet.logTimeMs, entry.stampMs);
    workingSet.revision = entry.index;
    results.push(yield* applyCommands(machine, workingSet, entry.commands));
    if (workingSet.changesToKeep.length > 0) yield* storeAndTrim(workingSet);
    appendHistory(workingSet);
    if (workingSet.pendingDeletes.length > 0) updatePendingDeletes(workingSet);
    workingSet.endEntry();
    if (isAlone || workingSet.recordBytes > bytesMax) break;
  }
  workingSet.hooks.afterBatch();
  workingSet.endBatch();
  if (chain.a !== a || chain.b !== b) workingSet.putUnchained(CHAIN_ROW, encodeChain(chain));
  const { revision, commandIndex } = workingSet.newestChange;
  if (revision > 0) workingSet.putUnchained(REVISION_ROW, encodePosition(revision, commandIndex));
  if (workingSet.logTimeMs > beforeMs) workingSet.putUnchained(CLOCK_ROW, encodeTime(workingSet.logTimeMs));
  const remainder = storeRemainder(workingSet, workingSet.tasks);
  if (remainder !== undefined && workingSet.author !== undefined)
    workingSet.putUnchained(REMAINDER_AUTHOR_ROW, encode(AUTHOR, workingSet.author));
  return { workingSet, results, remainder, metadata: takeMetadata(workingSet) };
}

function takeMetadata(workingSet: WorkingSet): Metadata {
  return { records: METADATA_ROWS.map((row) => workingSet.get(row)), quotas: workingSet.quotas };
}

/**
 * Applies the next continuation of an unfinished entry. Nobody may read the state between two
 * batches.
 */
export function* applyContinuation<C extends NamedCommand>(
  machine: StateMachine<C, unknown>,
  { revision, changeCount, tasks }: Remainder,
  facts: StateFacts,
  rowsMax = CONTINUATION_ROWS_MAX,
): RowReads<AppliedChanges> {
  const workingSet = yield* fetchWorkingSet(machine, [], facts);
  workingSet.logTimeMs = decodeTime(workingSet.get(CLOCK_ROW));
  workingSet.revision = revision;
  workingSet.firstChangeIndex = changeCount;
  yield* fetchRows(workingSet, [REMAINDER_AUTHOR_ROW]);
  const author = workingSet.get(REMAINDER_AUTHOR_ROW);
  workingSet.author = author && decode(AUTHOR, author);
  const chain = decodeChain(workingSet.get(CHAIN_ROW));
  workingSet.trackChain(chain);
  const left = yield* runTasks(workingSet, tasks, rowsMax);
  yield* workingSet.hooks.afterCommand() ?? [];
  workingSet.hooks.afterBatch();
  appendHistory(workingSet);
  workingSet.endContinuation();
  // Kept changes are stored outside the hash chain and without trimming, so that the state doesn't
  // depend on where this batch ends.
  yield* storeChanges(workingSet);
  workingSet.endEntry();
  workingSet.putUnchained(CHAIN_ROW, encodeChain(chain));
  if (left.length === 0) for (const row of [REMAINDER_ROW, REMAINDER_AUTHOR_ROW]) workingSet.delete(row);
  return { workingSet, remainder: storeRemainder(workingSet, left), metadata: takeMetadata(workingSet) };
}

function storeRemainder(workingSet: WorkingSet, tasks: Remainder['tasks']): Remainder | undefined {
  if (tasks.length === 0) return undefined;
  const changeCount = workingSet.firstChangeIndex + (workingSet.entryChanges.at(-1)?.changes.length ?? 0);
  const remainder = { revision: workingSet.revision, changeCount, tasks };
  workingSet.putUnchained(REMAINDER_ROW, encodeRemainder(remainder));
  return remainder;
}

/** A command with a session is applied only once; a retry gets the first result. */
function* applyCommands<C extends NamedCommand, Result extends object>(
  machine: StateMachine<C, Result>,
  workingSet: WorkingSet,
  commands: readonly Logged<C>[],
): RowReads<(Result | CommandRefusal)[]> {
  const results: (Result | CommandRefusal)[] = [];
  for (const command of commands) {
    workingSet.commandIndex = results.length;
    workingSet.author = command.author;
    // Check the rights before looking for a stored result, since that result may contain values.
    if (command.authRevision !== undefined && haveRightsChanged(workingSet, command.authRevision)) {
      results.push({ status: 'rights-changed' });
      continue;
    }
    const definition = machine.definitionOf(command);
    // First purge the keys that a pending range delete covers, so the command never sees them.
    if (workingSet.pendingDeletes.length > 0)
      for (const key of definition.keys?.(command, workingSet.format) ?? [])
        purgeKey(workingSet, workingSet.order.keyRow(key));
    const tag = command.session;
    const fingerprint = tag === undefined ? 0 : machine.fingerprintOf(command);
    const answer = tag && findAnswer(workingSet, tag, fingerprint);
    if (answer === undefined) {
      for (const key of findExpiredKeys(workingSet, definition.inspects?.(command, workingSet.format)))
        removeKey(workingSet, findKey(workingSet, key), 'expired');
      const outcome = definition.apply(workingSet, command);
      const result = isRowReads(outcome) ? yield* outcome : outcome;
      if (tag !== undefined && machine.isFinal(command, result))
        recordResult(
          workingSet,
          tag,
          fingerprint,
          machine.encodeResult(definition.condense?.(workingSet, result) ?? result),
        );
      results.push(result);
    } else if ('status' in answer) results.push(answer);
    else {
      const kept = machine.decodeResult(yield* answer);
      results.push(
        definition.restore === undefined ? kept : yield* definition.restore(workingSet, command, kept),
      );
    }
    const following = workingSet.hooks.afterCommand();
    if (following !== undefined) yield* following;
  }
  const closing = workingSet.hooks.afterEntry();
  if (closing !== undefined) yield* closing;
  return results;
}
