/**
 * Opens a state, replacing a damaged one by an empty one. Log and vote do not depend on it: its
 * content is in the snapshots, in the log and on the other nodes, and is rebuilt from there. The
 * damaged state is kept until that is done.
 */

import { rename, rm } from 'node:fs/promises';
import path from 'node:path';
import { stateFolders } from '../directory/choose-engine.js';
import { StorageError, orWriteError } from '../errors.js';
import { ifExists, syncDirectory } from '../files.js';
import { readStateMarker, removeStateMarker } from './state-marker.js';
import type { StateStore } from '../state-store.js';

const SET_ASIDE = 'state.damaged';

export interface OpenStateOptions {
  readonly dataDir: string;
  /** Folder of the state below the data directory. */
  readonly folder: string;
  readonly open: (directory: string) => Promise<StateStore>;
}

export interface OpenedState {
  readonly state: StateStore;
  /** Why the state is empty, in a few words; undefined if it is intact. */
  readonly removed: string | undefined;
}

/** @throws StorageError, also for a state that needs an operator's decision */
export async function openOrResetState({ dataDir, folder, open }: OpenStateOptions): Promise<OpenedState> {
  const directory = path.join(dataDir, folder);
  const marker = readStateMarker(dataDir);
  if (marker?.kind === 'disputed') throw disputed(dataDir, folder, marker.what);
  if (marker !== undefined && marker.kind !== 'suspect') {
    // The marker is removed last, so that a crash midway repeats these steps.
    if (marker.kind === 'diverged') {
      await orWriteError('removing the snapshots of a damaged state', remove(dataDir, 'snapshots'));
      await removeOtherStates(dataDir, folder);
    }
    await setAside(dataDir, folder);
    const state = await open(directory);
    await removeStateMarker(dataDir);
    return { state, removed: marker.what };
  }
  try {
    return { state: await open(directory), removed: undefined };
  } catch (error) {
    if (!(error instanceof StorageError) || error.fault !== 'damaged') throw error;
    await setAside(dataDir, folder);
    return { state: await open(directory), removed: error.message };
  }
}

/** Removes the states that the one in `folder` replaces. Must be called once that is complete. */
export async function removeFormerStates(dataDir: string, folder: string): Promise<void> {
  await remove(dataDir, SET_ASIDE);
  await removeOtherStates(dataDir, folder);
}

async function removeOtherStates(dataDir: string, folder: string): Promise<void> {
  for (const other of await stateFolders(dataDir)) if (other !== folder) await remove(dataDir, other);
}

/** Keeps only one damaged state, so that the disk holds at most two copies. */
async function setAside(dataDir: string, folder: string): Promise<void> {
  const move = async (): Promise<void> => {
    await remove(dataDir, SET_ASIDE);
    await ifExists(rename(path.join(dataDir, folder), path.join(dataDir, SET_ASIDE)));
    await syncDirectory(dataDir);
  };
  await orWriteError(`setting aside the damaged ${path.join(dataDir, folder)}`, move());
}

async function remove(dataDir: string, name: string): Promise<void> {
  await rm(path.join(dataDir, name), { recursive: true, force: true });
  await syncDirectory(dataDir);
}

function disputed(dataDir: string, folder: string, what: string): StorageError {
  const remedy = `decide which node has the correct state, and remove only state.unusable on that node; on every other node, remove ${folder}, snapshots and state.unusable`;
  return new StorageError('damaged', `${path.resolve(dataDir)}: ${what}: ${remedy}`, undefined, 'state');
}
