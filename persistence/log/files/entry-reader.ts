/** Reads entries back and verifies the records they are in. */

import type { Entry, Index } from '../../../raft/entry.js';
import { readPayload } from '../../encryption/log-entries.js';
import { damaged } from '../../errors.js';
import { decodeBatchHead, forEachEntry, type VisitEntry } from './batch.js';
import type { Extent, ExtentRange } from './extents.js';
import { KINDS, recordAt } from './record.js';
import { segmentName, type LogContext } from './segments.js';

/**
 * The size limit of one read of adjacent extents. Verifying that much blocks the event loop for a
 * millisecond or two.
 */
const READ_BYTES_MAX = 512 * 1024;

/**
 * Yields the valid entries of each extent, in order.
 * @param bytesMax approximate size that is wanted
 * @throws StorageError `damaged`
 */
async function* readExtents(
  files: LogContext,
  { all, start, end }: ExtentRange,
  bytesMax: number,
): AsyncGenerator<readonly Entry[]> {
  let next = start;
  for (let first = all[next]; first !== undefined && next < end; first = all[next]) {
    const { segment, at } = first;
    const limit = at + Math.min(bytesMax, READ_BYTES_MAX);
    let until = next + 1;
    while (until < end && all[until]?.segment === segment && (all[until]?.end ?? Infinity) <= limit)
      until += 1;
    const run = all.slice(next, until);
    const bytes = Buffer.allocUnsafeSlow((run.at(-1) ?? first).end - at);
    const bytesRead = await files.directory.read(segmentName(segment), at, bytes);
    for (const extent of run) yield entriesOf(files, extent, bytes.subarray(extent.at - at, bytesRead));
    next = until;
  }
}

/** Does not decrypt. @param bytes the file's content from the start of the extent */
function entriesOf({ owner }: LogContext, extent: Extent, bytes: Buffer): readonly Entry[] {
  const { segment, at, first, last } = extent;
  const name = segmentName(segment);
  const entries: Entry[] = [];
  const put: VisitEntry = (index, term, type, from, to) => {
    if (index >= first && index <= last)
      entries[index - first] = { index, term, type, data: bytes.subarray(from, to) };
  };
  for (let start = 0; start < extent.end - at;) {
    const found = recordAt(bytes, start);
    if (found?.owner !== owner || found.segment !== segment)
      throw damaged(name, `the record at byte ${at + start} is invalid`);
    if (found.kind !== KINDS.header) forEachEntry(bytes, decodeBatchHead(bytes, start), found.end, put);
    start = found.end;
  }
  for (let index = first; index <= last; index += 1) {
    if (entries[index - first] === undefined)
      throw damaged(`log entry ${index}`, `it is missing from ${name}`);
  }
  return entries;
}

/** @param extents those that hold entries `from`..`to`. See `LogStore.read`. */
export async function readEntries(
  files: LogContext,
  extents: ExtentRange,
  { from, to, bytesMax }: { readonly from: Index; readonly to: Index; readonly bytesMax: number },
): Promise<readonly Entry[]> {
  const entries: Entry[] = [];
  let bytes = 0;
  for await (const extentEntries of readExtents(files, extents, bytesMax)) {
    for (const entry of extentEntries) {
      if (entry.index < from) continue;
      bytes += entry.data.length;
      if (entry.index > to || (bytes > bytesMax && entries.length > 0)) return entries;
      entries.push(readPayload(entry, files.aead));
    }
  }
  return entries;
}
