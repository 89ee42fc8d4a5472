/** Reads rows of the state. */

import { shuttingDown } from '../../api/service-error.js';
import { blobRowOf, decodeHeader } from '../../state-machine/kv/layout/records.js';
import { isKeyRow, type Row, type RowBounds } from '../../state-machine/kv/rows.js';
import {
  PENDING_DELETES_ROW,
  decodePendingDeletes,
  deletesThrough,
  findDelete,
  hideDeleted,
  type PendingDelete,
} from '../../state-machine/kv/layout/pending-deletes.js';
import type { Range, Scan, StateRow, StateStore } from '../../persistence/state-store.js';
import type { StoreInternals } from '../internals.js';
import type { RowMeter } from '../queries.js';
import type { Blobs } from './entries.js';

type Values = ReadonlyArray<Buffer | undefined>;

const PAGE = { limit: 1000, bytesMax: 1024 * 1024 };

/** The only thing that a read needs from the host is to wait for an entry to be applied. */
export type ReadInternals = StoreInternals<'whenApplied'>;

const CONTINUED_WAIT_MS = 1000;

/** Waits for the large entry that interrupted a read, so that the read can be repeated. */
export function whenContinued(store: ReadInternals): Promise<unknown> {
  return store.host.whenApplied(store.continuedIndex, CONTINUED_WAIT_MS);
}

/**
 * Leaves out the keys of pending deletes, except in the methods for stored rows. Rejects with
 * `shutting-down` once the store has stopped, since the state may be closed then.
 */
export class StateReads {
  readonly #state: Pick<StateStore, 'scan' | 'getMany'>;
  readonly #store: Pick<StoreInternals, 'isStopped'>;
  readonly #meter: RowMeter | undefined;
  /** The same reads without a meter. */
  readonly unmetered: StateReads;

  constructor(
    state: Pick<StateStore, 'scan' | 'getMany'>,
    store: Pick<StoreInternals, 'isStopped'>,
    metered?: { readonly meter: RowMeter; readonly unmetered: StateReads },
  ) {
    this.#state = state;
    this.#store = store;
    this.#meter = metered?.meter;
    this.unmetered = metered?.unmetered ?? this;
  }

  /** Returns a copy for one call, whose reads wait for the meter and report their rows to it. */
  through(meter: RowMeter): StateReads {
    return new StateReads(this.#state, this.#store, { meter, unmetered: this.unmetered });
  }

  scan(range: Range): Promise<Scan> {
    if (!isKeyRow(range.gte ?? range.gt ?? '')) return this.scanStored(range);
    return this.pendingDeletes().then((pending) => this.scanKeys(range, pending));
  }

  /**
   * The result may reflect part of a large delete that is applied meanwhile; see
   * `Applier.continuedIndex`.
   */
  async scanKeys(range: Range, pending: readonly PendingDelete[]): Promise<Scan> {
    if (pending.length === 0) return this.scanStored(range);
    const entries: StateRow[] = [];
    const { limit, bytesMax, visit: take = (row) => entries.push(row) > 0 } = range;
    let [rows, bytes] = [0, 0];
    const visit = (row: StateRow): boolean => {
      if (findDelete(pending, ...row) !== undefined) return true;
      if (rows >= limit || bytes >= bytesMax) return false;
      rows += 1;
      bytes += row[0].length + row[1].length;
      return take(row);
    };
    return { ...(await this.scanStored({ ...range, limit: Infinity, bytesMax: Infinity, visit })), entries };
  }

  /** @param revision the keys of later deletes are not left out */
  get(rows: readonly Row[], revision = Infinity): Promise<Values> {
    if (!rows.some(isKeyRow)) return this.getStored(rows);
    return this.#getMany([...rows, PENDING_DELETES_ROW], (records) =>
      hideDeleted(deletesThrough(decodePendingDeletes(records.at(-1)), revision), rows, records),
    );
  }

  async pendingDeletes(): Promise<readonly PendingDelete[]> {
    return decodePendingDeletes((await this.getStored([PENDING_DELETES_ROW]))[0]);
  }

  scanStored(range: Range): Promise<Scan> {
    // Hint that the range may start with tombstones: any range may be used as a queue, or begin
    // with a deleted prefix.
    const hinted = isKeyRow(range.gte ?? '') ? { isHead: true, isListing: true, ...range } : range;
    const meter = this.#meter;
    if (meter === undefined) return this.#ask(0, (done) => this.#state.scan(hinted, done));
    const { visit } = range;
    let [rows, bytes] = [0, 0];
    const count = (row: StateRow): boolean => {
      rows += 1;
      bytes += row[0].length + row[1].length;
      return visit?.(row) ?? true;
    };
    return this.#ask(range.limit, (done) =>
      this.#state.scan(visit === undefined ? hinted : { ...hinted, visit: count }, (scan) => {
        if (visit === undefined) for (const row of scan.entries) count(row);
        // An access that finds nothing still takes a seek, and so counts as a row.
        meter.count(Math.max(1, rows), bytes);
        done(scan);
      }),
    );
  }

  getStored(rows: readonly Row[]): Promise<Values> {
    return rows.length === 0 ? this.#ask(0, (done) => done([])) : this.#getMany(rows, (records) => records);
  }

  #getMany(rows: readonly Row[], select: (records: Values) => Values): Promise<Values> {
    return this.#ask(rows.length, (done) =>
      this.#state.getMany(rows, (records) => {
        this.#meter?.count(
          rows.length,
          records.reduce((sum, record) => sum + (record?.length ?? 0), 0),
        );
        done(select(records));
      }),
    );
  }

  /** The blobs that these records refer to. */
  async blobs(records: Values): Promise<Blobs> {
    const all = records
      .map((record) => record && blobRowOf(decodeHeader(record)))
      .filter((row) => row !== undefined);
    // Remove duplicates, or the store would copy a blob once for each request that reads its key.
    const rows = all.length > 1 ? [...new Set(all)] : all;
    const values = await this.get(rows);
    return new Map(rows.map((row, at) => [row, values[at]]));
  }

  async all(bounds: RowBounds): Promise<readonly StateRow[]> {
    const found: StateRow[] = [];
    await this.forEach(bounds, (row) => found.push(row));
    return found;
  }

  /** Holds only one page of the rows in memory. */
  async forEach(bounds: RowBounds, visit: (row: StateRow) => void): Promise<void> {
    await this.visitWhile(bounds, (row) => {
      visit(row);
      return true;
    });
  }

  /** Visits rows, page by page, until `visit` returns false. Resolves with whether it did. */
  async visitWhile({ gte, lt }: RowBounds, visit: (row: StateRow) => boolean): Promise<boolean> {
    for (let range: Range = { gte, lt, ...PAGE }; ;) {
      const { entries, more } = await this.scan(range);
      if (!entries.every((row) => visit(row))) return true;
      const last = entries.at(-1);
      if (!more || last === undefined) return false;
      range = { ...range, gt: last[0] };
    }
  }

  #ask<T>(rowsMax: number, begin: (done: (answer: T) => void) => void): Promise<T> {
    const slot = rowsMax === 0 ? undefined : this.#meter?.waitToRead(rowsMax);
    if (slot !== undefined) return slot.then(() => this.#ask(0, begin));
    return this.#store.isStopped ? Promise.reject(shuttingDown()) : new Promise(begin);
  }
}
