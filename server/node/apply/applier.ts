/**
 * Applies committed entries to the state machine in batches: reads the rows that they need, applies
 * them, and writes the changes.
 */

import { decodeConfiguration, type Configuration } from '../../../membership/configuration.js';
import { applyBatch, mustApplyAlone, type CommandEntry } from '../../../kv/apply.js';
import { readStamp } from '../../../kv/codec/commands.js';
import { commandsOf } from '../../../kv/codec/batch.js';
import type { CommandResult } from '../../../kv/command.js';
import { REVISION_ROW, readPosition, type CommandPosition } from '../../../kv/keys/etcd-revision.js';
import { FORMAT_ROW, decodeFormat } from '../../../kv/state-format.js';
import { CLOCK_ROW, KEY_COUNT_ROW, PREVIOUS_SINCE_ROW, decodeCount, decodeTime } from '../../../kv/rows.js';
import type { WorkingSet } from '../../../kv/working-set.js';
import type { Applied, StateStore } from '../../../persistence/state-store.js';
import { entryBytes, type Entry, type Index } from '../../../raft/entry.js';
import type { Clock } from '../../common/ports.js';
import type { ChangeListener } from './change-listener.js';
import { runReading, type RowReader } from './reads.js';

export interface AppliedEntry {
  readonly entry: Entry;
  /** The results of its commands, in order; none for an entry without commands. */
  readonly results: readonly CommandResult[];
}

/** The facts about the state that are kept in memory. */
export interface StateSummary {
  readonly keyCount: number;
  /** The log time of the last applied command. */
  readonly logTimeMs: number;
  /** See `kv/state-format.ts`. */
  readonly stateFormat: number;
  /** See `PREVIOUS_SINCE_ROW`; 0: there is none. */
  readonly previousSince: number;
  /** The command that made the latest change, from the second format of the state on. */
  readonly newestChange: CommandPosition;
}

/** Each transaction with reads is a batch of its own, which takes about 50 µs. */
const BATCHES_PER_TURN = 100;

/** Size of the entries in the log. */
export function bytesOf(applied: readonly AppliedEntry[]): number {
  return applied.reduce((sum, { entry }) => sum + entryBytes(entry), 0);
}

export class Applier {
  readonly #store: StateStore;
  readonly #clock: Pick<Clock, 'soon'>;
  readonly #onFailure: (index: Index, error: unknown) => void;
  #applied: Applied;
  #summary: StateSummary = {
    keyCount: 0,
    logTimeMs: 0,
    stateFormat: 1,
    previousSince: 0,
    newestChange: { revision: 0, commandIndex: 0 },
  };
  #commandCount = 0;
  #stopped = false;
  listener: ChangeListener | undefined;

  /**
   * @param applied the position up to which the store is applied
   * @param unappliable called with errors of reading or applying, before they become uncaught
   * exceptions
   */
  constructor(
    store: StateStore,
    applied: Applied,
    clock: Pick<Clock, 'soon'>,
    unappliable: (index: Index, error: unknown) => void = () => undefined,
  ) {
    this.#store = store;
    this.#clock = clock;
    this.#applied = applied;
    this.#onFailure = unappliable;
  }

  /** The position up to which the store is applied; updated with every batch. */
  get applied(): Applied {
    return this.#applied;
  }

  get summary(): StateSummary {
    return this.#summary;
  }

  /** Commands applied since the start. */
  get commandCount(): number {
    return this.#commandCount;
  }

  /** Loads the summary. */
  open(done: () => void): void {
    const rows = [KEY_COUNT_ROW, CLOCK_ROW, FORMAT_ROW, PREVIOUS_SINCE_ROW, REVISION_ROW];
    this.#store.getMany(rows, ([count, clock, format, previousSince, newest]) => {
      this.#reportErrors(this.#applied.index, () =>
        this.#setSummary(count, clock, decodeFormat(format), decodeCount(previousSince), newest),
      );
      done();
    });
  }

  /** To be called when the store was restored from a snapshot and reflects `applied`. */
  reopen(applied: Applied, done: () => void): void {
    this.open(() => {
      this.#applied = applied;
      this.listener?.skipped({});
      done();
    });
  }

  /**
   * Starts no further operation of the store, so that it can be closed. Pending entries are applied
   * after the restart.
   */
  stop(): void {
    this.#stopped = true;
    this.listener?.stopped();
  }

  /** Applies consecutive entries that follow `applied`. Must not be called again before `done`. */
  apply(entries: readonly Entry[], done: (applied: readonly AppliedEntry[]) => void): void {
    const lastIndex = entries.at(-1)?.index ?? this.#applied.index;
    const batches = this.#reportErrors(lastIndex, () => batchesOf(entries));
    const all: AppliedEntry[] = [];
    const next = (at: number): void => {
      const batch = batches[at];
      if (batch === undefined) {
        done(all);
        return;
      }
      this.#applyBatch(batch, (applied) => {
        all.push(...applied);
        // Stopping between two batches is safe, since each has its own applied position.
        const further = (): void => {
          if (!this.#stopped) next(at + 1);
        };
        // Rows in memory are read and written synchronously, so other work needs a turn of the
        // event loop now and then.
        if ((at + 1) % BATCHES_PER_TURN === 0) this.#clock.soon(further);
        else further();
      });
    };
    next(0);
  }

  #applyBatch(batch: Batch, done: (applied: readonly AppliedEntry[]) => void): void {
    const { entries, commandEntries } = batch;
    const index = entries.at(-1)?.index ?? this.#applied.index;
    this.#reportErrors(index, () =>
      runReading(
        this.#readerFor(index),
        applyBatch(commandEntries, this.#summary),
        () => this.#stopped,
        ({ set, results }) => this.#write(batch, set, results, done),
      ),
    );
  }

  /** @param results of the commands of each entry that has any */
  #write(
    { entries }: Batch,
    set: WorkingSet,
    results: readonly (readonly CommandResult[])[],
    done: (applied: readonly AppliedEntry[]) => void,
  ): void {
    const applied = entries.reduce(nextApplied, this.#applied);
    this.#store.write({ applied, ...set.changes() }, () => {
      this.#applied = applied;
      this.#commandCount += results.reduce((sum, ofEntry) => sum + ofEntry.length, 0);
      const [count, clock] = [set.get(KEY_COUNT_ROW), set.get(CLOCK_ROW)];
      this.#setSummary(count, clock, set.format, set.previousSince, set.writtenRecord(REVISION_ROW));
      this.listener?.applied(set.entryChanges);
      let next = 0;
      done(
        entries.map((entry) => ({
          entry,
          results: entry.type === 'command' ? (results[next++] ?? []) : [],
        })),
      );
    });
  }

  /** The store; errors about rows for entries up to `index` are reported. */
  #readerFor(index: Index): RowReader {
    const run = (found: () => void): void => this.#reportErrors(index, found);
    return {
      getHeads: (keys, bytes, found) =>
        this.#store.getHeads(keys, bytes, (values) => run(() => found(values))),
      getMany: (keys, found) => this.#store.getMany(keys, (values) => run(() => found(values))),
      scan: (range, found) => this.#store.scan(range, (scan) => run(() => found(scan))),
    };
  }

  #reportErrors<T>(index: Index, action: () => T): T {
    try {
      return action();
    } catch (error) {
      this.#onFailure(index, error);
      throw error;
    }
  }

  #setSummary(
    count: Buffer | undefined,
    clock: Buffer | undefined,
    stateFormat: number,
    previousSince: number,
    newest: Buffer | undefined,
  ): void {
    const newestChange = newest === undefined ? this.#summary.newestChange : readPosition(newest, 0);
    const [keyCount, logTimeMs] = [decodeCount(count), decodeTime(clock)];
    this.#summary = { keyCount, logTimeMs, stateFormat, previousSince, newestChange };
  }
}

/** Entries whose changes are written together. */
interface Batch {
  readonly entries: readonly Entry[];
  readonly commandEntries: readonly CommandEntry[];
}

function batchesOf(entries: readonly Entry[]): Batch[] {
  const batches: { entries: Entry[]; commandEntries: CommandEntry[] }[] = [];
  let closed = true;
  for (const entry of entries) {
    const commandEntry = entry.type === 'command' ? commandEntryOf(entry) : undefined;
    const alone = commandEntry?.commands.some(mustApplyAlone) === true;
    if (closed || alone) batches.push({ entries: [], commandEntries: [] });
    batches.at(-1)?.entries.push(entry);
    if (commandEntry !== undefined) batches.at(-1)?.commandEntries.push(commandEntry);
    closed = alone;
  }
  return batches;
}

function commandEntryOf({ index, data }: Entry): CommandEntry {
  return { commands: commandsOf(data), index, stampMs: readStamp(data) };
}

function nextApplied(applied: Applied, entry: Entry): Applied {
  const { index, term } = entry;
  const configuration: Configuration | undefined =
    entry.type === 'configuration' ? decodeConfiguration(entry.data) : applied.configuration;
  const configurationIndex = entry.type === 'configuration' ? index : applied.configurationIndex;
  return { index, term, configuration, configurationIndex };
}
