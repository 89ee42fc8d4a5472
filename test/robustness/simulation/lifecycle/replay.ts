/** Replays an archive in memory, since `backup/restore/` needs a directory and a storage engine. */

import { listFullBackups } from '../../../../backup/catalog.js';
import { readLog } from '../../../../backup/read-log.js';
import { readObject, type Target } from '../../../../backup/targets/target.js';
import { restoreFilter } from '../../../../state-machine/kv/restore.js';
import { isKeyRow } from '../../../../state-machine/kv/rows.js';
import { FORMAT_ROW, decodeFormat, keyOrderOf } from '../../../../state-machine/kv/state-format.js';
import { decodeConfiguration } from '../../../../membership/configuration.js';
import type { Index } from '../../../../raft/entry.js';
import { SNAPSHOT_CODEC as codec } from '../../../../server/snapshots/open.js';
import type { BackupContent } from '../../../../server/startup/data/restore-backup.js';
import type { SnapshotSource } from '../../../../snapshot/decoder.js';
import { SnapshotEncoder, encodeRows, type SnapshotHeader } from '../../../../snapshot/format.js';
import { readSnapshot } from '../../../../snapshot/read.js';
import { restoreSnapshot } from '../../../../snapshot/restore.js';
import { applyEntry, type Rows } from '../../../../apps/testing/invariants/replay.js';
import { memoryStateDisk, openMemoryStateStore } from '../../../../apps/testing/memory/state-store.js';

export interface Replayed {
  readonly header: SnapshotHeader;
  readonly rows: Rows;
}

/** The file that `kv restore` leaves in a data directory. */
export interface BackupFile extends BackupContent {
  readonly keys: ReadonlySet<string>;
}

/** Undefined if there is no full backup to begin with. */
export async function replayArchive(
  target: Target,
  lastIndex: Index = Infinity,
): Promise<Replayed | undefined> {
  const full = (await listFullBackups(target)).findLast(({ index }) => index <= lastIndex);
  const stored = full && (await readObject(target, full.name));
  if (full === undefined || stored === undefined) return undefined;
  const disk = memoryStateDisk();
  const state = openMemoryStateStore({ disk, defer: queueMicrotask });
  const { header } = await restoreSnapshot({ source: readFrom(stored), codec, state });
  const rows: Rows = new Map(disk.rows);
  let { applied } = header;
  for await (const { entries } of readLog(target, full, { clusterId: header.clusterId, keys: undefined })) {
    for (const entry of entries.filter(({ index }) => index <= lastIndex)) {
      const { index, term, type, data } = entry;
      applyEntry(rows, entry);
      applied = { ...applied, index, term };
      if (type === 'configuration')
        applied = { ...applied, configuration: decodeConfiguration(data), configurationIndex: index };
    }
    if (applied.index === lastIndex) break;
  }
  return { header: { ...header, applied }, rows };
}

export function listKeys(replayed: Replayed | undefined): ReadonlySet<string> {
  const { keyOfRow } = keyOrderOf(decodeFormat(replayed?.rows.get(FORMAT_ROW)));
  return new Set([...(replayed?.rows.keys() ?? [])].filter(isKeyRow).map((row) => keyOfRow(row)));
}

/** What a new cluster starts from. */
export async function encodeBackup({ header, rows }: Replayed): Promise<BackupContent> {
  const encoder = new SnapshotEncoder(decodeFormat(rows.get(FORMAT_ROW)));
  const kept = [...rows].sort(([one], [other]) => (one < other ? -1 : 1)).filter(restoreFilter());
  const blocks = [encoder.header(header), encoder.block(encodeRows(kept)), encoder.footer().data];
  const source = readFrom(Buffer.concat(blocks));
  const verified = await readSnapshot({ source, codec });
  return { file: 'the archive', source, verified, bump: undefined, id: verified.digest };
}

function readFrom(data: Buffer): SnapshotSource {
  return { bytes: data.length, read: (at, bytes) => Promise.resolve(data.subarray(at, at + bytes)) };
}
