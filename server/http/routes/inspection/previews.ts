/** The entries of a listing with `previewBytes`: the size of each value, and its beginning. */

import { isUtf8 } from 'node:buffer';
import { StringDecoder } from 'node:string_decoder';
import type { PreviewEntry } from '../../../../api/inspection/previews.js';
import type { StoredEntry } from '../../../../store/queries.js';
import type { ClientService } from '../../../service/service.js';
import { wireMetadata } from '../../answer.js';

/** A blob can only be read whole. Those beyond this size in one page get no preview. */
const BLOB_BYTES_MAX = 4 * 1024 * 1024;

/** @param entries of a listing with `keysOnly`, which has not read their blobs */
export async function previewEntries(
  service: ClientService,
  entries: readonly StoredEntry[],
  previewBytes: number,
  isVerbose?: boolean,
): Promise<readonly PreviewEntry[]> {
  const blobs = await readBlobs(service, entries);
  return entries.map((entry) => {
    const { key, value, unreadBytes, version } = entry;
    const listed = { key, ...wireMetadata(entry, isVerbose), valueBytes: unreadBytes ?? value.length };
    if (unreadBytes === undefined) return { ...listed, ...preview(value, previewBytes) };
    const read = blobs.get(key);
    // The key may have been written since the revision of the listing.
    const isSame = read !== undefined && read.version?.etcdRevision === version?.etcdRevision;
    return isSame ? { ...listed, ...preview(read.value, previewBytes) } : listed;
  });
}

async function readBlobs(
  service: ClientService,
  entries: readonly StoredEntry[],
): Promise<ReadonlyMap<string, StoredEntry | undefined>> {
  const keys: string[] = [];
  let leftBytes = BLOB_BYTES_MAX;
  for (const { key, unreadBytes } of entries) {
    if (unreadBytes === undefined || unreadBytes > leftBytes) continue;
    keys.push(key);
    leftBytes -= unreadBytes;
  }
  if (keys.length === 0) return new Map();
  const found = await service.read(keys, 'stale');
  return new Map(keys.map((key, at) => [key, found.entries[at]]));
}

function preview(value: Buffer, bytes: number): Pick<PreviewEntry, 'preview' | 'previewBase64'> {
  const start = value.subarray(0, bytes);
  // The decoder holds back a character that was cut.
  return isUtf8(value)
    ? { preview: new StringDecoder().write(start) }
    : { previewBase64: start.toString('base64') };
}
