/** Completion at the prompt: commands, options and keys. */

import type { CompleterResult } from 'node:readline';
import type { Command } from 'commander';
import { wordsByCommand } from '../completion.js';
import type { Context } from '../context.js';
import { quoteWord } from './words.js';

/** How many keys are offered. */
const KEYS_MAX = 50;
/** Short, since the user is waiting. */
const COMPLETION_MS = 1_000;

type Callback = (error: null, result: CompleterResult) => void;

export function completer(
  { client, signal }: Pick<Context, 'client' | 'signal'>,
  program: Command,
): (line: string, callback: Callback) => void {
  const words = wordsByCommand(program);
  const keyCommands = new Set(
    program.commands
      .filter(
        ({ registeredArguments: [first] }) => first !== undefined && ['key', 'prefix'].includes(first.name()),
      )
      .flatMap((command) => [command.name(), ...command.aliases()]),
  );

  async function keysFrom(prefix: string): Promise<string[]> {
    const found: string[] = [];
    const options = { limit: KEYS_MAX, timeoutMs: COMPLETION_MS, consistency: 'stale', signal } as const;
    try {
      for await (const { key } of client.list({ ...options, prefix, keysOnly: true }))
        found.push(quoteWord(key));
    } catch {
      // If the cluster is unreachable, no keys are offered.
    }
    return found;
  }

  async function complete(line: string): Promise<CompleterResult> {
    const typed = line.trimStart().split(/\s+/);
    const partial = typed.pop() ?? '';
    let command = '';
    let others = 0;
    for (const word of typed) {
      const next = command === '' ? word : `${command} ${word}`;
      if (words.has(next)) command = next;
      else others += 1;
    }
    const matches = (words.get(command) ?? []).filter((word) => word.startsWith(partial));
    const isKey = keyCommands.has(command) && others === 0 && !partial.startsWith('-');
    if (isKey) return [await keysFrom(partial), partial];
    // Offers options only after the first dash.
    return [
      matches.filter((word) => partial !== '' || !word.startsWith('-')).map((word) => `${word} `),
      partial,
    ];
  }

  return (line, callback) => void complete(line).then((result) => callback(null, result));
}
