/** Replays an archive into a backup file, from which `backups.restore` starts a cluster. */

import { mkdir, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { ArchiveEnd } from '../../../backup/archive-end.js';
import { ArchiveError } from '../../../backup/errors.js';
import type { Target } from '../../../backup/targets/target.js';
import { messageOf } from '../../../configs/problem.js';
import { replay, type Goal } from '../../../backup/restore/replay.js';
import { encodeEmptyBackup } from '../../../store/restored-state.js';
import type { NodeContext } from '../context.js';
import { currentKeys } from '../data/claim-data.js';
import { RESTORE_FILE, openBackup, type Backup } from '../data/restore-backup.js';
import { cannotRestore } from '../decision/find-start.js';
import { isFulfilled, readRequestedMoment, type RequestedMoment } from './requested-moment.js';

/** In the data directory, whose disk is meant to hold the state. */
const WORK_FOLDER = `${RESTORE_FILE}.work-auto`;

export class ReplayedArchive {
  readonly #context: NodeContext;
  readonly #directory: string;
  readonly target: Target;
  readonly moment: RequestedMoment | undefined;
  /** The result of the last `replay`. */
  backup: Backup | undefined;

  constructor(context: NodeContext, target: Target) {
    this.#context = context;
    this.#directory = path.join(context.options.config.raft.dataDir, WORK_FOLDER);
    this.target = target;
    this.moment = readRequestedMoment(context.options.config, Date.now());
  }

  /** @throws StorageError `unusable` if the archive can be read, but not restored */
  async replay(end: ArchiveEnd): Promise<Backup> {
    await this.discard();
    await this.#writeBackup(end);
    this.backup = await openBackup(this.#directory, currentKeys(this.#context.data.claim));
    if (this.backup === undefined) throw new Error(`${RESTORE_FILE} has disappeared from ${this.#directory}`);
    return this.backup;
  }

  /** Removes the temporary files, also those of a start that was killed. */
  async discard(): Promise<void> {
    await this.backup?.handle.close();
    this.backup = undefined;
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #chooseGoal({ index, loss }: ArchiveEnd): Promise<Goal> {
    const { config, logger, signal } = this.#context.options;
    if (this.moment === undefined) return { index };
    if (await isFulfilled(this.moment, this.target, signal)) {
      if (loss !== undefined) throw new Error(loss);
      logger.warn(
        'recovery.restoreAt is ignored, because the archive was restored after recovery.requestedAt',
      );
      return { index };
    }
    logger.warn(`restoring to ${config.recovery.restoreAt}, as requested by recovery.restoreAt`);
    return { timeMs: this.moment.timeMs };
  }

  async #writeBackup(end: ArchiveEnd): Promise<void> {
    const { options, data, startup } = this.#context;
    const { signal, logger } = options;
    const [target, directory, keys] = [this.target, this.#directory, currentKeys(data.claim)];
    const progress = (step: string, share: number): void =>
      startup.waitFor(`this node is restoring the archive: ${step}, ${Math.floor(100 * share)} %`);
    logger.info({ index: end.index }, `restoring the archive in ${target.location}`);
    try {
      await mkdir(directory, { mode: 0o700 });
      if (end.isUnused === true) {
        await writeFile(path.join(directory, RESTORE_FILE), encodeEmptyBackup(end.owner?.clusterId ?? ''));
        return;
      }
      const goal = await this.#chooseGoal(end);
      await replay({ target, keys, directory, signal, progress }, goal, ({ state, warnings }) => {
        for (const warning of warnings) logger.warn(warning);
        const content = state.encodeBackup(keys?.current, () => undefined);
        return writeFile(path.join(directory, RESTORE_FILE), content, { signal, mode: 0o600 });
      });
    } catch (error) {
      if (signal.aborted || (error instanceof ArchiveError && error.fault === 'unavailable')) throw error;
      throw cannotRestore(target.location, messageOf(error), error);
    }
  }
}
