/** Reads keys and everything else from the state machine. */

import type { LeaseId } from '../../kv/codec/integers.js';
import type { KeyRange } from '../../kv/key-order.js';
import { timeLeftMs } from '../../kv/keys/deadlines.js';
import {
  ATTACHED_ROWS,
  LEASE_ROWS,
  attachedRows,
  decodeLease,
  idOfLeaseRow,
  keyRowOfAttached,
  leaseKeysRow,
  leaseRow,
} from '../../kv/keys/leases.js';
import { decodeHeader } from '../../kv/keys/records.js';
import { type Quota, QUOTAS_ROW, decodeQuotas } from '../../kv/keys/quotas.js';
import { decodeCount, type Row } from '../../kv/rows.js';
import { keyOrderOf } from '../../kv/state-format.js';
import type { Scan, StateStore } from '../../persistence/state-store.js';
import { decodeEntry, retryOnMissingBlob, type MissingBlob } from './entries.js';
import type { LeaseInfo, ListQuery, ListResult, ReadResult, StoredEntry } from '../queries.js';
import { RangeReader } from './range-reader.js';
import type { Clock } from '../../server/common/ports.js';
import { etcdRevisionOf } from '../../kv/keys/etcd-revision.js';
import { StateReads, whenContinued, type ReaderNode } from './state-reads.js';

interface PendingRead {
  readonly keys: readonly string[];
  readonly resolve: (result: ReadResult) => void;
  readonly reject: (error: unknown) => void;
}

/** The values that are read together, unless they belong to one request. */
export const BATCH_BYTES_MAX = 64 * 1024 * 1024;

const ROWS_PER_READ = 1000;

/** The requests of a batch must be read in this many parts, one after the other. */
interface TooLarge {
  readonly partCount: number;
}

export class Reader {
  readonly state: StateReads;
  readonly #clock: Clock;
  readonly #node: ReaderNode;
  readonly #ranges: RangeReader;
  /** Requests of one turn of the event loop, which are read from the store together. */
  #pending: PendingRead[] = [];

  constructor(store: StateStore, clock: Clock, node: ReaderNode) {
    this.state = new StateReads(store, node);
    this.#clock = clock;
    this.#node = node;
    this.#ranges = new RangeReader(this.state, node);
  }

  get(keys: readonly string[]): Promise<ReadResult> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ keys, resolve, reject });
      if (this.#pending.length === 1) this.#clock.soon(() => void this.#flush());
    });
  }

  async #flush(): Promise<void> {
    const requests = this.#pending;
    this.#pending = [];
    await this.#answer(requests);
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
    let revision = this.#node.appliedIndex;
    let etcdRevision = etcdRevisionOf(this.#node.newestChange);
    const { stateFormat } = this.#node;
    const records = await this.state.get(keys.map(keyOrderOf(stateFormat).keyRow));
    // An upgrade of the state may have moved the rows. And a read that has waited for a large entry
    // sees its deletions, which no record would show in the revision.
    if (this.#node.stateFormat !== stateFormat || this.#node.continuedIndex > revision) {
      await whenContinued(this.#node);
      return this.#read(keys, maySplit);
    }
    const partCount = maySplit ? Math.ceil(sumValueBytes(records) / BATCH_BYTES_MAX) : 1;
    if (partCount > 1) return { partCount };
    const blobs = await this.state.blobs(records);
    const now = this.#node.now();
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

  list(query: ListQuery): Promise<ListResult> {
    return this.#ranges.list(query);
  }

  async quotas(): Promise<readonly Quota[]> {
    const [record] = await this.state.get([QUOTAS_ROW]);
    return decodeQuotas(record);
  }

  /** By id; see `Service.leases`. */
  async leases(isVisible?: (key: string) => boolean): Promise<readonly LeaseInfo[]> {
    const rows = await this.state.all(LEASE_ROWS);
    const counts = await this.state.get(rows.map(([row]) => leaseKeysRow(idOfLeaseRow(row))));
    const all = rows.map(([row, record], at) => this.#leaseOf(idOfLeaseRow(row), record, counts[at]));
    if (isVisible === undefined) return all;
    const { keyOfRow } = keyOrderOf(this.#node.stateFormat);
    const visible = new Map<LeaseId, number>();
    await this.state.forEach(ATTACHED_ROWS, ([row]) => {
      const id = idOfLeaseRow(row);
      if (isVisible(keyOfRow(keyRowOfAttached(row)))) visible.set(id, (visible.get(id) ?? 0) + 1);
    });
    return all
      .map((lease) => ({ ...lease, keyCount: visible.get(lease.id) ?? 0 }))
      .filter(({ keyCount }) => keyCount > 0);
  }

  /** With its keys, in order; undefined if there is no such lease. See `Service.lease`. */
  async lease(
    id: LeaseId,
    probed?: readonly KeyRange[],
  ): Promise<(LeaseInfo & { readonly keys: readonly string[] }) | undefined> {
    const hadPending = this.#node.pendingDeletes.length > 0;
    const [record, count] = await this.state.get([leaseRow(id), leaseKeysRow(id)]);
    if (record === undefined) return undefined;
    const lease = this.#leaseOf(id, record, count);
    const order = keyOrderOf(this.#node.stateFormat);
    const firstIn = async (range: KeyRange): Promise<Scan['entries']> =>
      (await this.state.scan({ ...attachedRows(id, range, order), limit: 1, bytesMax: 1 })).entries;
    const attached =
      probed === undefined || lease.keyCount <= probed.length
        ? await this.state.all(attachedRows(id))
        : (await Promise.all(probed.map(firstIn))).flat();
    const { keyOfRow } = keyOrderOf(this.#node.stateFormat);
    const rows = attached.map(([row]) => keyRowOfAttached(row));
    // Rights are probed by a few keys, which must stand for their ranges even if they are deleted.
    if (probed !== undefined || !hadPending) return { ...lease, keys: rows.map(keyOfRow) };
    const keys = (await this.#dropDeleted(rows)).map(keyOfRow);
    return { ...lease, keyCount: keys.length, keys };
  }

  /** A key of a pending delete stays attached until it is purged. */
  async #dropDeleted(rows: readonly Row[]): Promise<Row[]> {
    const live: Row[] = [];
    for (let from = 0; from < rows.length; from += ROWS_PER_READ) {
      const some = rows.slice(from, from + ROWS_PER_READ);
      const records = await this.state.get(some);
      live.push(...some.filter((_, at) => records[at] !== undefined));
    }
    return live;
  }

  #leaseOf(id: LeaseId, record: Buffer, count: Buffer | undefined): LeaseInfo {
    const { ttlMs, deadlineMs } = decodeLease(record);
    const left = timeLeftMs(deadlineMs, this.#node.now()) ?? 0;
    return { id, ttlMs, ttlLeftMs: left, keyCount: decodeCount(count) };
  }
}

function sumValueBytes(records: ReadonlyArray<Buffer | undefined>): number {
  let bytes = 0;
  for (const record of records) if (record !== undefined) bytes += decodeHeader(record).valueBytes;
  return bytes;
}
