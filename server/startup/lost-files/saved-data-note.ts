/**
 * A note that tells later starts where a node has left its data, with one directory in each line.
 * Without it, a supervisor's restart would turn a moved directory into an empty store.
 */

import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import type { Config } from '../../../configs/config.js';
import { statFile } from '../../../persistence/checks/file-checks.js';
import { IDENTITY_FILE } from '../../../persistence/directory/identity.js';
import { StorageError } from '../../../persistence/errors.js';
import { makeDirectory, replaceFile } from '../../../persistence/files.js';
import { isRecoveryDue } from '../data/requested-recovery.js';
import { RESTORE_FILE } from '../data/restore-backup.js';
import type { StartOptions } from '../options.js';
import { choosePathAside, listPathsAside } from './destination.js';

const NOTE = 'saved-in.txt';

export async function noteSavedData(dataDir: string, directory: string): Promise<void> {
  const note = await choosePathAside(dataDir, NOTE);
  const directories = new Set([...(await readNote(note)), directory]);
  await makeDirectory(path.dirname(note), 0o777);
  await replaceFile(note, `${[...directories].join('\n')}\n`);
}

/**
 * Resolves with warnings about data in other places. Removes a note whose directories are all gone,
 * but only if the node has data: they may have been moved again, as into a folder at the path.
 *
 * @throws StorageError `unusable` if the node would start without data
 */
export async function checkSavedData(config: Config, rejoin: StartOptions['rejoin']): Promise<string[]> {
  const { dataDir, nodeID } = config.raft;
  const warnings: string[] = [];
  for (const note of listPathsAside(dataDir, NOTE)) {
    const noted = await readNote(note);
    if (noted.length === 0) continue;
    const existing = await Promise.all(noted.map(mayHoldData));
    const places = noted.filter((_, at) => existing[at]).join(' and ');
    const where = places || `${noted.join(' and ')} (since moved or deleted)`;
    const hasData = [IDENTITY_FILE, RESTORE_FILE].some((name) => existsSync(path.join(dataDir, name)));
    const text = `an earlier run left its data in ${where}, and ${dataDir} has ${hasData ? 'different data' : 'none'}. To keep using that run's data, replace ${dataDir} with it while the node is stopped, or point raft.dataDir at it. To start without that data, delete ${note}`;
    // A pod that doesn't start can't get `--rejoin` or have its note deleted, so it uses a setting.
    const isRequested = config.recovery.rejoin.includes(nodeID) && isRecoveryDue(config, Date.now());
    if (!hasData && rejoin === false && !isRequested) throw new StorageError('unusable', text);
    if (places === '') await rm(note).catch(() => undefined);
    else warnings.push(text);
  }
  return warnings;
}

async function readNote(note: string): Promise<readonly string[]> {
  const text = await readFile(note, 'utf8').catch(() => '');
  return text.split('\n').filter((line) => line !== '');
}

function mayHoldData(directory: string): Promise<boolean> {
  return statFile(path.join(directory, IDENTITY_FILE)).then(
    (found) => found !== undefined,
    () => true,
  );
}
