/** No command of `kv auth` removes or creates something without saying so. */

import { quote } from 'shlex';
import { confirmOnTerminal, type Context, type YesFlag } from '../context.js';
import { printable, warn } from '../output.js';

/** What a change does that its command does not spell out, or that is hard to undo. */
export interface Effect {
  /**
   * The question that a terminal gets first; absent if the command says clearly enough what it
   * does.
   */
  readonly question?: string | undefined;
  /** Printed afterwards, on standard error. */
  readonly report: string;
  /** The commands that undo the change. Each is a list of the words that follow `kv auth`. */
  readonly undo?: readonly (readonly string[])[];
}

export async function applyChange(
  context: Context,
  flags: YesFlag,
  effect: Effect | undefined,
  change: () => Promise<void>,
): Promise<void> {
  if (effect?.question !== undefined) await confirmOnTerminal(context, flags, printable(effect.question));
  await change();
  if (effect === undefined) return;
  const commands = (effect.undo ?? []).map((words) => ['kv auth', ...words.map(quote)].join(' '));
  warn(commands.length === 0 ? effect.report : `${effect.report}; to undo: ${commands.join(' && ')}`);
}

/** The words of a command. An argument that begins with a dash has to follow `--`. */
export function commandWords(name: string, args: readonly string[], options: readonly string[] = []) {
  const needsDashes = args.some((word) => word.startsWith('-'));
  return [...name.split(' '), ...(needsDashes ? [...options, '--', ...args] : [...args, ...options])];
}
