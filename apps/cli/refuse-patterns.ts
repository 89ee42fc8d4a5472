/** Refuses a `*` in a prefix, which users of Redis or a shell may expect to be a wildcard. */

import type { Command } from 'commander';
import { quote } from 'shlex';
import type { Context } from './context.js';

/** Throws for a prefix with a `*`, unless some key has that prefix, or `--literal` was passed. */
export async function refusePatterns(context: Context, prefixes: Iterable<unknown>): Promise<void> {
  const { client, consistency, signal, isLiteral } = context;
  if (isLiteral === true) return;
  for (const prefix of prefixes) {
    if (typeof prefix !== 'string' || !prefix.includes('*')) continue;
    if ((await client.count({ prefix, consistency, signal })) > 0) continue;
    const meant = prefix.replace(/(?<!\*)\*+$/, '');
    const remedy = meant.includes('*') ? 'pass each prefix in full' : `pass ${quote(meant)} instead`;
    throw new Error(
      `prefixes don't support wildcards, and no key starts with ${quote(prefix)}; ` +
        `${remedy}, or add --literal if the * is part of the keys`,
    );
  }
}

/**
 * The values of the arguments and options that the command's usage calls `prefix`. With a bare
 * `--prefix`, the first argument is the prefix. Commands that show or remove a rule are exempt,
 * since a rule with a `*` may exist.
 */
export function listPrefixes(command: Command): Set<unknown> {
  const removesRule = ['off', 'delete'].some((name) => command.getOptionValue(name) === true);
  if (removesRule || ['forget', 'quotas'].includes(command.name())) return new Set();
  const values: readonly unknown[] = command.processedArgs;
  // A node refuses a deny with a `*` itself, even with `--literal`.
  if (command.name() === 'allow' && values[1] === 'deny') return new Set();
  const ofOptions = command.options
    .filter(({ long, flags }) => long === '--prefix' || flags.endsWith('<prefix>'))
    .map((option): unknown => command.getOptionValue(option.attributeName()))
    .map((value) => (value === true ? values[0] : value));
  return new Set([
    ...values.filter((_, at) => command.registeredArguments[at]?.name() === 'prefix'),
    ...ofOptions,
  ]);
}
