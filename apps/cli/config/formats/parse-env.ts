/**
 * Parses a .env file. The values are those of dotenv. But dotenv skips a line that it can't read,
 * and `--prune` would then delete that line's key, so every line is checked here.
 */

import { parse } from 'dotenv';
import { LineError } from '../../files/entry.js';
import type { Setting, WarnOfLine } from './settings.js';

const BLANKS = String.raw`[^\S\n]*`;
const NAME = String.raw`(?:export[ \t]+)?(?<name>[\w.-]+)(?:${BLANKS}=|:[ \t])`;
const QUOTED = ["'", '"', '`'].map((quote) => String.raw`${quote}(?:\\${quote}|[^${quote}])*${quote}`);
const COMMENT = String.raw`${BLANKS}(?:#[^\n]*)?`;
const VALUE = String.raw`${BLANKS}(?<quoted>${QUOTED.join('|')})${COMMENT}|(?<unquoted>[^\n]*)`;

/** A comment, an assignment or a broken line. Only a value in quotes spans several lines. */
const STATEMENT = new RegExp(
  String.raw`(?:${COMMENT}|${BLANKS}${NAME}(?:${VALUE})|(?<broken>[^\n]+))\n`,
  'gy',
);

/** A password hash, which begins like `$2b$`, `ann:$apr1$`, `pbkdf2_sha256$` or `scrypt:8:1$`. */
const HASH = /(?:\$(?:[a-z\d][\w-]*|[A-Z])|^"?(?:pbkdf2|scrypt|SCRAM)[\w:-]*)\$\S{20}/;

export function parseEnv(text: string, warn: WarnOfLine): Setting {
  const values = new Map(Object.entries(parse(text)));
  const lineByName = new Map<string, number>();
  let line = 1;
  for (const match of `${text}\n`.matchAll(STATEMENT)) {
    const { name, quoted, unquoted, broken } = match.groups ?? {};
    if (broken !== undefined)
      throw new LineError(line, 'expected NAME=value; start comments with #, and quote multi-line values');
    if (name !== undefined) {
      if (unquoted !== undefined) checkUnquoted(unquoted, line);
      if (!values.has(name)) throw new LineError(line, 'dotenv ignores this name; rename it');
      checkOtherLoaders(quoted ?? unquoted?.split('#', 1)[0]?.trim() ?? '', line, warn);
      const earlier = lineByName.get(name);
      if (earlier !== undefined) warn(line, `this name is also on line ${earlier}; the last value wins`);
      lineByName.set(name, line);
    }
    line += match[0].split('\n').length - 1;
  }
  return values;
}

function checkUnquoted(value: string, line: number): void {
  const quote = /^\s*(['"`])/.exec(value)?.[1];
  if (quote !== undefined && value.indexOf(quote) === value.lastIndexOf(quote))
    throw new LineError(line, 'this value has no closing quote at the end of a line; add one');
  if (/^([^#]*[^\s#])?#/.test(value))
    throw new LineError(
      line,
      'a # would cut this value off; put the value in single quotes, or a space before a comment',
    );
}

/**
 * Most other loaders expand variables, and know more escapes than `\n` and `\r`.
 *
 * @param text a value as it is written, with its quotes
 */
function checkOtherLoaders(text: string, line: number, warn: WarnOfLine): void {
  if (hasVariable(text))
    throw new LineError(
      line,
      'variables in values are not expanded; write the full value, or put it in single quotes to keep the $',
    );
  if (hasEscape(text))
    throw new LineError(
      line,
      'dotenv keeps this backslash, but other loaders treat it as an escape; write the value ' +
        'without escapes, in another kind of quotes, or use a JSON or YAML file',
    );
  // Shells keep these backslashes too, so `kv export` writes them.
  if (text.startsWith('"') && /\\['t]/.test(text))
    warn(line, 'the backslash is kept, though some loaders treat it as an escape');
}

function hasVariable(text: string): boolean {
  if (text.startsWith("'")) return false;
  return /(?<!\\)\$[{(]\w/.test(text) || (/(?<!\\)\$[a-z_]/i.test(text) && !HASH.test(text));
}

function hasEscape(text: string): boolean {
  if (text.startsWith("'")) return text.slice(0, -1).includes(String.raw`\'`);
  return (text.startsWith('"') ? /\\["`$\\\n]/ : /\\["'`$ ]/).test(text);
}
