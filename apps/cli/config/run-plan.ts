/** Shows a plan, asks, commits it, and prints its undo. */

import { quote } from 'shlex';
import { commandWords } from '../auth/apply-change.js';
import { confirm, type Context, type YesFlag } from '../context.js';
import { cellOf, print, printLine, warn } from '../output.js';
import type { KeyState } from './listing.js';
import { commitPlan, nameKeys, type Plan, type PlannedChange } from './plan.js';

export interface PlanFlags extends YesFlag {
  readonly dryRun?: boolean;
  readonly showValues?: boolean;
}

export async function runPlan(context: Context, plan: Plan, flags: PlanFlags): Promise<void> {
  const changed = plan.changes.length;
  if (changed === 0) return printLine(context.format, { changed }, 'nothing differs');
  await showPlan(context, plan, flags);
  const expiring = plan.changes.filter(({ from }) => from?.isExpiring === true).map(({ key }) => key);
  if (expiring.length > 0)
    warn(
      "these keys will lose their expiry, so kv revert --prefix can't undo this change: " +
        nameKeys(expiring),
    );
  if (flags.dryRun === true) return;
  if (flags.yes !== true) await confirm(context, 'Make these changes?');
  const revision = await commitPlan(context, plan);
  await printLine(context.format, { changed, revision }, revision, `done, revision ${revision}`);
  if (expiring.length === 0)
    warn(`to undo this: ${formatRevertCommand(plan.present.prefix, '--revision', revision)}`);
}

export function formatRevertCommand(prefix: string, option: '--revision' | '--to', revision: string): string {
  return commandWords('kv revert --prefix', [prefix], [option, revision]).map(quote).join(' ');
}

function showPlan({ format }: Context, { changes }: Plan, { yes, showValues }: PlanFlags): Promise<void> {
  // Some CI services give a job a terminal.
  const isPerson = process.stdin.isTTY && process.stdout.isTTY && yes !== true && !process.env['CI'];
  const show = (state: KeyState | undefined) => (state?.value === undefined ? null : cellOf(state.value));
  const rows = changes.map((change) => ({
    action: nameAction(change),
    key: change.key,
    ...((showValues ?? isPerson) && { from: show(change.from), to: show(change.to) }),
  }));
  return print(
    format,
    rows,
    Object.keys(rows[0] ?? {}),
    rows.map((row) => Object.values(row)),
  );
}

function nameAction({ from, to }: PlannedChange): string {
  if (to === undefined) return 'delete';
  return from === undefined ? 'create' : 'overwrite';
}
