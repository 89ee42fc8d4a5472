/**
 * The entries that all members have agreed to skip. They stay in the log's files, but are read as
 * no-ops or as their replacement commands. A replay, a new member and the archive therefore all get
 * the replacements, whatever their release.
 */

import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { isSamePosition, toNoop, type Entry } from '../../raft/entry.js';
import { damaged } from '../errors.js';
import { ifExists, jsonOf, replaceFile } from '../files.js';
import type { LogStore } from '../log-store.js';

const FILE = 'skipped-entries.json';

export const POSITION = z.object({ index: z.int(), term: z.int() });

export const SKIPPED = POSITION.extend({
  /** The command that is read in place of the entry, in base64. */
  replacement: z.base64().optional(),
});

export type Skipped = z.infer<typeof SKIPPED>;

export const SKIPS = z.object({
  skipped: z.array(SKIPPED).readonly(),
  /** The node has promised not to apply this entry, and others may have skipped it since. */
  prepared: SKIPPED.optional(),
});

export type Skips = z.infer<typeof SKIPS>;

/** @throws StorageError `damaged` */
export async function readSkips(dataDir: string): Promise<Skips> {
  const file = path.join(dataDir, FILE);
  const text = await ifExists(readFile(file, 'utf8'));
  const skips = text === undefined ? { skipped: [] } : SKIPS.safeParse(jsonOf(text)).data;
  if (skips === undefined) throw damaged(file, 'copy it from another member, or start with --rejoin');
  return skips;
}

export function writeSkips(dataDir: string, { skipped, prepared }: Skips): Promise<void> {
  return replaceFile(path.join(dataDir, FILE), `${JSON.stringify({ skipped, prepared })}\n`);
}

export function skipEntries(entries: readonly Entry[], skipped: readonly Skipped[]): readonly Entry[] {
  return entries.map((entry) => {
    const skip = skipped.find((one) => isSamePosition(one, entry));
    if (skip === undefined || entry.type !== 'command') return entry;
    return skip.replacement === undefined
      ? toNoop(entry)
      : { ...entry, data: Buffer.from(skip.replacement, 'base64') };
  });
}

export function withSkips(store: LogStore, skipped: readonly Skipped[]): LogStore {
  if (skipped.length === 0) return store;
  return {
    ...store,
    read: (from, to, bytesMax, done) =>
      store.read(from, to, bytesMax, (read) => done(skipEntries(read, skipped))),
  };
}
