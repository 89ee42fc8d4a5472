/**
 * Detects whether a data directory is a copy. A small file records its own inode and birth time,
 * which differ in a copy or a restored backup. The original may have voted and acknowledged entries
 * since the copy was made, so a copy must not act on what it holds.
 */

import { open, readFile, stat, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { ifExists, jsonOf, syncDirectory, withFile } from '../files.js';

const FILE = 'birthmark.json';

const stampSchema = z.strictObject({
  inode: z.string(),
  /** Null where the file system does not report it. */
  bornNs: z.string().nullable(),
});

/** True for a copy. The first call in a directory writes the file. */
export async function isCopy(dataDir: string): Promise<boolean> {
  const file = path.join(dataDir, FILE);
  const stamp = await readStamp(file);
  if (stamp === undefined) {
    await markAsOriginal(dataDir);
    return false;
  }
  const { ino, birthtimeNs } = await stat(file, { bigint: true });
  return stamp.inode !== String(ino) || (stamp.bornNs !== null && stamp.bornNs !== String(birthtimeNs));
}

/** Marks this directory as an original from now on. */
export async function markAsOriginal(dataDir: string): Promise<void> {
  await withFile(path.join(dataDir, FILE), 'w', async (handle) => {
    const before = await handle.stat({ bigint: true });
    const inode = String(before.ino);
    const { bytesWritten } = await handle.write(stampText(inode, String(before.birthtimeNs)), 0);
    await handle.sync();
    const after = await handle.stat({ bigint: true });
    // Some file systems report the time of the last change as the birth time.
    if (before.birthtimeNs === 0n || after.birthtimeNs !== before.birthtimeNs) {
      await handle.truncate(0);
      await handle.write(stampText(inode, null), 0);
      await handle.sync();
    } else if (bytesWritten === 0) throw new Error(`${FILE} can't be written`);
  });
  await syncDirectory(dataDir);
}

/** For `markAsOutdated`. Undefined if the file can't be opened. */
export function openBirthmark(dataDir: string): Promise<FileHandle | undefined> {
  return open(path.join(dataDir, FILE), 'r+').catch(() => undefined);
}

/**
 * Makes a directory that was moved away count as a copy, since the node goes on in `successor`.
 * Does nothing if both are the same.
 */
export async function markAsOutdated(birthmark: FileHandle, successor: string): Promise<void> {
  const text = await readFile(path.join(successor, FILE), 'utf8');
  const { bytesWritten } = await birthmark.write(text, 0);
  await birthmark.truncate(bytesWritten);
  await birthmark.sync();
}

function stampText(inode: string, bornNs: string | null): string {
  return `${JSON.stringify({ inode, bornNs })}\n`;
}

/** Undefined when the file is missing or incomplete. */
async function readStamp(file: string): Promise<z.infer<typeof stampSchema> | undefined> {
  const text = await ifExists(readFile(file, 'utf8'));
  return stampSchema.safeParse(jsonOf(text ?? '')).data;
}
