/**
 * Writes the lines of a .env file. People also source such files, so dotenv must read each value
 * unchanged, and a shell must find nothing to expand or run. The two share no escape sequences.
 */

import { LineError } from '../../files/entry.js';
import { parseEnv } from './parse-env.js';

const NAME = /^[\w.][\w.-]*$/;
const SHELL_NAME = /^[a-z_]\w*$/i;

/** zsh expands a `=` at the start of a value, and after a colon. */
const NEEDS_QUOTES = /[^\w@%+=:,./-]|(?:^|:)=/;

/** What a shell interprets between double quotes (POSIX, Shell Command Language, 2.2.3). */
const ACTIVE_IN_DOUBLE_QUOTES = /["$`]|\\(?:[\\\r\n]|$)/;

/** Undefined if the name or the value has no harmless spelling that is read back unchanged. */
export function formatEnvLine(name: string, value: string): string | undefined {
  if (!NAME.test(name) || value.includes('\0')) return undefined;
  // A shell would take `log.level=info` for the name of a program. After `export`, it is an error.
  const start = SHELL_NAME.test(name) ? name : `export ${name}`;
  return listHarmlessSpellings(value)
    .map((spelling) => `${start}=${spelling}\n`)
    .find((line) => isReadBack(line, name, value));
}

/**
 * Whether other loaders read such a line as dotenv does. Their escapes differ, and python-dotenv
 * interprets `${A}` and `\\` even in single quotes.
 */
export function isPortable(line: string): boolean {
  return !/^export |^\w+="[^\\]*\\|\$\{|\\\\/.test(line);
}

function listHarmlessSpellings(value: string): string[] {
  const spellings: string[] = [];
  if (!NEEDS_QUOTES.test(value)) spellings.push(value);
  if (!value.includes("'")) spellings.push(`'${value}'`);
  if (!ACTIVE_IN_DOUBLE_QUOTES.test(value)) spellings.push(`"${value.replaceAll('\r', String.raw`\r`)}"`);
  return spellings;
}

function isReadBack(line: string, name: string, value: string): boolean {
  try {
    // After a backslash, dotenv may leave a quote open until one in a later line.
    const values = parseEnv(`${line}#'\n#"\n`, () => undefined);
    return values instanceof Map && values.size === 1 && values.get(name) === value;
  } catch (error) {
    if (error instanceof LineError) return false;
    throw error;
  }
}
