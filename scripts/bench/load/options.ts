/** The options that the benchmark commands share. */

import path from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { ROOT } from '../../launcher/cluster.js';

export interface ReportOptions {
  readonly save: boolean;
  readonly dir: string;
  /** In minutes. */
  readonly limit: number;
}

export function positive(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError('It must be a whole number from 1 up.');
  return Number(text);
}

export function oneOf<T extends string>(choices: readonly T[]): (text: string) => T {
  return (text) => {
    const choice = choices.find((name) => name === text);
    if (choice === undefined) throw new InvalidArgumentError(`Allowed choices are ${choices.join(', ')}.`);
    return choice;
  };
}

export function listOf<T>(parse: (text: string) => T): (text: string) => T[] {
  return (text) => text.split(',').map(parse);
}

export function benchCommand(script: string, description: string): Command {
  return new Command(script.includes('--') ? `npm run ${script}` : `npm run ${script} --`)
    .description(description)
    .option('--dir <path>', 'directory for the data; on a real disk', path.join(ROOT, 'data'));
}
