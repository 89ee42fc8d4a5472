/** The size of a data directory, by its parts (`docs/internals/storage.md`). */

import { readdir, stat } from 'node:fs/promises';
import path from 'node:path';
import { DATA_PARTS, type DataPart } from '../../../api/reclaim.js';
import { measureWithoutHole } from '../../../persistence/engine/info-log.js';

export type DataSizes = Readonly<Record<DataPart, number>>;

/** Ignores files that disappear meanwhile. */
export async function measureData(dataDir: string): Promise<DataSizes> {
  const entries = await readdir(dataDir, { recursive: true, withFileTypes: true });
  const files = entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => path.join(parentPath, name));
  const sizes = { state: 0, snapshots: 0, log: 0, 'set-aside': 0, other: 0 };
  await Promise.all(
    files.map(async (file) => {
      const stats = await stat(file).catch(() => undefined);
      if (stats === undefined) return;
      sizes[findPart(path.relative(dataDir, file))] += measureWithoutHole(file, stats);
    }),
  );
  return sizes;
}

/** Some folders have a suffix, as `state.classic-level` and `set-aside-1`. */
function findPart(file: string): DataPart {
  const [folder = '', ...below] = file.split(path.sep);
  return (below.length > 0 ? DATA_PARTS.find((part) => folder.startsWith(part)) : undefined) ?? 'other';
}

export function sumSizes(sizes: DataSizes): number {
  return DATA_PARTS.reduce((sum, part) => sum + sizes[part], 0);
}
