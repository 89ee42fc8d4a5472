/** `kv revert --prefix`. It refuses unless it can prove what every key was. */

import type { Context } from '../context.js';
import { warn } from '../output.js';
import { checkPrefix, isSame, readWholePrefix, type Caller, type Listing } from './listing.js';
import { findLatestRevision, readPast } from './past.js';
import { PlanError, createPlan, refuseKeys, type Plan } from './plan.js';
import { runPlan, type PlanFlags } from './run-plan.js';
import { warnOfLaterChanges, warnOfSeries } from './undo-warnings.js';

export interface RevertFlags extends PlanFlags {
  readonly prefix?: boolean;
  readonly revision?: number;
  readonly to?: string;
}

export async function revertPrefix(context: Context, prefix: string, flags: RevertFlags): Promise<void> {
  checkPrefix(prefix);
  const { to } = flags;
  if (to !== undefined) {
    if (!/^\d{1,15}$/.test(to)) throw new Error('--to must be a revision from kv history --prefix');
    return runPlan(context, await planReturn(context, prefix, Number(to)), flags);
  }
  const revision = flags.revision ?? (await findLatestRevision(context, prefix));
  // Warn first, since planning fails if the last writes of an import changed no value.
  if (flags.revision === undefined) await warnOfSeries(context, prefix, revision);
  const plan = await planUndo(context, prefix, revision);
  await warnOfLaterChanges(context, plan, revision);
  if (flags.revision === undefined)
    warn(
      `this undoes revision ${revision}; running the command again would undo the revert, so ` +
        `retry only with --revision ${revision}`,
    );
  return runPlan(context, plan, flags);
}

/** Undoes one revision, and leaves the later changes of other keys. */
export async function planUndo(caller: Caller, prefix: string, revision: number): Promise<Plan> {
  const present = await readPresent(caller, prefix, revision);
  const before = await readPast(caller, present, revision - 1);
  const after = await readPast(caller, present, revision);
  const keys = [...new Set([...before.keys(), ...after.keys()])].filter(
    (key) => !isSame(before.get(key), after.get(key)),
  );
  if (keys.length === 0)
    throw new PlanError(
      `revision ${revision} changed no values in ${prefix}`,
      'choose another revision with --revision',
    );
  // A key that has its old value again is no conflict, so a script may repeat an undo.
  const changedAgain = keys.filter(
    (key) => ![before, after].some((past) => isSame(past.get(key), present.keys.get(key))),
  );
  refuseKeys(
    changedAgain,
    `these keys were changed again after revision ${revision}`,
    `revert them first, or undo all later changes too, with --to ${revision - 1}`,
  );
  return createPlan(present, new Map(keys.map((key) => [key, before.get(key)])), { isWhole: false });
}

/** Makes the whole prefix what it was at a revision. */
export async function planReturn(caller: Caller, prefix: string, revision: number): Promise<Plan> {
  const present = await readPresent(caller, prefix, revision);
  const past = await readPast(caller, present, revision);
  // `--to 1` may be meant as one step back.
  if (past.size === 0)
    throw new PlanError(
      `${prefix} had no keys at revision ${revision}`,
      'to empty a prefix, use kv delete --prefix',
    );
  const keys = [...past.keys(), ...present.keys.keys()];
  return createPlan(present, new Map(keys.map((key) => [key, past.get(key)])), { isWhole: true });
}

async function readPresent(caller: Caller, prefix: string, revision: number): Promise<Listing> {
  const present = await readWholePrefix(caller, prefix);
  if (revision <= Number(present.revision)) return present;
  throw new PlanError(`there is no revision ${revision} yet`, `the cluster is at ${present.revision}`);
}
