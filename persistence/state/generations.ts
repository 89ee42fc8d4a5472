/**
 * The databases of a state are in directories named by a number, `000001` and up; the highest one
 * is valid. New content is built in `.part` and renamed once it is complete and synced, which
 * replaces the old content atomically. Lower numbers or a `.part` that a crash leaves behind are
 * removed at the next start.
 */

import { readdir, rename, rm } from 'node:fs/promises';
import path from 'node:path';
import { StorageError } from '../errors.js';
import { makeDirectory, syncDirectory } from '../files.js';

/** Pads the numbers, so that a listing is in order; longer ones are accepted. */
const DIGITS = 6;
const PART = '.part';
const NAME = /^\d{6,15}(\.part)?$/;

export interface Generations {
  /** The current generation; 1 when there is none yet. */
  readonly current: number;
  /**
   * Names in the directory that are to be removed. No other process uses them: the data directory
   * is claimed before a state is opened (`claim.ts`).
   */
  readonly leftovers: readonly string[];
}

export function generationDirectory(root: string, generation: number): string {
  return path.join(root, String(generation).padStart(DIGITS, '0'));
}

export function partDirectory(root: string, generation: number): string {
  return generationDirectory(root, generation) + PART;
}

/** @throws StorageError `unusable` when the directory contains anything else */
export async function findGenerations(root: string): Promise<Generations> {
  await makeDirectory(root);
  const names = await readdir(root);
  const foreign = names.find((name) => !NAME.test(name));
  if (foreign !== undefined) {
    const remedy = 'move it elsewhere, or use a separate raft.dataDir for this node';
    throw new StorageError(
      'unusable',
      `${root} contains ${foreign}, which this version does not recognize as state data: ${remedy}`,
    );
  }
  const numbers = names.filter((name) => !name.endsWith(PART)).map(Number);
  const current = Math.max(1, ...numbers);
  const directory = path.basename(generationDirectory(root, current));
  return { current, leftovers: names.filter((name) => name !== directory) };
}

/** Removes directories below `root`; what a failure leaves is found again at the next start. */
export async function removeAll(root: string, names: readonly string[]): Promise<void> {
  for (const name of names) await rm(path.join(root, name), { recursive: true, force: true });
  if (names.length > 0) await syncDirectory(root);
}

/** Makes `generation` the current one. It must be complete and its database closed. */
export async function promoteGeneration(root: string, generation: number): Promise<void> {
  await syncDirectory(partDirectory(root, generation));
  await rename(partDirectory(root, generation), generationDirectory(root, generation));
  await syncDirectory(root);
}
