/** Of a repeated option, commander keeps the last value, and drops the others in silence. */

import { isDeepStrictEqual } from 'node:util';
import type { Command } from 'commander';

/**
 * Makes the command and its subcommands warn once of each option that loses a value. Call it after
 * all options are added. The warning has no values, since any of them may hold a secret.
 */
export function warnOfRepeatedOptions(command: Command, warn: (text: string) => void): void {
  for (const option of command.options) {
    let earlier: unknown;
    let hasWarned = false;
    // Commander's own listener has stored the parsed value by now.
    command.on(`option:${option.name()}`, () => {
      const value: unknown = command.getOptionValue(option.attributeName());
      if (!hasWarned && earlier !== undefined && !isKept(earlier, value)) {
        warn(`${option.long ?? option.flags} was passed more than once; only the last value is used`);
        hasWarned = true;
      }
      earlier = value;
    });
  }
  for (const subcommand of command.commands) warnOfRepeatedOptions(subcommand, warn);
}

/** An option that collects its values appends each one to a list. */
function isKept(earlier: unknown, value: unknown): boolean {
  const areLists = Array.isArray(earlier) && Array.isArray(value);
  return isDeepStrictEqual(earlier, areLists ? value.slice(0, earlier.length) : value);
}
