/** Reads the stored keys. The gets of one turn of the event loop share one read of the state. */

import { blobRowOf, decodeHeader } from '../../state-machine/kv/layout/records.js';
import { keyRow } from '../../state-machine/kv/key-order.js';
import type { StateStore } from '../../persistence/state-store.js';
import { createListings, type Listings } from '../counts/range-counter.js';
import type { StoreHost } from '../host.js';
import { decodeEntry, retryOnMissingBlob, type Blobs, type MissingBlob } from './entries.js';
import type { ListResult, ReadResult, RowMeter, StoredEntry } from '../queries.js';
import { RangeReader, type RangeQuery } from './range-reader.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { StateReads, whenContinued, type ReadInternals } from './state-reads.js';

interface PendingRead {
  readonly keys: readonly string[];
  readonly resolve: (result: ReadResult) => void;
  readonly reject: (error: unknown) => void;
}

/** The size limit of the values that are read together. A single request may exceed it. */
export const BATCH_BYTES_MAX = 64 * 1024 * 1024;

/**
 * The batch's values are too large, so its requests must be read in this many consecutive parts.
 */
interface TooLarge {
  readonly partCount: number;
}

export class Reader {
  readonly state: StateReads;
  readonly #clock: StoreHost['clock'];
  readonly store: ReadInternals;
  readonly #listings: Listings;
  /** Requests of one turn of the event loop, which are read from the store together. */
  #pending: PendingRead[] = [];

  constructor(
    state: StateStore | StateReads,
    clock: StoreHost['clock'],
    store: ReadInternals,
    listings = createListings(),
  ) {
    this.state = state instanceof StateReads ? state : new StateReads(state, store);
    this.#clock = clock;
    this.store = store;
    this.#listings = listings;
  }

  /** A reader for one call, all of whose accesses pass the meter. */
  through(meter: RowMeter | undefined): Reader {
    if (meter === undefined) return this;
    return new Reader(this.state.through(meter), this.#clock, this.store, this.#listings);
  }

  get(keys: readonly string[]): Promise<ReadResult> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ keys, resolve, reject });
      if (this.#pending.length === 1) this.#clock.soon(() => this.#flush());
    });
  }

  #flush(): void {
    const requests = this.#pending;
    this.#pending = [];
    void this.#answer(requests);
  }

  async #answer(requests: readonly PendingRead[]): Promise<void> {
    try {
      const all: string[] = [];
      for (const { keys } of requests) for (const key of keys) all.push(key);
      const read = await retryOnMissingBlob(() => this.#read(all, requests.length > 1));
      if ('partCount' in read) {
        const length = Math.ceil(requests.length / read.partCount);
        for (let at = 0; at < requests.length; at += length)
          await this.#answer(requests.slice(at, at + length));
        return;
      }
      const { entries, revision, etcdRevision } = read;
      let at = 0;
      for (const { keys, resolve } of requests)
        resolve({ entries: entries.slice(at, (at += keys.length)), revision, etcdRevision });
    } catch (error) {
      for (const { reject } of requests) reject(error);
    }
  }

  async #read(keys: readonly string[], maySplit: boolean): Promise<ReadResult | MissingBlob | TooLarge> {
    let revision = this.store.appliedIndex;
    let etcdRevision = etcdRevisionOf(this.store.newestChange);
    const records = await this.state.get(keys.map(keyRow));
    // If a large entry was applied during the read, the read saw its deletions, and `revision`
    // would be too old for the result. So read again.
    if (this.store.continuedIndex > revision) {
      await whenContinued(this.store);
      return this.#read(keys, maySplit);
    }
    const partCount = maySplit ? Math.ceil(sumValueBytes(records) / BATCH_BYTES_MAX) : 1;
    if (partCount > 1) return { partCount };
    const blobs = records.some(hasBlob) ? await this.state.blobs(records) : NO_BLOBS;
    const now = this.store.now();
    const entries: (StoredEntry | undefined)[] = [];
    for (const key of keys) {
      const record = records[entries.length];
      const entry = record && decodeEntry(key, record, blobs, now);
      if (entry !== undefined && 'missingBlob' in entry) return entry;
      entries.push(entry);
      // A batch that is being written may be visible already, and is then part of the answer.
      revision = Math.max(revision, entry?.revision ?? 0);
      etcdRevision = Math.max(etcdRevision, entry?.version?.etcdRevision ?? 0);
    }
    return { entries, revision, etcdRevision };
  }

  list(query: RangeQuery): Promise<ListResult> {
    return new RangeReader(this.state, this.store, this.#listings).list(query);
  }
}

const NO_BLOBS: Blobs = new Map();

function hasBlob(record: Buffer | undefined): boolean {
  return record !== undefined && blobRowOf(decodeHeader(record)) !== undefined;
}

function sumValueBytes(records: ReadonlyArray<Buffer | undefined>): number {
  let bytes = 0;
  for (const record of records) if (record !== undefined) bytes += decodeHeader(record).valueBytes;
  return bytes;
}
