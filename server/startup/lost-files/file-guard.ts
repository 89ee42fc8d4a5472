/**
 * Stops a node that has lost a file on which its next start depends, and saves its data. It looks
 * at intervals, at a stop, and when a store fails in a way that a lost file may explain.
 *
 * Whoever deletes the whole directory and stops the node wants the data gone, so none is saved.
 */

import type { FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Coverage, Loss } from '../../../persistence/checks/file-checks.js';
import { openBirthmark } from '../../../persistence/directory/copy-detection.js';
import { oneLine, StorageError } from '../../../persistence/errors.js';
import { deadlineAfter } from '../../common/deadline.js';
import type { Node } from '../../node/node.js';
import { findMovedDirectory, isDirectoryDeleted } from './moved-directory.js';
import { saveData, type SaveParts } from './save-data.js';
import type { NodeContext } from '../context.js';

export const CHECK_INTERVAL_MS = 2000;
/** A loss counts only if it lasts this long. A symbolic link that is renewed is gone for less. */
const CONFIRM_MS = 200;
/** How long a node whose directory is deleted waits for a stop, before it saves its data. */
const STOP_WAIT_MS = 10_000;
/** A disk that does not respond must not delay the end of the node for longer. */
const LAST_CHECK_MS_MAX: Readonly<Record<Coverage, number>> = { sample: 1000, all: 10_000 };

const CAUSES: Readonly<Record<Loss['how'], string>> = {
  deleted: 'was deleted or moved while the node ran, perhaps by a job that cleans up files',
  truncated: 'was truncated or overwritten while the node ran, perhaps by logrotate',
  replaced: 'was replaced while the node ran, perhaps by a copy or by logrotate',
};

export class FileGuard {
  readonly #context: NodeContext;
  readonly #node: Node;
  readonly #birthmark: Promise<FileHandle | undefined>;
  /** Aborted with the error of the state, which calls nothing back after that. */
  readonly #stateFailure = new AbortController();
  #saving: Promise<void> | undefined;
  #isClosed = false;

  constructor(context: NodeContext, node: Node) {
    this.#context = context;
    this.#node = node;
    this.#birthmark = openBirthmark(context.data.claim.dataDir);
    void context.data.storage.heldFiles.open();
    node.every(CHECK_INTERVAL_MS, async () => this.#confirm(await this.#findLosses('sample')));
  }

  /** To be called before the time limit of a stop begins, since saving may take longer. */
  async checkBeforeStop(): Promise<void> {
    await this.#confirm(await this.#findLossesInTime('sample'));
  }

  /** To be called once the node acknowledges nothing more, and before its stores are closed. */
  async checkAndClose(): Promise<void> {
    await this.#confirm(await this.#findLosses('all'));
    await this.close();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#saving;
    await this.#context.data.storage.heldFiles.close();
    await (await this.#birthmark)?.close();
  }

  /** Takes the place of `fatal` for the stores, which may meet a loss before the next check. */
  readonly onStoreFailure = (error: unknown): void => {
    const { fatal } = this.#context.options;
    if (error instanceof StorageError && error.part === 'state') this.#stateFailure.abort(error);
    if (this.#saving !== undefined) return;
    if (this.#isClosed || !mayBeLoss(error)) {
      fatal(error);
      return;
    }
    this.#context.startup.suspend(oneLine(error));
    this.#node.stop();
    // The program that deletes the files may not have finished.
    this.#saving = delay(CONFIRM_MS)
      .then(() => this.#findLossesInTime('all'))
      .then(([loss]) => (loss === undefined ? fatal(error) : this.#save(loss)));
  };

  #findLosses(coverage: Coverage): Promise<readonly Loss[]> {
    return this.#context.data.storage.checks.findLosses(coverage);
  }

  async #findLossesInTime(coverage: Coverage): Promise<readonly Loss[]> {
    const deadline = deadlineAfter(this.#context.clock, LAST_CHECK_MS_MAX[coverage]);
    return (await deadline.race(this.#findLosses(coverage))) ?? [];
  }

  async #confirm(suspected: readonly Loss[]): Promise<void> {
    if (suspected.length > 0) {
      await delay(CONFIRM_MS);
      const losses = await this.#findLosses('all');
      const loss = losses.find(({ part }) => suspected.some((other) => other.part === part));
      if (loss !== undefined && !this.#isClosed) this.#saving ??= this.#save(loss);
    }
    await this.#saving;
  }

  async #save({ file, how }: Loss): Promise<void> {
    if (await this.#isDeletedOnPurpose()) return;
    const context = this.#context;
    const { options, data } = context;
    const cause = `${path.resolve(file)} ${CAUSES[how]}`;
    options.logger.error({ event: 'file-lost', file }, `${cause}: the node saves its data and stops`);
    await this.#leaveConsensus(`this node saves its data and stops: ${cause}`);
    const birthmark = await this.#birthmark;
    const movedTo = await findMovedDirectory(data, birthmark);
    const parts = { context, node: this.#node, stateFailure: this.#stateFailure.signal, birthmark, movedTo };
    options.fatal(await saveAndDescribe(parts, cause));
  }

  /** Waits for a stop, so that it does not matter whether a check comes just before that. */
  async #isDeletedOnPurpose(): Promise<boolean> {
    const { signal: stop, logger } = this.#context.options;
    const file = path.resolve(this.#context.data.claim.dataDir);
    const birthmark = await this.#birthmark;
    if (!(await isDirectoryDeleted(file, birthmark))) return false;
    if (!stop.aborted) {
      const reason = `${file} was deleted: the node saves its data there in ${STOP_WAIT_MS / 1000} s. Stopping it before then discards the data`;
      logger.error({ event: 'file-lost', file }, reason);
      await this.#leaveConsensus(reason);
      await delay(STOP_WAIT_MS, undefined, { signal: stop }).catch(() => undefined);
    }
    if (!stop.aborted || !(await isDirectoryDeleted(file, birthmark))) return false;
    logger.warn({ event: 'file-lost', file }, `${file} was deleted: the node stops without saving its data`);
    return true;
  }

  async #leaveConsensus(reason: string): Promise<void> {
    const { startup, data } = this.#context;
    const { signal: stateFailure } = this.#stateFailure;
    const node = this.#node;
    startup.suspend(reason);
    // No snapshot can be taken in the middle of a large entry.
    while (!data.storage.state.gate.isOpen && !node.isStopped && !stateFailure.aborted) await delay(10);
    node.stop();
  }
}

function mayBeLoss(error: unknown): boolean {
  return (
    error instanceof StorageError && (error.fault === 'recoverable' || /no such file/i.test(error.message))
  );
}

/** Resolves with the last words of the node. */
async function saveAndDescribe(parts: SaveParts, cause: string): Promise<StorageError> {
  const dataDir = path.resolve(parts.context.data.claim.dataDir);
  const remedy = `Keep other programs out of ${dataDir}, and start the node again with its usual command`;
  try {
    const directory = path.resolve(await saveData(parts));
    if (directory === dataDir)
      return new StorageError('recoverable', `${cause}. The node has saved all its data. ${remedy}`);
    return new StorageError(
      'unusable',
      `${cause}. ${dataDir} holds other data now, so the node has saved its own in ${directory}. To go on with that, set raft.dataDir to it, and start the node again`,
    );
  } catch (error) {
    const moved =
      parts.movedTo === undefined
        ? 'If the directory was moved,'
        : `The directory was moved to ${parts.movedTo}:`;
    const putBack = `${moved} first put it back in place of ${dataDir}, unless the cluster has taken writes since. If most members are put back, each asks for cluster.acceptCopy`;
    return new StorageError(
      'recoverable',
      `${cause}. The node could not save all its data: ${oneLine(error instanceof StorageError ? (error.cause ?? error) : error)}. ${putBack}. ${remedy}: it repairs itself from its other files or its peers, or says what it lacks`,
      error,
    );
  }
}
