/**
 * Builds the state of a past moment: loads the newest intact full backup before it, and applies the
 * archived log entries up to it.
 */

import { rm } from 'node:fs/promises';
import path from 'node:path';
import { findLostGeneration } from '../archive-end.js';
import { listFullBackups, type Catalog } from '../catalog.js';
import { describeForks } from '../forks.js';
import { withHold } from '../holds.js';
import { formatMoment } from '../describe.js';
import type { FullBackup, Moment } from '../names.js';
import { readLog } from '../read-log.js';
import type { Entry, Index } from '../../raft/entry.js';
import type { SnapshotHeader } from '../../snapshot/format.js';
import { isFaultOfObject, readBackups, readFullBackup, type ArchiveAccess } from './archive-access.js';
import { findMoment, type FoundMoment } from './find-moment.js';
import { HashComparison, type Comparison } from './hash-comparison.js';
import { commandsOf } from '../../state-machine/codec/batch.js';
import { keysOf } from '../../state-machine/commands.js';
import { EntryError } from '../../store/offline-applier.js';
import { RestoredState } from '../../store/restored-state.js';
import { ScratchState } from '../../store/scratch-state.js';

/** The last revision to include, or the latest time; with neither, all that the archive has. */
export interface Goal {
  readonly index?: Index | undefined;
  readonly timeMs?: number | undefined;
  /** Later full backups are not used. */
  readonly baseIndexMax?: Index;
  /** Entries whose failing writes are dropped; see `OfflineApplier.dropFailingWrites`. */
  readonly skipped?: readonly Index[] | undefined;
}

export interface Replayed {
  readonly state: RestoredState;
  /** The last entry that the state includes. */
  readonly moment: Moment;
  /** The cluster that has written that entry. */
  readonly clusterId: string;
  /** Whether the archive has no later entry. */
  readonly isNewest: boolean;
  /**
   * The state's hashes before and after the replay, and their comparison with the cluster's hashes.
   */
  readonly hashes: Comparison & {
    readonly baseIndex: Index;
    readonly baseHash: string;
    readonly hash: string;
  };
  /** Set if the archive had later writes, which can't be restored any more. */
  readonly loss: string | undefined;
  /** For example, that an older full backup was used because a newer one is damaged. */
  readonly warnings: readonly string[];
}

/**
 * The state is valid until `use` has settled.
 *
 * @throws Error if the goal can't be reached; it says why, and which moment can be restored instead
 */
export async function replay<T>(
  access: ArchiveAccess,
  goal: Goal,
  use: (replayed: Replayed) => Promise<T>,
): Promise<T> {
  const stateDirectory = path.join(access.directory, 'state');
  const state = await ScratchState.open(stateDirectory, access.keys !== undefined);
  try {
    let replayed: Replayed | undefined;
    while (replayed === undefined) replayed = await tryReplay(access, goal, state);
    return await use(replayed);
  } finally {
    await state.close();
    await rm(stateDirectory, { recursive: true });
  }
}

/**
 * Resolves with undefined if retention deleted the full backup meanwhile, so the caller can retry.
 */
async function tryReplay(access: ArchiveAccess, goal: Goal, state: ScratchState) {
  const { target, signal } = access;
  const catalog = await readBackups(target, signal);
  const plan = await planReplay(access, catalog, goal);
  const [{ index }] = plan.bases;
  try {
    return await withHold(target, index, () => followPlan(access, catalog, plan, state));
  } catch (error) {
    if (((await listFullBackups(target, { signal }))[0]?.index ?? 0) > index) return undefined;
    throw error;
  }
}

interface Plan extends Partial<FoundMoment>, Pick<Goal, 'skipped'> {
  /** The last entry to apply. */
  readonly index: Index;
  /** The full backups from which that entry may be reachable, newest first. */
  readonly bases: readonly [FullBackup, ...FullBackup[]];
  readonly isNewest: boolean;
}

async function planReplay(access: ArchiveAccess, catalog: Catalog, goal: Goal): Promise<Plan> {
  const { location } = access.target;
  const { fullBackups } = catalog;
  // Nothing of a generation without a full backup can be restored.
  const newest = catalog.lastOfGeneration(fullBackups.at(-1)?.index ?? 0);
  const found = goal.timeMs === undefined ? undefined : await findMoment(access, catalog, goal.timeMs);
  const index = found?.moment.index ?? goal.index ?? newest.index;
  if (index > newest.index)
    throw new Error(
      `${location} ends at ${formatMoment(newest)}; --revision expects a revision as kv prints it, and etcd API revisions are 1,024 times larger`,
    );
  const [base, ...older] = fullBackups
    .filter((full) => full.index <= Math.min(index, goal.baseIndexMax ?? index))
    .reverse();
  if (base !== undefined)
    return {
      ...found,
      skipped: goal.skipped,
      index,
      bases: [base, ...older],
      isNewest: index === newest.index,
    };
  const oldest = formatMoment(fullBackups[0] ?? newest);
  throw new Error(`the oldest point that can be restored from ${location} is ${oldest}`);
}

async function followPlan(
  access: ArchiveAccess,
  { fullBackups }: Catalog,
  plan: Plan,
  state: ScratchState,
): Promise<Replayed> {
  const { base, header, damage } = await loadBase(access, plan.bases, state);
  const baseHash = await state.readHash();
  const comparison = new HashComparison();
  const losses: string[] = [];
  const apply = async (entries: readonly Entry[]): Promise<void> => {
    const at = entries.findIndex(({ index }) => plan.skipped?.includes(index) === true);
    comparison.add(await state.apply(at < 0 ? entries : entries.slice(0, at)));
    const skipped = entries[at];
    if (skipped === undefined) return;
    const rest = await state.dropFailingWrites(skipped);
    losses.push(...describeLosses(skipped, rest));
    await state.apply([rest]);
    await apply(entries.slice(at + 1));
  };
  const { moment, obstacle = plan.obstacle } = await applyLog(access, { base, header }, plan.index, apply);
  if (obstacle !== undefined) {
    const next = fullBackups.find((full) => full.index > plan.index);
    const later = next === undefined ? '' : `; the next restorable point is ${formatMoment(next)}`;
    const remedy = `the latest earlier point that can be restored is ${formatMoment(moment)}, with --revision ${moment.index}`;
    throw new Error(`${[...damage, obstacle].join('; ')}; ${remedy}${later}`);
  }
  const { result } = comparison;
  const { target, keys, signal } = access;
  const lost = plan.isNewest ? await findLostGeneration(target, keys, { signal }) : undefined;
  return {
    state: await RestoredState.read(state, header),
    moment: plan.moment ?? moment,
    clusterId: header.clusterId,
    isNewest: plan.isNewest,
    loss: lost?.message,
    hashes: { ...result, baseIndex: base.index, baseHash, hash: await state.readHash() },
    warnings: [
      ...(plan.warnings ?? []),
      ...losses,
      ...(await describeForks(target, { signal })),
      ...(lost === undefined ? [] : [lost.message]),
      ...(result.difference === undefined ? [] : [result.difference]),
      ...damage.map((one) => `${one}; the restore did not use it`),
    ],
  };
}

function describeLosses(entry: Entry, rest: Entry): string[] {
  const describe = ({ type, data }: Entry): string[] =>
    type === 'command' ? commandsOf(data).map((one) => `${one.op} ${JSON.stringify(keysOf(one))}`) : [];
  const kept = new Set(describe(rest));
  return describe(entry).flatMap((one) =>
    kept.has(one) ? [] : `omitted from revision ${entry.index}: ${one}`,
  );
}

async function loadBase(access: ArchiveAccess, bases: readonly FullBackup[], state: ScratchState) {
  const damage: string[] = [];
  for (const base of bases) {
    try {
      const header = await readFullBackup(access, base, undefined, (snapshot) => state.load(snapshot));
      return { base, header, damage };
    } catch (error) {
      if (!isFaultOfObject(error)) throw error;
      damage.push(error.message);
    }
  }
  throw new Error(
    `${damage.join('; ')}; there is no older full backup; "kv backups verify" shows what can be restored`,
  );
}

/**
 * Resolves with the last applied entry, and with the reason if the replay stopped before
 * `lastIndex`.
 */
async function applyLog(
  { target, keys, signal, progress }: ArchiveAccess,
  { base, header }: { readonly base: FullBackup; readonly header: SnapshotHeader },
  lastIndex: Index,
  apply: (entries: readonly Entry[]) => Promise<void>,
): Promise<{ readonly moment: Moment; readonly obstacle?: string }> {
  let moment: Moment = { index: base.index, timeMs: base.timeMs };
  if (moment.index === lastIndex) return { moment };
  try {
    for await (const { entries } of readLog(target, base, { clusterId: header.clusterId, keys, signal })) {
      const wanted = entries.slice(0, lastIndex - moment.index);
      await apply(wanted);
      const { index, timeMs } = wanted.at(-1) ?? moment;
      moment = { index, timeMs };
      if (index === lastIndex) return { moment };
      progress('replaying the changes', (index - base.index) / (lastIndex - base.index));
    }
  } catch (error) {
    if (error instanceof EntryError) {
      const remedy = `restore with the release that archived it, or skip the failing write with "kv restore --skip-entry ${error.index}"`;
      throw new Error(`${error.message}; ${remedy}`, { cause: error });
    }
    if (!isFaultOfObject(error)) throw error;
    return { moment, obstacle: error.message };
  }
  return { moment, obstacle: `the changes after revision ${moment.index} are missing` };
}
