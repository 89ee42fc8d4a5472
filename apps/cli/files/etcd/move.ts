/** The steps of a move, in either direction. */

import type { Context } from '../../context.js';
import { warn } from '../../output.js';
import { createProgress } from '../progress.js';
import { Copier } from './copier.js';
import { Follower } from './follower.js';
import { NO_LEASE, type KeyValue, type LiveSource, type Source, type Target } from './stores.js';

export interface MoveOptions {
  readonly follow?: boolean;
  readonly replace?: boolean;
  readonly concurrency: number;
  /** How far the revisions of the target start above the newest one of the source. */
  readonly bumpRevision: number;
}

export interface Tally {
  keys: number;
  bytes: number;
}

export interface Moved extends Readonly<Tally> {
  readonly leases: number;
  /** The newest revision of the target. */
  readonly revision: number;
  /** False if the source has changed since it was read. */
  readonly isComplete: boolean;
}

/**
 * Afterwards the target has only revisions above those of the source, and no history. So a client
 * that resumes a watch or a listing is told "compacted", and reads again.
 */
export async function move(
  context: Context,
  source: Source | LiveSource,
  target: Target,
  options: MoveOptions,
): Promise<Moved> {
  await target.raiseRevision((await source.status()).revision + options.bumpRevision);
  if (options.replace === true) await target.clear();
  const copier = new Copier(source, target, options.concurrency);
  const { revision, keys } = await source.status();
  await target.raiseRevision(revision);
  const follower =
    options.follow === true && 'watch' in source
      ? new Follower(context, source, copier, revision)
      : undefined;
  const tally = { keys: 0, bytes: 0 };
  try {
    await copier.copy(showProgress(source.pages(revision), keys, tally));
    await follower?.followUntilEnter();
    for (;;) {
      await follower?.catchUp();
      const leases = await copier.handOverLeases();
      const newest = await source.status();
      await target.raiseRevision(newest.revision);
      const done = { ...tally, leases, revision: await target.compact() };
      if (follower === undefined) return { ...done, isComplete: newest.revision === revision };
      if (await follower.isUpToDate()) return { ...done, keys: newest.keys, isComplete: true };
    }
  } catch (error) {
    warn(
      `the copy in ${target.name} is incomplete; don't switch, and run the command again ` +
        '(--replace deletes all keys there first)',
    );
    throw error;
  }
}

/** Copies only the keys without a lease, and leaves the revisions alone. */
export async function copyKeys(source: Source, target: Target, concurrency: number): Promise<Tally> {
  const { revision, keys } = await source.status();
  async function* pages(): AsyncGenerator<readonly KeyValue[], void> {
    for await (const page of source.pages(revision)) yield page.filter(({ lease }) => lease === NO_LEASE);
  }
  const tally = { keys: 0, bytes: 0 };
  await new Copier(source, target, concurrency).copy(showProgress(pages(), keys, tally));
  return tally;
}

async function* showProgress(
  pages: AsyncIterable<readonly KeyValue[]>,
  total: number,
  tally: Tally,
): AsyncGenerator<readonly KeyValue[], void> {
  const progress = createProgress(total);
  try {
    for await (const page of pages) {
      yield page;
      tally.keys += page.length;
      for (const { key, value } of page) tally.bytes += key.length + value.length;
      progress.update(tally.keys, tally.keys);
    }
  } finally {
    progress.stop();
  }
}
