/** A prefix is no pattern, but people who know Redis or a shell put a `*` into it. */

import type { Command } from 'commander';
import { quoteForShell } from './auth/apply-change.js';
import { warn } from './output.js';

/** It is only a warning, since a key may contain `*`. */
export function warnIfPattern(prefix: unknown): void {
  if (typeof prefix !== 'string' || !prefix.includes('*')) return;
  const meant = prefix.replace(/(?<!\*)\*+$/, '');
  const remedy = meant.includes('*') ? 'pass each prefix in full' : `did you mean ${quoteForShell(meant)}?`;
  warn(
    `prefixes don't support wildcards, so ${quoteForShell(prefix)} matches only keys with a ` +
      `literal *; ${remedy}`,
  );
}

/**
 * The values of the arguments and options that the command's usage calls `prefix`. A `--prefix`
 * without a value makes a prefix of the first argument.
 */
export function listPrefixes(command: Command): Set<unknown> {
  const values: readonly unknown[] = command.processedArgs;
  const ofOptions = command.options
    .filter(({ long, flags }) => long === '--prefix' || flags.endsWith('<prefix>'))
    .map((option): unknown => command.getOptionValue(option.attributeName()))
    .map((value) => (value === true ? values[0] : value));
  return new Set([
    ...values.filter((_, at) => command.registeredArguments[at]?.name() === 'prefix'),
    ...ofOptions,
  ]);
}
