/** Notes that a node makes while it waits to start, and that must survive a restart. */

import { readFile, unlink } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { damaged } from '../errors.js';
import { ifExists, jsonOf, replaceFile, syncDirectory } from '../files.js';

const FILE = 'start-notes.json';

/** A member with its old and its new Raft address. */
const movedMemberSchema = z.object({ id: z.string(), from: z.string(), to: z.string() });

const notesSchema = z.object({
  /** The cluster that was alive while this node waited for its archive; see `noteOwner`. */
  seenOwner: z.string().optional(),
  /**
   * This directory is a copy, and its original has answered at the address recorded in the data.
   */
  hasSeenOriginal: z.boolean().optional(),
  /**
   * The value that the operator must give `cluster.acceptCopy` to accept this directory as a copy.
   */
  copyId: z.string().optional(),
  /** The Raft address at which an operator, or the other members, have accepted this directory. */
  acceptedAt: z.string().optional(),
  /**
   * If all members have new addresses: the other members. Their originals may still be running at
   * the old addresses.
   */
  movedWith: z.array(movedMemberSchema).readonly().optional(),
});

export type MovedMember = z.infer<typeof movedMemberSchema>;
export type StartNotes = z.infer<typeof notesSchema>;

/** @throws StorageError `damaged` */
export async function readStartNotes(dataDir: string): Promise<StartNotes> {
  const file = path.join(dataDir, FILE);
  const notes = notesSchema.safeParse(jsonOf((await ifExists(readFile(file, 'utf8'))) ?? '{}'));
  if (!notes.success) throw damaged(file, 'delete it');
  return notes.data;
}

/** Replaces all earlier notes. */
export function writeStartNotes(dataDir: string, notes: StartNotes): Promise<void> {
  return replaceFile(path.join(dataDir, FILE), `${JSON.stringify(notes)}\n`);
}

export async function removeStartNotes(dataDir: string): Promise<void> {
  await ifExists(unlink(path.join(dataDir, FILE)).then(() => syncDirectory(dataDir)));
}
