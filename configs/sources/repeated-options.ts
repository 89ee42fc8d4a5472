/** Of a repeated option, commander keeps the last value, and drops the others in silence. */

import type { EventEmitter } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import type { Command } from 'commander';

/** A later value may override an alias's, since these options choose no data. */
const OVERRIDABLE: ReadonlySet<string> = new Set(['output', 'timeout']);

/**
 * Makes the command and its subcommands fail if an option would lose a value. Call it after all
 * options are added. The error has no values, since any of them may hold a secret.
 */
export function refuseRepeatedOptions(command: Command): void {
  const earlierValues = new Map<string, unknown>();
  for (const option of command.options) {
    const name = option.attributeName();
    if (OVERRIDABLE.has(name)) continue;
    // A script parses each of its lines with the same commands, and commander resets the sources.
    (command as unknown as EventEmitter).prependListener(`option:${option.name()}`, () => {
      if (command.getOptionValueSource(name) !== 'cli') earlierValues.delete(name);
    });
    // Commander's own listener has stored the parsed value by now.
    command.on(`option:${option.name()}`, () => {
      const value: unknown = command.getOptionValue(name);
      if (earlierValues.has(name) && !isKept(earlierValues.get(name), value)) {
        const remedy = option.flags.endsWith('<list>') ? ', with commas between the items' : '';
        command.error(
          `error: ${option.long ?? option.flags} was passed more than once; pass it once${remedy}`,
        );
      }
      earlierValues.set(name, value);
    });
  }
  for (const subcommand of command.commands) refuseRepeatedOptions(subcommand);
}

/** An option that collects its values appends each one to a list. */
function isKept(earlier: unknown, value: unknown): boolean {
  const areLists = Array.isArray(earlier) && Array.isArray(value);
  return isDeepStrictEqual(earlier, areLists ? value.slice(0, earlier.length) : value);
}
