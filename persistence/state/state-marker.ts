/**
 * A marker file that flags the state as unusable. Damage may be found long after the state was
 * opened, when the affected row is read; the next start has to know about it.
 * - `damaged`: some data differs from what was written.
 * - `diverged`: the state is intact, but differs from that of the majority at `index`. Its
 * snapshots may, too, and so may a replay of its log.
 * - `suspect`: committed entries up to `index` could not be applied, because of the state or of the
 * entries. The state is still used.
 * - `disputed`: the states of the nodes differ, and there is no majority.
 */

import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { StorageError } from '../errors.js';
import { errorCode, jsonOf, replaceFileSync, syncDirectory } from '../files.js';

export const MARKER_FILE = 'state.unusable';

const markerSchema = z.union([
  z.object({
    kind: z.enum(['damaged', 'diverged', 'disputed']),
    what: z.string(),
    index: z.int().optional(),
  }),
  z.object({ kind: z.literal('suspect'), what: z.string(), index: z.int() }),
]);
export type StateMarker = z.infer<typeof markerSchema>;

const UNREADABLE: StateMarker = { kind: 'damaged', what: 'it was found to be unusable' };

/**
 * Writes the marker synchronously, since the process exits afterwards. If the write fails, the next
 * start finds the fault again. The file is replaced atomically, since a partial marker is useless.
 */
export function writeStateMarker(dataDir: string, marker: StateMarker): void {
  try {
    replaceFileSync(path.join(dataDir, MARKER_FILE), `${JSON.stringify(marker)}\n`);
  } catch {
    // The disk has failed as well; the process exits anyway.
  }
}

/**
 * Undefined when there is none. If the marker itself is damaged, the state is discarded, but not
 * the snapshots, which may be all that is left of the data.
 */
export function readStateMarker(dataDir: string): StateMarker | undefined {
  const file = path.join(dataDir, MARKER_FILE);
  try {
    const parsed = markerSchema.safeParse(jsonOf(readFileSync(file, 'utf8')));
    return parsed.success ? parsed.data : UNREADABLE;
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined;
    if (errorCode(error) === 'EIO') return UNREADABLE;
    throw new StorageError('unusable', `${file} cannot be read: ${String(error)}`, error, 'state');
  }
}

export async function removeStateMarker(dataDir: string): Promise<void> {
  await rm(path.join(dataDir, MARKER_FILE), { force: true });
  await syncDirectory(dataDir);
}
