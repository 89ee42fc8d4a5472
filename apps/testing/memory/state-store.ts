/**
 * An in-memory state store with the contract of the one on disk. Completions as in `log-store.ts`.
 */

import { ScanPage, boundsOf, checkApplied } from '../../../persistence/state/range.js';
import type {
  Applied,
  Range,
  RowKey,
  Scan,
  StateBatch,
  StateRestore,
  StateRow,
  StateStore,
  StateView,
} from '../../../persistence/state-store.js';
import { NOTHING_APPLIED, VIEWS_MAX } from '../../../persistence/state-store.js';
import type { Gate } from './gate.js';
import { inFlightGate } from './gate.js';

type Row = StateRow;

/** Survives a restart. Only the store that has it open may change it. */
export interface MemoryStateDisk {
  /** Invariant: ordered by key, each key once. */
  rows: Row[];
  applied: Applied;
}

/** An empty disk. */
export function memoryStateDisk(): MemoryStateDisk {
  return { rows: [], applied: NOTHING_APPLIED };
}

export interface MemoryStateStoreOptions {
  /** Pass it to another store after a restart to recover from it. */
  readonly disk: MemoryStateDisk;
  /** Runs a task later, never synchronously; the tasks of one store run in order. */
  readonly defer: (task: () => void) => void;
}

/** Opens a state on `disk`. Never fails. */
export function openMemoryStateStore(options: MemoryStateStoreOptions): StateStore {
  const { disk } = options;
  const gate = inFlightGate('state', options.defer);
  let writing = false;
  let restoring = false;
  let views = 0;

  return {
    recovered: disk.applied,
    getMany(keys, done) {
      const values = read(disk, keys, Infinity);
      gate.run(() => done(values));
    },
    getHeads(keys, bytes, done) {
      const heads = read(disk, keys, bytes);
      gate.run(() => done(heads));
    },
    write(batch, done) {
      if (writing) throw new Error('write was called before the last one was done');
      if (restoring) throw new Error('write was called during a restore');
      checkApplied(disk.applied, batch);
      const copy: StateBatch = {
        applied: { ...batch.applied },
        puts: batch.puts.map(([key, value]) => copyOf([key, value])),
        deletes: [...batch.deletes],
      };
      gate.run(() => {
        store(disk, copy);
        writing = false;
        done();
      });
      writing = true;
    },
    scan(range, done) {
      const found = scan(disk, range);
      gate.run(() => done(found));
    },
    openView(done, skipped = []) {
      if (views >= VIEWS_MAX) throw new Error(`${VIEWS_MAX} views of the state are open already`);
      const rows = disk.rows.filter(([key]) => !skipped.some(({ gte, lt }) => key >= gte && key < lt));
      const view = viewOf({ rows, applied: disk.applied }, gate, () => (views -= 1));
      gate.run(() => done(view));
      views += 1;
    },
    persist(done) {
      const { index, term } = disk.applied;
      gate.run(() => done({ index, term }));
    },
    beginRestore(done) {
      if (restoring || writing) {
        throw new Error(`beginRestore was called during a ${writing ? 'write' : 'restore'}`);
      }
      const restore = restoreOf(disk, gate, () => (restoring = false));
      gate.run(() => done(restore));
      restoring = true;
    },
    close: () => gate.close(),
  };
}

function read(disk: MemoryStateDisk, keys: readonly RowKey[], bytesMax: number): (Buffer | undefined)[] {
  return keys.map((key) => {
    const row = disk.rows[position(disk.rows, key)];
    return row?.[0] === key ? Buffer.from(row[1].subarray(0, bytesMax)) : undefined;
  });
}

function viewOf(disk: MemoryStateDisk, gate: Gate, closed: () => void): StateView {
  const rows = [...disk.rows];
  let at = 0;
  let open = true;
  const checkOpen = (): void => {
    if (!open) throw new Error('the view is closed');
  };
  return {
    applied: disk.applied,
    next(bytesMax, done) {
      checkOpen();
      const taken: Row[] = [];
      for (let bytes = 0; bytes < bytesMax || taken.length === 0; at += 1) {
        const row = rows[at];
        if (row === undefined) break;
        taken.push(copyOf(row));
        bytes += row[0].length + row[1].length;
      }
      gate.run(() => done(taken));
    },
    close(done) {
      checkOpen();
      open = false;
      gate.run(() => {
        closed();
        done();
      });
    },
  };
}

function restoreOf(disk: MemoryStateDisk, gate: Gate, over: () => void): StateRestore {
  const found: MemoryStateDisk = memoryStateDisk();
  return {
    write(rows, done) {
      const copy = rows.map(copyOf);
      gate.run(() => {
        for (const row of copy) put(found.rows, row);
        done();
      });
    },
    finish(applied, done) {
      gate.run(() => {
        disk.rows = found.rows;
        disk.applied = { ...applied };
        over();
        done();
      });
    },
    abandon(done) {
      gate.run(() => {
        over();
        done();
      });
    },
  };
}

function store(disk: MemoryStateDisk, batch: StateBatch): void {
  const { rows } = disk;
  for (const key of batch.deletes) {
    const at = position(rows, key);
    if (rows[at]?.[0] === key) rows.splice(at, 1);
  }
  for (const [key, value] of batch.puts) put(rows, [key, value]);
  disk.applied = batch.applied;
}

function put(rows: Row[], row: Row): void {
  const at = position(rows, row[0]);
  rows.splice(at, rows[at]?.[0] === row[0] ? 1 : 0, row);
}

function scan(disk: MemoryStateDisk, range: Range): Scan {
  const { from, end } = boundsOf(range);
  const start = position(disk.rows, from);
  const rows = disk.rows.slice(start, end === undefined ? undefined : position(disk.rows, end));
  if (range.reverse === true) rows.reverse();
  const found = new ScanPage(range);
  for (const row of rows) {
    if (!found.take(copyOf(row))) break;
  }
  const { index, term } = disk.applied;
  return { entries: found.entries, more: found.more, applied: { index, term } };
}

/** Position of `key`, or where it would be inserted. */
export function position(rows: readonly Row[], key: RowKey): number {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const row = rows[middle];
    if (row !== undefined && row[0] < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

function copyOf(row: Row): Row {
  return [row[0], Buffer.from(row[1])];
}
