/**
 * Preloaded into a node, to which Linux then looks like another system. `FILE_SYSTEM_MODEL` is:
 * - `fat`: all empty files have the same inode number, as on FAT under macOS.
 * - `no-proc`: there is no `/proc`, as on macOS and Windows.
 */

import type { BigIntStats, Stats } from 'node:fs';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';

const NO_INODE = 999_999_999;

function hideInodesOfEmptyFiles(owner: object): void {
  const { stat } = owner as { stat: (...args: unknown[]) => Promise<Stats | BigIntStats> };
  Object.assign(owner, {
    async stat(...args: unknown[]) {
      const stats = await stat.apply(this, args);
      if (stats.isFile() && Number(stats.size) === 0)
        stats.ino = typeof stats.ino === 'bigint' ? BigInt(NO_INODE) : NO_INODE;
      return stats;
    },
  });
}

if (process.env['FILE_SYSTEM_MODEL'] === 'fat') {
  const handle = await fs.open(process.execPath);
  hideInodesOfEmptyFiles(fs);
  hideInodesOfEmptyFiles(Object.getPrototypeOf(handle) as object);
  await handle.close();
} else {
  const { readlink } = fs;
  Object.assign(fs, { readlink: (file: string) => readlink(file.replace(/^\/proc\//, '/proc/missing/')) });
}
syncBuiltinESMExports();
