/** `kv restore --from … --prefix …`: gives some keys of a running cluster a past state. */

import path from 'node:path';
import { formatMoment } from '../../../../backup/describe.js';
import { messageOf } from '../../../../configs/problem.js';
import { replay } from '../../../../backup/restore/replay.js';
import type { RestoredState } from '../../../../store/restored-state.js';
import { Spool } from '../../../../backup/restore/spool.js';
import { EXIT, confirm, type Context } from '../../context.js';
import { jsonLine, print, printLine, warn, write } from '../../output.js';
import { withArchive, type ArchiveFlags, type OpenArchive } from '../archive.js';
import { isPastEnd, readGoal, checkReplay, type GoalFlags } from '../goal.js';
import { applyBatch, inBatches } from './apply.js';
import { refuseOtherCluster, refuseUnarchivedWrites } from './past-end.js';
import { planChanges, type Change, type Reason } from './plan.js';
import { SkippedKeys } from './skipped-keys.js';

export interface PrefixFlags extends ArchiveFlags, GoalFlags {
  /** If given, it is also the prefix, and the longer keys are ignored. */
  readonly onlyKey?: string;
  readonly onlyMissing?: boolean;
  readonly overwriteExpiring?: boolean;
  readonly queues?: 'restore' | 'skip';
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

interface Plan {
  readonly batches: Spool<readonly Change[]>;
  readonly counts: Readonly<Record<Change['action'] | Reason, number>>;
  readonly total: number;
  readonly skipped: SkippedKeys;
  /** The keys of the queues that it changes. */
  readonly queues: ReadonlySet<string>;
}

/** A terminal shows this many changes of each kind; a pipe gets all. */
const SHOWN_MAX = 10;

export async function restorePrefix(context: Context, flags: PrefixFlags, prefix: string): Promise<number> {
  const { client, format, signal } = context;
  if (flags.onlyKey === '') throw new Error('--only-key is empty; pass the key to restore');
  if (prefix === '')
    throw new Error('--prefix is empty; to restore all keys, start a new cluster with --data-dir');
  const goal = readGoal(flags);
  // The replay may take long, so a wrong endpoint or token should show before it.
  await client.list({ prefix, limit: 1, keysOnly: true, signal }).next();
  return withArchive(context, flags, async (archive) => {
    const { plan, moment } = await replay(archive, goal, async (replayed) => {
      archive.hideProgress();
      const endMs = isPastEnd(goal, replayed) ? goal.timeMs : undefined;
      if (endMs !== undefined) await refuseOtherCluster(context, replayed);
      const compared = await compare(context, archive, replayed.state, prefix, flags);
      if (endMs !== undefined && compared.total > 0)
        await refuseUnarchivedWrites(
          context,
          flags.onlyKey === undefined ? { prefix } : { key: prefix },
          replayed,
          endMs,
        );
      checkReplay(goal, replayed);
      return { plan: compared, moment: replayed.moment };
    });
    if (flags.onlyKey !== undefined && Object.values(plan.counts).every((count) => count === 0)) {
      warn(`key not found, either now or at ${formatMoment(moment)}: ${prefix}`);
      return EXIT.notFound;
    }
    await showChanges(context, plan);
    const { create, overwrite, delete: deleted } = plan.counts;
    const summary = `create ${create}, overwrite ${overwrite} and delete ${deleted} keys`;
    warn(`restoring ${prefix} to ${formatMoment(moment)} would ${summary}`);
    plan.skipped.report(plan.counts);
    if (flags.queues === undefined && plan.queues.size > 0) {
      if (flags.dryRun !== true) throw new Error(`nothing was changed; ${describeChoice(plan)}`);
      warn(describeChoice(plan));
    }
    // For scripts, `held` counts every key that is left for its lease or its expiry.
    const held = plan.counts.held + plan.counts.expiring;
    const result = { prefix, revision: String(moment.index), ...plan.counts, held };
    if (flags.dryRun === true || plan.total === 0) {
      if (format === 'json') await write(process.stdout, jsonLine({ ...result, changed: 0, conflicts: 0 }));
      return EXIT.done;
    }
    if (flags.yes !== true) await confirm(context, 'Make these changes?');
    const conflicts = await applyPlan(context, archive, plan);
    const changed = plan.total - conflicts;
    await printLine(format, { ...result, changed, conflicts }, `changed ${changed} keys`);
    if (conflicts === 0) return EXIT.done;
    warn(
      `skipped ${conflicts} keys that other clients changed during the restore; run the command ` +
        'again to restore them too',
    );
    return EXIT.error;
  });
}

/** Only the user knows whether the effects of the jobs are undone too, so there is no default. */
function describeChoice({ queues }: Plan): string {
  const [first] = queues;
  const which = queues.size === 1 ? `the queue ${first}` : `${queues.size} queues, such as ${first}`;
  return (
    `this would change ${which}, and jobs completed since that time would run again: add ` +
    '--queues skip to leave queues unchanged, or stop their workers and add --queues restore'
  );
}

async function compare(
  { client, signal }: Context,
  { directory }: OpenArchive,
  state: RestoredState,
  prefix: string,
  flags: PrefixFlags,
): Promise<Plan> {
  const counts = {
    create: 0,
    overwrite: 0,
    delete: 0,
    same: 0,
    held: 0,
    expiring: 0,
    ended: 0,
    present: 0,
    queued: 0,
  };
  const queues = new Set<string>();
  const skipped = new SkippedKeys();
  const enclosingQueue = await findEnclosingQueue(client, state, prefix);
  const old = narrowTo(flags.onlyKey, state.listKeys(prefix));
  const live = narrowTo(
    flags.onlyKey,
    client.list({ prefix, verbose: true, consistency: 'linearizable', signal }),
  );
  async function* changes(): AsyncGenerator<Change> {
    for await (const planned of planChanges(old, live, {
      onlyMissing: flags.onlyMissing === true,
      overwritesExpiring: flags.overwriteExpiring === true,
      skipsQueues: flags.queues === 'skip',
      enclosingQueue,
      nowMs: Date.now(),
      onLeft: (key, reason) => skipped.add(key, reason),
    })) {
      signal.throwIfAborted();
      counts[typeof planned === 'string' ? planned : planned.action] += 1;
      if (typeof planned === 'string') continue;
      if (planned.queue !== undefined) queues.add(planned.queue);
      yield planned;
    }
  }
  const batches = new Spool<readonly Change[]>(path.join(directory, 'changes'));
  for await (const batch of inBatches(changes())) await batches.append(batch);
  return { batches, counts, queues, skipped, total: counts.create + counts.overwrite + counts.delete };
}

/** `onlyKey` sorts before all longer keys that start with it, so the rest need not be read. */
async function* narrowTo<T extends { readonly key: string }>(
  onlyKey: string | undefined,
  entries: AsyncIterable<T>,
): AsyncGenerator<T> {
  for await (const entry of entries) {
    if (onlyKey !== undefined && entry.key !== onlyKey) return;
    yield entry;
  }
}

/** For `queues/mail/dead/`, it is `queues/mail/`, if the backup or the cluster has that key. */
async function findEnclosingQueue(
  client: Context['client'],
  state: RestoredState,
  prefix: string,
): Promise<string | undefined> {
  const queue = /^(.*queues\/[^/]+\/)./s.exec(prefix)?.[1];
  if (queue === undefined) return undefined;
  for (const keys of [state.listKeys(queue), client.list({ prefix: queue, limit: 1, keysOnly: true })])
    for await (const { key } of keys) {
      if (key === queue) return queue;
      break;
    }
  return undefined;
}

async function showChanges({ format }: Context, { batches, total }: Plan): Promise<void> {
  const show = (changes: readonly Pick<Change, 'action' | 'key'>[]): Promise<void> =>
    print(
      format,
      changes,
      ['change', 'key'],
      changes.map(({ action, key }) => [action, key]),
    );
  const shown: Pick<Change, 'action' | 'key'>[] = [];
  const counts = { create: 0, overwrite: 0, delete: 0 };
  for await (const batch of batches) {
    const changes = batch.map(({ action, key }) => ({ action, key }));
    if (format !== 'table') await show(changes);
    else shown.push(...changes.filter(({ action }) => (counts[action] += 1) <= SHOWN_MAX));
  }
  if (shown.length === 0) return;
  await show(shown);
  if (shown.length < total)
    await write(process.stdout, `and ${total - shown.length} more; --output plain lists all\n`);
}

/** Resolves with the number of keys that others have changed since the comparison. */
async function applyPlan(context: Context, archive: OpenArchive, { batches, total }: Plan): Promise<number> {
  let done = 0;
  let conflicts = 0;
  try {
    for await (const batch of batches) {
      for (const key of await applyBatch(context, batch)) {
        archive.hideProgress();
        warn(`skipped ${key}: it changed during the restore`);
        conflicts += 1;
      }
      done += batch.length;
      archive.progress('writing', done / total);
    }
    return conflicts;
  } catch (error) {
    const state =
      `at least ${done - conflicts} of ${total} keys were restored; run the command again for ` + 'the rest';
    // After Ctrl-C, no error is printed.
    if (context.signal.aborted) warn(state);
    throw new Error(`${messageOf(error)}; ${state}`, { cause: error });
  } finally {
    archive.hideProgress();
  }
}
