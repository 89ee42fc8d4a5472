/** Reads keys and everything else from the state machine. */

import { ttlLeftMs } from '../../../kv/keys/keys.js';
import {
  ATTACHED_ROWS,
  LEASE_ROWS,
  attachedRows,
  decodeLease,
  idOfLeaseRow,
  keyRowOfAttached,
  leaseKeysRow,
  leaseRow,
} from '../../../kv/keys/leases.js';
import { type Quota, QUOTAS_ROW, decodeQuotas } from '../../../kv/keys/quotas.js';
import { decodeHeader } from '../../../kv/keys/records.js';
import { decodeCount, keyOfRow, keyRow, type KeyRange, type Row } from '../../../kv/rows.js';
import type { Scan, StateStore } from '../../../persistence/state-store.js';
import { entryOf, rangeOf } from './entries.js';
import type { Node } from '../../node/node.js';
import type { Clock } from '../../common/ports.js';
import { etcdRevisionOf } from '../../../kv/keys/etcd-revision.js';
import type { LeaseInfo, ListQuery, ListResult, ReadResult, StoredEntry } from '../service.js';
import { StateReads } from './state-reads.js';

interface PendingRead {
  readonly keys: readonly string[];
  readonly resolve: (result: ReadResult) => void;
  readonly reject: (error: unknown) => void;
}

/** The parts of a node that a reader needs. */
export type ReaderNode = Pick<Node, 'appliedIndex' | 'isStopped' | 'logTimeMs' | 'newestChange'>;

export class Reader {
  readonly state: StateReads;
  readonly #clock: Clock;
  readonly #node: ReaderNode;
  /** Requests of one turn of the event loop, which are read from the store together. */
  #pending: PendingRead[] = [];

  constructor(store: StateStore, clock: Clock, node: ReaderNode) {
    this.state = new StateReads(store, node);
    this.#clock = clock;
    this.#node = node;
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
    try {
      const all = requests.flatMap(({ keys }) => keys);
      const { entries, revision, etcdRevision } = await retryOnMissingBlob(() => this.#read(all));
      let at = 0;
      for (const { keys, resolve } of requests)
        resolve({ entries: entries.slice(at, (at += keys.length)), revision, etcdRevision });
    } catch (error) {
      for (const { reject } of requests) reject(error);
    }
  }

  /** Resolves with the result, or with the row of a blob that is missing. */
  async #read(keys: readonly string[]): Promise<ReadResult | Row> {
    let revision = this.#node.appliedIndex;
    let etcdRevision = etcdRevisionOf(this.#node.newestChange);
    const records = await this.state.get(keys.map(keyRow));
    const blobs = await this.state.blobs(records);
    const logTimeMs = this.#node.logTimeMs();
    const entries: (StoredEntry | undefined)[] = [];
    for (const key of keys) {
      const record = records[entries.length];
      const entry = record && entryOf(key, record, blobs, logTimeMs);
      if (typeof entry === 'string') return entry;
      entries.push(entry);
      // A batch that is being written may be visible already, and is then part of the answer.
      revision = Math.max(revision, entry?.revision ?? 0);
      etcdRevision = Math.max(etcdRevision, entry?.version?.etcdRevision ?? 0);
    }
    return { entries, revision, etcdRevision };
  }

  list(query: ListQuery): Promise<ListResult> {
    return retryOnMissingBlob(async () => {
      const range = rangeOf(query);
      let etcdRevision = etcdRevisionOf(this.#node.newestChange);
      const scan = await this.state.scan(range);
      const page = query.keysOnly ? scan.entries : limitPage(scan.entries, range.bytesMax);
      const blobs = query.keysOnly ? undefined : await this.state.blobs(page.map(([, record]) => record));
      const logTimeMs = this.#node.logTimeMs();
      const entries: StoredEntry[] = [];
      for (const [row, record] of page) {
        const entry = entryOf(keyOfRow(row), record, blobs, logTimeMs);
        if (typeof entry === 'string') return entry;
        entries.push(entry);
        etcdRevision = Math.max(etcdRevision, entry.version?.etcdRevision ?? 0);
      }
      const more = scan.more || page.length < scan.entries.length;
      return { entries, more, revision: scan.applied.index, etcdRevision };
    });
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
    const visible = new Map<number, number>();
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
    id: number,
    probed?: readonly KeyRange[],
  ): Promise<(LeaseInfo & { readonly keys: readonly string[] }) | undefined> {
    const [record, count] = await this.state.get([leaseRow(id), leaseKeysRow(id)]);
    if (record === undefined) return undefined;
    const lease = this.#leaseOf(id, record, count);
    const firstIn = async (range: KeyRange): Promise<Scan['entries']> =>
      (await this.state.scan({ ...attachedRows(id, range), limit: 1, bytesMax: 1 })).entries;
    const attached =
      probed === undefined || lease.keyCount <= probed.length
        ? await this.state.all(attachedRows(id))
        : (await Promise.all(probed.map(firstIn))).flat();
    return { ...lease, keys: attached.map(([row]) => keyOfRow(keyRowOfAttached(row))) };
  }

  #leaseOf(id: number, record: Buffer, count: Buffer | undefined): LeaseInfo {
    const { ttlMs, deadlineMs } = decodeLease(record);
    const left = ttlLeftMs(deadlineMs, this.#node.logTimeMs()) ?? 0;
    return { id, ttlMs, ttlLeftMs: left, keyCount: decodeCount(count) };
  }
}

/**
 * Reads again after a blob was missing because its key was written after the record was read: the
 * new record refers to another blob. Otherwise the state is damaged.
 */
async function retryOnMissingBlob<Result extends object>(read: () => Promise<Result | Row>): Promise<Result> {
  let found = await read();
  for (const missed = new Set<Row>(); typeof found === 'string'; found = await read()) {
    if (missed.has(found)) throw new Error('a key refers to a value that is gone');
    missed.add(found);
  }
  return found;
}

/** The rows up to the one that reaches `bytesMax`, including blobs. */
function limitPage(rows: Scan['entries'], bytesMax: number): Scan['entries'] {
  let bytes = 0;
  const last = rows.findIndex(([row, record]) => {
    bytes += row.length + decodeHeader(record).valueBytes;
    return bytes >= bytesMax;
  });
  return last < 0 ? rows : rows.slice(0, last + 1);
}
