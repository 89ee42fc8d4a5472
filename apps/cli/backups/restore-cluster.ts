/**
 * `kv restore --from … --data-dir …`: turns a moment of an archive into an ordinary backup, which
 * the new nodes restore at their first start like any other.
 */

import { readdir, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { formatMoment } from '../../../backup/describe.js';
import { replay, type Goal } from '../../../backup/restore/replay.js';
import type { Context } from '../context.js';
import { RESTORE_FILE, placeBackup, withDataDirectories } from '../files/backup.js';
import { printLine, printable } from '../output.js';
import { withArchive, type ArchiveFlags, type OpenArchive } from './archive.js';
import { readGoal, checkReplay, type GoalFlags } from './goal.js';
import { formatTime } from '../time.js';

/** The state is built in the first data directory, whose disk is meant to hold it. */
const SCRATCH_PREFIX = `${RESTORE_FILE}.work-`;

export async function restoreCluster(
  context: Context,
  flags: ArchiveFlags & GoalFlags & { readonly bumpRevision?: number },
  directories: readonly string[],
): Promise<void> {
  const goal = readGoal(flags);
  const [first = ''] = directories;
  const restore = async (archive: OpenArchive) => {
    const file = path.join(archive.directory, RESTORE_FILE);
    const written = await writeBackup(archive, goal, file);
    archive.hideProgress();
    await placeBackup(context, file, directories, flags.bumpRevision);
    return written;
  };
  const { moment, keys } = await withDataDirectories(directories, async () => {
    // Left by a restore that was killed.
    for (const name of await readdir(first))
      if (name.startsWith(SCRATCH_PREFIX)) await rm(path.join(first, name), { recursive: true });
    return withArchive(context, flags, restore, path.join(first, SCRATCH_PREFIX));
  });
  const revision = String(moment.index);
  const lines = [
    `${directories.map(printable).join(', ')}: ready with the ${keys} keys of ${formatMoment(moment)}`,
    `restore any other node of the new cluster with --revision ${revision}, then start the nodes`,
  ];
  const document = { from: flags.from, revision, time: formatTime(moment.timeMs), keys, directories };
  await printLine(context.format, document, lines.join('\n'));
}

function writeBackup(archive: OpenArchive, goal: Goal, file: string) {
  return replay(archive, goal, async (replayed) => {
    const { state, moment } = replayed;
    archive.hideProgress();
    checkReplay(goal, replayed);
    const progress = (keys: number): void => archive.progress('writing', keys / (state.keyCount || 1));
    await writeFile(file, state.encodeBackup(archive.keys?.current, progress), { signal: archive.signal });
    return { moment, keys: state.keyCount };
  });
}
