/** Reads the rows that commands need, while keeping no more of them in memory than necessary. */

import { rowsToFetch, dependentRowsToFetch, mustApplyAlone, type PrefixRows } from '../../../kv/apply.js';
import type { Command } from '../../../kv/command.js';
import { fetchSteps } from '../../../kv/compare-txn/apply.js';
import type { CompareTxnCommand } from '../../../kv/compare-txn/command.js';
import { PREFIX_KEYS_MAX, PREFIX_KEY_BYTES_MAX, PREFIX_VALUE_BYTES_MAX } from '../../../kv/command.js';
import { attachedRows, keyRowOfAttached } from '../../../kv/keys/leases.js';
import { decodeHeader, headerOf } from '../../../kv/keys/records.js';
import type { KeyRange, Row, RowBounds } from '../../../kv/rows.js';
import { RECORD_HEADER_BYTES_MAX, isKeyRow, keyRow, prefixRows, rangeRows } from '../../../kv/rows.js';
import { keysReadBy, readBytesMax } from '../../../kv/txn.js';
import { WorkingSet } from '../../../kv/working-set.js';
import type { Scan, StateStore } from '../../../persistence/state-store.js';

/** Rows per read, to limit the values in memory until they are reduced to their headers. */
const READ_ROWS_MAX = 256;
/** A page of the rows with a prefix; small, since it is decoded in one turn of the event loop. */
const PAGE = { limit: 1000, bytesMax: 1024 * 1024 };

export interface Reads {
  readonly set: WorkingSet;
  /** See `CommandEntry`. */
  readonly prefixRows?: PrefixRows;
}

export type RowReader = Pick<StateStore, 'getHeads' | 'getMany' | 'scan'>;

export interface ReadsOptions {
  readonly store: RowReader;
  /** When true, no operation of the store may be started any more, and `done` is never called. */
  readonly isStopped: () => boolean;
  /** The history keeps previous values, so keys are read with their values. */
  readonly keepsPrevious: boolean;
}

/** A command that `mustApplyAlone` is the only one in its batch. */
export function readFor(
  options: ReadsOptions,
  commands: readonly Command[],
  done: (reads: Reads) => void,
): void {
  const rows = rowsToFetch(commands);
  readRows(options, rows, fullRowsOf(commands), (values) => {
    const set = new WorkingSet(rows, values);
    fetchAll(options, set, dependentRowsToFetch(set, commands), () => {
      const [command] = commands;
      const take = (found: readonly RowHeader[] | 'too-many'): void => {
        if (found === 'too-many') {
          done({ set, prefixRows: found });
          return;
        }
        for (const [row, header] of found) set.addFetched(row, header);
        fetchAll(options, set, set.missingLeaseRows(), () =>
          done({ set, prefixRows: found.map(([row]) => row) }),
        );
      };
      if (command?.op === 'delete-prefix' || command?.op === 'quota')
        readRange(options, prefixRows(command.prefix), { keys: 0, keyBytes: 0, valueBytes: 0 }, take);
      else if (command?.op === 'compare-txn' && mustApplyAlone(command)) readTxn(options, command, set, done);
      else if (command?.op === 'end-lease') readAttached(options, command.id, take);
      else done({ set });
    });
  });
}

/** Each step depends on what the one before it has found. */
function readTxn(
  options: ReadsOptions,
  command: CompareTxnCommand,
  set: WorkingSet,
  done: (reads: Reads) => void,
): void {
  const steps = fetchSteps(set, command);
  const total = { keys: 0, keyBytes: 0, valueBytes: 0 };
  const next = (): void => {
    const { value: step } = steps.next();
    if (step === undefined) fetchAll(options, set, set.missingLeaseRows(), () => done({ set }));
    else fetchAll(options, set, step.rows ?? [], () => readRanges(step.ranges ?? [], 0));
  };
  const readRanges = (ranges: readonly KeyRange[], at: number): void => {
    const range = ranges[at];
    if (range === undefined) {
      next();
      return;
    }
    readRange(options, rangeRows(range), total, (found) => {
      if (found === 'too-many') {
        done({ set, prefixRows: found });
        return;
      }
      set.addFetchedRange(range, found);
      readRanges(ranges, at + 1);
    });
  };
  next();
}

function fetchAll(
  { store, isStopped }: ReadsOptions,
  set: WorkingSet,
  rows: readonly Row[],
  done: () => void,
): void {
  if (rows.length === 0) {
    done();
    return;
  }
  store.getMany(rows, (records) => {
    if (isStopped()) return;
    rows.forEach((row, at) => set.addFetched(row, records[at]));
    done();
  });
}

/** The rows to read whole, up to a total size; later ones are not requested (`applyTxn`). */
interface FullRows {
  readonly rows: ReadonlySet<Row>;
  readonly bytesMax: number;
}

function fullRowsOf([command]: readonly Command[]): FullRows {
  if (command?.op !== 'txn') return { rows: new Set(), bytesMax: 0 };
  return { rows: new Set(keysReadBy(command).map(keyRow)), bytesMax: readBytesMax(command) };
}

function readRows(
  { store, isStopped, keepsPrevious }: ReadsOptions,
  rows: readonly Row[],
  wanted: FullRows,
  done: (values: readonly (Buffer | undefined)[]) => void,
): void {
  const values: (Buffer | undefined)[] = [];
  let wholeBytes = 0;
  const keep = (row: Row, record: Buffer | undefined): Buffer | undefined => {
    if (record === undefined || keepsPrevious || !isKeyRow(row)) return record;
    if (wholeBytes > wanted.bytesMax || !wanted.rows.has(row)) return headerOf(record);
    wholeBytes += decodeHeader(record).valueBytes;
    return record;
  };
  const next = (): void => {
    const chunk = rows.slice(values.length, values.length + READ_ROWS_MAX);
    const take = (records: readonly (Buffer | undefined)[]): void => {
      if (isStopped()) return;
      chunk.forEach((row, at) => values.push(keep(row, records[at])));
      if (values.length < rows.length) next();
      else done(values);
    };
    if (wanted.rows.size === 0 && !keepsPrevious) store.getHeads(chunk, RECORD_HEADER_BYTES_MAX, take);
    else store.getMany(chunk, take);
  };
  next();
}

type RowHeader = readonly [row: Row, header: Buffer];

/**
 * Passes on a range page by page, while `take` returns true. Nothing is written to the store
 * meanwhile, so all pages are of the same view.
 */
function readPages(
  { store, isStopped }: ReadsOptions,
  { gte, lt }: RowBounds,
  take: (entries: Scan['entries']) => boolean,
  done: () => void,
): void {
  const next = (from: { readonly gte: Row } | { readonly gt: Row }): void =>
    store.scan({ ...from, lt, ...PAGE }, ({ entries, more }) => {
      if (isStopped()) return;
      const isEnough = !take(entries);
      const last = entries.at(-1);
      if (isEnough || !more || last === undefined) done();
      else next({ gt: last[0] });
    });
  if (gte < lt) next({ gte });
  else done();
}

/** The keys that are attached to a lease. */
function readAttached(options: ReadsOptions, id: number, done: (rows: readonly RowHeader[]) => void): void {
  const rows: Row[] = [];
  const take = (entries: Scan['entries']): boolean => {
    for (const [row] of entries) rows.push(keyRowOfAttached(row));
    return true;
  };
  readPages(options, attachedRows(id), take, () =>
    readRows(options, rows, fullRowsOf([]), (records) =>
      done(records.flatMap((record, at) => (record === undefined ? [] : [[rows[at] ?? '', record]]))),
    ),
  );
}

/** The running total of the ranges that one command has read. */
interface Total {
  keys: number;
  keyBytes: number;
  valueBytes: number;
}

/** The keys of a range; adds them to `total`. */
function readRange(
  options: ReadsOptions,
  range: RowBounds,
  total: Total,
  done: (rows: readonly RowHeader[] | 'too-many') => void,
): void {
  const found: RowHeader[] = [];
  const isTooMuch = (): boolean =>
    total.keys > PREFIX_KEYS_MAX ||
    total.keyBytes > PREFIX_KEY_BYTES_MAX ||
    total.valueBytes > PREFIX_VALUE_BYTES_MAX;
  const take = (entries: Scan['entries']): boolean => {
    for (const [row, record] of entries) {
      total.keys += 1;
      total.keyBytes += row.length;
      total.valueBytes += decodeHeader(record).valueBytes;
      found.push([row, options.keepsPrevious ? record : headerOf(record)]);
    }
    return !isTooMuch();
  };
  readPages(options, range, take, () => done(isTooMuch() ? 'too-many' : found));
}
