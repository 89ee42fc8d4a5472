/**
 * An in-memory log with the contract of the one on disk. Every completion goes through the injected
 * `defer`, so that a simulator controls when a disk write completes and what a crash loses. An
 * append is on the "disk" once its task has run; a task that never runs is a lost write.
 */

import type { Entry, HardState, Position, Snapshot } from '../../../raft/entry.js';
import { decodeConfiguration } from '../../../membership/configuration.js';
import { bytesOfEntries, entryBytes, ORIGIN } from '../../../raft/entry.js';
import { inFlightGate } from './gate.js';
import { LogLedger } from '../../../persistence/log/log-ledger.js';
import type { LogShape } from '../../../persistence/log/log-shape.js';
import { checkRead, shapeAfter, withCommittedBase } from '../../../persistence/log/log-shape.js';
import type { LogBatch, LogStore, RecoveredLog } from '../../../persistence/log-store.js';

/** Survives a restart. Only the store that has it open may change it. */
export interface MemoryLogDisk {
  /** Invariant: the entry with index i is at i - 1 - base.index. */
  readonly entries: Entry[];
  base: Position & Partial<Snapshot>;
  hardState: HardState | undefined;
}

/** An empty disk. */
export function memoryLogDisk(): MemoryLogDisk {
  return { entries: [], base: ORIGIN, hardState: undefined };
}

export interface MemoryLogStoreOptions {
  /** Pass it to another store after a restart to recover from it. */
  readonly disk: MemoryLogDisk;
  /** As in `LogFilesOptions`. */
  readonly tailBytesMax: number;
  /** Runs a task later, never synchronously; the tasks of one store run in order. */
  readonly defer: (task: () => void) => void;
}

/** Opens a log on `disk`. Never fails; for `recovered`, see `LogStore`. */
export function openMemoryLogStore(options: MemoryLogStoreOptions): {
  store: LogStore;
  recovered: RecoveredLog;
} {
  const { disk, tailBytesMax } = options;
  const tail = boundedTail(tailBytesMax);
  for (const entry of disk.entries) tail.push(copyOf(entry));
  const { configuration, configurationIndex = 0 } = disk.base;
  const base = { index: disk.base.index, term: disk.base.term };
  const configurations = configuration === undefined ? [] : [{ index: configurationIndex, configuration }];
  for (const { type, index, data } of disk.entries)
    if (type === 'configuration') configurations.push({ index, configuration: decodeConfiguration(data) });
  const bytes = bytesOfEntries(disk.entries);
  const empty: LogShape = { base, lastIndex: base.index, termRuns: [], hardState: undefined };
  const found = { entries: disk.entries, ...(disk.hardState && { hardState: disk.hardState }) };
  const shape = withCommittedBase(shapeAfter(empty, found));
  return {
    store: logStore(options, shape),
    recovered: { ...shape, configurations, bytes, tail: tail.entries() },
  };
}

function logStore(options: MemoryLogStoreOptions, recovered: LogShape): LogStore {
  const { disk } = options;
  const gate = inFlightGate('log', options.defer);
  const ledger = new LogLedger(recovered);

  return {
    append(batch, done) {
      const complete = ledger.append(batch);
      const copy: LogBatch = { ...batch, entries: batch.entries.map(copyOf) };
      gate.run(() => {
        store(disk, copy);
        complete();
        done();
      });
    },
    read(from, to, bytesMax, done) {
      checkRead(ledger.shape, from, to);
      const entries: Entry[] = [];
      let bytes = 0;
      for (const entry of disk.entries.slice(from - 1 - disk.base.index, to - disk.base.index)) {
        bytes += entry.data.length;
        if (bytes > bytesMax && entries.length > 0) break;
        entries.push(copyOf(entry));
      }
      gate.run(() => done(entries));
    },
    compact(base, done) {
      const complete = ledger.compact(base);
      gate.run(() => {
        disk.entries.splice(0, base.index - disk.base.index);
        disk.base = { ...base };
        complete();
        done();
      });
    },
    reset(base, given, done) {
      const { hardState, complete } = ledger.reset(base, given);
      gate.run(() => {
        disk.entries.length = 0;
        disk.base = { ...base };
        disk.hardState = hardState;
        complete();
        done();
      });
    },
    close: () => gate.close(),
  };
}

function store(disk: MemoryLogDisk, batch: LogBatch): void {
  const first = batch.entries[0];
  if (first !== undefined) disk.entries.length = first.index - 1 - disk.base.index;
  for (const entry of batch.entries) disk.entries.push(entry);
  if (batch.hardState !== undefined) disk.hardState = batch.hardState;
}

/** Buffers of the caller and those on the "disk" must not be shared. */
function copyOf(entry: Entry): Entry {
  return { ...entry, data: Buffer.from(entry.data) };
}

export interface Tail {
  push(entry: Entry): void;
  /** The entries that fit; empty when not even the last one does. */
  entries(): readonly Entry[];
}

/**
 * Collects the newest entries while a log is read from its start.
 * @param bytesMax as `entryBytes` counts it
 */
export function boundedTail(bytesMax: number): Tail {
  let entries: Entry[] = [];
  let bytes = 0;
  // `Array.shift` moves a long array every time, so the removed entries are cut off in batches.
  let head = 0;
  return {
    push(entry) {
      entries.push(entry);
      bytes += entryBytes(entry);
      for (let first = entries[head]; bytes > bytesMax && first !== undefined; first = entries[head]) {
        bytes -= entryBytes(first);
        head += 1;
      }
      if (head > 1024 && head * 2 > entries.length) {
        entries = entries.slice(head);
        head = 0;
      }
    },
    entries: () => entries.slice(head),
  };
}
