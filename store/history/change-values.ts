/** Lists the changes of `h` rows, and fetches the records and blobs of those that are wanted. */

import {
  countChangesBefore,
  decodeChangeRow,
  isFormat5,
  revisionOfHistoryRow,
  type StoredChange,
} from '../../state-machine/kv/layout/change-rows.js';
import { decodeVersion, versionRow } from '../../state-machine/kv/layout/version-rows.js';
import { keyOfRow } from '../../state-machine/kv/key-order.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import {
  INLINE_BYTES_MAX,
  blobRowOf,
  decodeHeader,
  identifyRecord,
  inlineValue,
  type RecordId,
} from '../../state-machine/kv/layout/records.js';
import { decodeChanges, type HistoryChange } from '../../state-machine/kv/older-formats/history.js';
import type { Row } from '../../state-machine/kv/rows.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { WatchChange } from '../changes.js';
import { decodeEntry } from '../reads/entries.js';
import type { StateReads } from '../reads/state-reads.js';
import type { Erasures } from './erasures.js';

export interface ListedChange {
  readonly key: string;
  readonly revision: number;
  readonly etcdRevision: number;
  /** The change's number within its revision, from 1. */
  readonly n: number;
  readonly valueBytes: number;
  readonly previousBytes: number;
  /** A change of format 4 contains its records. */
  readonly stored: StoredChange | HistoryChange;
}

const NO_RECORD = Buffer.alloc(0);

export function listChanges([row, record]: StateRow): ListedChange[] {
  const revision = revisionOfHistoryRow(row);
  const before = countChangesBefore(row);
  const changes = isFormat5(record) ? decodeChangeRow(record) : decodeChanges(revision, record);
  return changes.map((stored, at) => {
    const etcdRevision = etcdRevisionOf({ revision, commandIndex: stored.commandIndex ?? 0 });
    const place = { revision, etcdRevision, n: before + at + 1, stored };
    if ('keyRow' in stored) {
      const { keyRow, written, replaced } = stored;
      return {
        key: keyOfRow(keyRow),
        valueBytes: written?.valueBytes ?? 0,
        previousBytes: replaced?.valueBytes ?? 0,
        ...place,
      };
    }
    // A row of format 1 does not tell the size of a blob.
    const valueBytes = stored.record
      ? measureValue(stored.record)
      : (stored.value?.length ?? INLINE_BYTES_MAX);
    return { key: stored.key, valueBytes, previousBytes: measureValue(stored.previous), ...place };
  });
}

function measureValue(record: Buffer | undefined): number {
  return record === undefined || record.length === 0 ? 0 : decodeHeader(record).valueBytes;
}

/** One result for each change; undefined if one of its rows has been deleted. */
export async function fetchValues(
  state: StateReads,
  listed: readonly ListedChange[],
  withPrevious: boolean,
  erasures: Erasures,
): Promise<(WatchChange | undefined)[]> {
  const records = await fetchRecords(state, listed, withPrevious);
  const changes = listed.map(({ key, stored }) =>
    'keyRow' in stored ? addRecords(key, stored, records, withPrevious) : stored,
  );
  const blobRows = changes.flatMap((change) =>
    change === undefined ? [] : listBlobRows(change, withPrevious),
  );
  const values = await state.get(blobRows);
  const blobs = new Map(blobRows.map((row, at) => [row, values[at]]));
  return changes.map((found) => {
    if (found === undefined) return undefined;
    const { blobRow, previous, ...rest } = found;
    const value = blobRow === undefined ? undefined : blobs.get(blobRow);
    if (blobRow !== undefined && value === undefined) return undefined;
    const change = value === undefined ? rest : { ...rest, value };
    if (!withPrevious || previous === undefined || previous.length === 0) return change;
    if (erasures.find(change.key, previous) !== undefined) return change;
    const replaced = decodeEntry(change.key, previous, blobs);
    return 'missingBlob' in replaced ? undefined : { ...change, replaced };
  });
}

/**
 * Fetches the changes' records, keyed by version row even if a record is still current. An
 * overwrite moves a record from its key row to a version row, so the key rows are read first.
 */
async function fetchRecords(
  state: StateReads,
  listed: readonly ListedChange[],
  withPrevious: boolean,
): Promise<Map<Row, Buffer>> {
  const changes = listed.flatMap(({ stored }) => ('keyRow' in stored ? stored : []));
  const keyRows = [
    ...new Set(changes.flatMap(({ keyRow, written }) => (written === undefined ? [] : keyRow))),
  ];
  const current = await state.getStored(keyRows);
  const records = new Map<Row, Buffer>();
  keyRows.forEach((keyRow, at) => {
    const record = current[at];
    if (record !== undefined) records.set(versionRow(keyRow, identifyRecord(record)), record);
  });
  const needed = changes.flatMap(({ keyRow, written, replaced }) =>
    [written, withPrevious ? replaced : undefined].flatMap((id) =>
      id === undefined ? [] : versionRow(keyRow, id),
    ),
  );
  const rows = [...new Set(needed)].filter((row) => !records.has(row));
  const versions = await state.get(rows);
  rows.forEach((row, at) => {
    const stored = versions[at];
    if (stored !== undefined) records.set(row, decodeVersion(stored).record);
  });
  return records;
}

function addRecords(
  key: string,
  { kind, keyRow, commandIndex, written, replaced }: StoredChange,
  records: ReadonlyMap<Row, Buffer>,
  withPrevious: boolean,
): HistoryChange | undefined {
  const find = (id: RecordId | undefined): Buffer | undefined =>
    id === undefined ? NO_RECORD : records.get(versionRow(keyRow, id));
  const record = find(written);
  const previous = withPrevious ? find(replaced) : NO_RECORD;
  if (record === undefined || previous === undefined) return undefined;
  const change = { kind, key, commandIndex, previous };
  if (written === undefined) return change;
  const blobRow = blobRowOf(decodeHeader(record));
  return blobRow === undefined
    ? { ...change, record, value: inlineValue(record) }
    : { ...change, record, blobRow };
}

/** The blob rows of the new value and of the previous one. */
function listBlobRows({ blobRow, previous }: HistoryChange, withPrevious: boolean): Row[] {
  const isWanted = withPrevious && previous !== undefined && previous.length > 0;
  const previousRow = isWanted ? blobRowOf(decodeHeader(previous)) : undefined;
  return [blobRow, previousRow].filter((row) => row !== undefined);
}
