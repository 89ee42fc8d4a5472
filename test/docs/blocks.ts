/** Parses the fenced blocks of a page. `reader.ts` says what their attributes mean. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../scripts/launcher/cluster.js';

export interface Block {
  /** The first word of the fence's info string; may be empty. */
  readonly language: string;
  /** Its further words, `name` or `name=value`, which a rendered page does not show. */
  readonly attributes: ReadonlyMap<string, string>;
  readonly text: string;
  /** The line of the opening fence, from 1. */
  readonly line: number;
}

export interface Step {
  readonly command: string;
  /** Lines of the output; empty if none is shown. */
  readonly shown: readonly string[];
}

/** What a shell prints after a command that has ended by SIGKILL. */
export const KILLED = 'Killed';

export const readPage = (page: string): string => readFileSync(path.resolve(ROOT, page), 'utf8');

export function blocksOf(markdown: string): readonly Block[] {
  const blocks: Block[] = [];
  let open: { info: string; indent: number; line: number; text: string[] } | undefined;
  for (const [at, text] of markdown.split('\n').entries()) {
    const info = /^\s*```(.*)$/.exec(text)?.[1];
    if (info === undefined) open?.text.push(text.slice(open.indent));
    else if (open === undefined) open = { info, indent: text.indexOf('`'), line: at + 1, text: [] };
    else {
      const [language = '', ...words] = open.info.trim().split(/\s+/);
      const pairs = words.map((word) => word.split('='));
      const attributes = new Map(pairs.map(([name = '', value = '']) => [name, value]));
      blocks.push({ language, attributes, line: open.line, text: open.text.join('\n') });
      open = undefined;
    }
  }
  if (open !== undefined) throw new Error(`the block of line ${open.line} does not end`);
  return blocks;
}

/**
 * The commands of a shell block, in order. Indented lines and `done` continue a command, and the
 * comment lines after it are its output.
 */
export function stepsOf(text: string): readonly Step[] {
  const steps: { command: string; shown: string[] }[] = [];
  for (const line of text.split('\n')) {
    if (line.trim() === '') continue;
    const last = steps.at(-1);
    if (!/^(#|\s|done$)/.test(line)) steps.push({ command: line, shown: [] });
    else if (last === undefined) throw new Error(`this line follows no command: ${line}`);
    else if (line.startsWith('#')) last.shown.push(line.replace(/^# ?/, ''));
    else last.command += `\n${line}`;
  }
  return steps;
}
