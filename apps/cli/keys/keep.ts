/** `kv keep`: the rules that keep the changes of a prefix. */

import type { HistoryRule } from '../../../api/types/history.js';
import { EXIT, confirmOnTerminal, type Context, type YesFlag } from '../context.js';
import { refuseFlags } from '../options.js';
import { print, printLine, printable, warn, type Format } from '../output.js';

interface KeepFlags extends YesFlag {
  readonly changes?: number;
  readonly bytes?: number;
  readonly off?: boolean;
}

export function keep(context: Context, prefix: string | undefined, flags: KeepFlags): Promise<unknown> {
  if (prefix !== undefined)
    return flags.off === true ? removeRule(context, prefix, flags) : setRule(context, prefix, flags);
  refuseFlags(flags, ['changes', 'bytes', 'off'], 'needs a prefix, as in: kv keep config/');
  return listRules(context);
}

async function listRules({ client, format, signal }: Context): Promise<void> {
  const rules = await client.historyRules({ signal });
  if (rules.length === 0 && format === 'table') warn('there are no rules; create one with "kv keep PREFIX"');
  else await printRules(format, rules);
}

async function setRule(context: Context, prefix: string, flags: KeepFlags): Promise<void> {
  const { client, format, signal } = context;
  const { changes: changesMax, bytes: bytesMax } = flags;
  const before = await findRule(context, prefix);
  if (before !== undefined && mayDropChanges(before, flags)) {
    const question = `Lower the limits for ${printable(prefix)}? Changes beyond the new limits will be dropped.`;
    await confirmOnTerminal(context, flags, question);
  }
  await client.keepHistory(prefix, { changesMax, bytesMax, signal });
  const rule = await findRule(context, prefix);
  if (rule !== undefined) await printRules(format, [rule]);
}

function mayDropChanges(rule: HistoryRule, { changes = Infinity, bytes = Infinity }: KeepFlags): boolean {
  return changes < Math.min(rule.changesMax, rule.changes) || bytes < rule.bytes;
}

async function removeRule(context: Context, prefix: string, flags: YesFlag): Promise<number> {
  const { client, format, signal } = context;
  const rule = await findRule(context, prefix);
  if (rule === undefined) {
    warn(`no rule has the prefix ${prefix}; "kv keep" lists the rules`);
    return EXIT.notFound;
  }
  const name = `the rule for ${printable(prefix)}`;
  if (rule.changes > 0) await confirmOnTerminal(context, flags, `Remove ${name} and all its kept changes?`);
  await client.removeHistoryRule(prefix, { signal });
  await printLine(format, { success: true, prefix }, 'removed', `removed ${name}`);
  return EXIT.done;
}

async function findRule({ client, signal }: Context, prefix: string): Promise<HistoryRule | undefined> {
  return (await client.historyRules({ signal })).find((rule) => rule.prefix === prefix);
}

function printRules(format: Format, rules: readonly HistoryRule[]): Promise<void> {
  const rows = rules.map(({ prefix, changes, changesMax, bytes, bytesMax }) => [
    prefix,
    changes,
    changesMax,
    { bytes },
    { bytes: bytesMax },
  ]);
  return print(format, rules, ['prefix', 'changes', 'max per key', 'bytes', 'max bytes'], rows);
}
