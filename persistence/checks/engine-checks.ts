/** Checks the files of LevelDB and RocksDB, which the engine creates and deletes by itself. */

import { readdir } from 'node:fs/promises';
import path from 'node:path';
import type { EngineDatabase } from '../engine/engine.js';
import { ifExists } from '../files.js';
import { checkFile, createSizeCheck, statFile } from './file-checks.js';
import type { FileCheck, FileChecks, FileSizes } from './file-checks.js';

/** The result removes the checks. */
export async function addEngineChecks(
  checks: FileChecks,
  directory: string,
  database: Pick<EngineDatabase, 'listTableFiles'>,
): Promise<() => void> {
  let isOpen = true;
  const listTables = async (): Promise<FileSizes> => {
    const tables = isOpen ? await database.listTableFiles?.() : undefined;
    return new Map(tables?.map(({ name, bytes }) => [path.join(directory, name), bytes]));
  };
  const removals = [
    checks.add('write-ahead log', await followNewest(directory, /^(\d+)\.log$/)),
    checks.add('state', await followNewest(directory, /^MANIFEST-(\d+)$/)),
    checks.add('state', () => checkFile(path.join(directory, 'CURRENT'), 1)),
    checks.add('state', createSizeCheck(listTables)),
  ];
  return () => {
    isOpen = false;
    for (const remove of removals) remove();
  };
}

/**
 * An engine keeps the file with the highest number open, and only appends to it. It trims or
 * deletes that file only after it has created the next one.
 */
async function followNewest(directory: string, pattern: RegExp): Promise<FileCheck> {
  const readNumber = (name: string): number => Number(pattern.exec(name)?.[1] ?? -1);
  let known = { name: '', bytes: 0, inode: 0n };
  const check: FileCheck = async () => {
    const before = known;
    const lost =
      before.name === ''
        ? undefined
        : await checkFile(path.join(directory, before.name), before.bytes, before.inode);
    const names = (await ifExists(readdir(directory))) ?? [];
    const name = names.reduce((a, b) => (readNumber(b) > readNumber(a) ? b : a), before.name);
    if (name === before.name && (name === '' || lost !== undefined)) return lost;
    const found = await statFile(path.join(directory, name));
    if (found === undefined) return undefined;
    const bytes = Number(found.size);
    known =
      name === before.name
        ? { ...before, bytes: Math.max(bytes, before.bytes) }
        : { name, bytes, inode: found.ino };
    return undefined;
  };
  await check('all');
  return check;
}
