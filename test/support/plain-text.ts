/** Searches the files of a node for plaintext that encryption should hide. */

import { readFileSync, readdirSync } from 'node:fs';
import path from 'node:path';

/** Lists files recursively. */
export function filesBelow(folder: string): readonly string[] {
  const entries = unlessDeleted(() => readdirSync(folder, { withFileTypes: true })) ?? [];
  return entries.flatMap((entry) => {
    const name = path.join(folder, entry.name);
    if (entry.isDirectory()) return filesBelow(name);
    return entry.isFile() ? [name] : [];
  });
}

/** The files that contain one of the needles. */
export function filesWith(
  needles: ReadonlyArray<string | Buffer>,
  files: readonly string[],
): readonly string[] {
  return files.filter((file) => {
    const content = unlessDeleted(() => readFileSync(file));
    return needles.some((needle) => content?.includes(needle));
  });
}

/** A running node deletes files meanwhile. */
function unlessDeleted<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
}
