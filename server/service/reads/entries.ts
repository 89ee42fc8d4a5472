/** Converts rows of the state to entries of the service. */

import { ttlLeftMs } from '../../../kv/keys/keys.js';
import { etcdRevisionOf } from '../../../kv/keys/etcd-revision.js';
import { blobRowOf, decodeHeader, decodeMetadata, inlineValue } from '../../../kv/keys/records.js';
import { keyRow, prefixRows, type Row } from '../../../kv/rows.js';
import type { Range } from '../../../persistence/state-store.js';
import type { KeyVersion, ListQuery, StoredEntry } from '../service.js';

/** Blobs by row; undefined if it was no longer there. */
export type Blobs = ReadonlyMap<Row, Buffer | undefined>;

const NOT_READ = Buffer.alloc(0);

/**
 * The entry of a record, or the row of its blob if that is missing. Without `blobs`, they are not
 * read; without `logTimeMs`, the remaining time is left out.
 */
export function entryOf(
  key: string,
  record: Buffer,
  blobs: Blobs | undefined,
  logTimeMs?: number,
): StoredEntry | Row {
  const header = decodeHeader(record);
  const { revision, deadlineMs } = header;
  const row = blobRowOf(header);
  const value = row === undefined ? inlineValue(record) : blobs === undefined ? NOT_READ : blobs.get(row);
  if (value === undefined) return row ?? '';
  const ttlMs = logTimeMs === undefined ? undefined : ttlLeftMs(deadlineMs, logTimeMs);
  const entry = { key, value, revision, version: versionOfRecord(revision, record) };
  return ttlMs === undefined ? entry : { ...entry, ttlMs };
}

/** The version in the record of a key that was written at this revision. */
export function versionOfRecord(revision: number, record: Buffer): KeyVersion {
  const { commandIndex, created, version, lease } = decodeMetadata(record);
  const etcdRevision = etcdRevisionOf({ revision, commandIndex });
  return { etcdRevision, etcdCreateRevision: etcdRevisionOf(created), version, lease };
}

/** The rows of the query: keys with the prefix, from `start` to `end`, and beyond `after`. */
export function rangeOf(query: ListQuery): Range {
  const { prefix = '', start = '', end, after, reverse, limit, bytesMax } = query;
  const rows = prefixRows(prefix);
  const first = keyRow(start);
  const ends = [end, reverse ? after : undefined].flatMap((key) => (key === undefined ? [] : keyRow(key)));
  return {
    reverse,
    limit,
    bytesMax,
    gte: first > rows.gte ? first : rows.gte,
    lt: ends.reduce((least, row) => (row < least ? row : least), rows.lt),
    ...(after !== undefined && !reverse && { gt: keyRow(after) }),
  };
}
