/**
 * Paths in settings and options. No shell expands them in a file, a unit of systemd or a manifest,
 * so `~/backups` would be a folder named `~`, and `nas:/backups` one named `nas:`.
 */

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import path from 'node:path';
import { bad, good, type ParseResult } from '../problem.js';

const HOME = /^~(?=\/|$)/;
const ABSOLUTE = 'use the full path';

/** What a path seems to mean, and the remedy. The first that matches applies. */
const OTHER_MEANINGS: readonly (readonly [pattern: RegExp, meaning: string, remedy: string])[] = [
  [/-----BEGIN /, 'the contents of a PEM file', 'use the path of that file instead'],
  [/^~/, 'a home directory', ABSOLUTE],
  [
    /(?:^|\/)\$[a-z]|\$[A-Z_{(]|%[A-Za-z_]\w{2,}%|^%[A-Za-z]\/|\{\{.*\}\}/,
    'a variable',
    `${ABSOLUTE}, or \${NAME} in a configuration file`,
  ],
  [/^(["']).*\1$/, 'quoted text', 'remove the quotes'],
  ...(process.platform === 'win32'
    ? []
    : [[/^(?:[A-Za-z]:[\\/]|\\\\)/, 'a Windows path', ABSOLUTE] as const]),
  [
    /^[A-Za-z\d][\w.+@-]+:[/~]|^[A-Za-z][\w.+@-]+:[A-Za-z]|^[\w.-]+\.amazonaws\.com(?:\/|$)/,
    'a URL or a path on another machine',
    'use a path on this machine, such as a mount point',
  ],
];

function findOtherMeaning(text: string): { meaning: string; remedy: string } | undefined {
  // An ordinary path is not looked up, since that would hang while its file server is down.
  if (!OTHER_MEANINGS.some(([pattern]) => pattern.test(text))) return undefined;
  // A directory that exists is meant, whatever its name: /mnt/$share/quorumkv.
  const doubtful = path.isAbsolute(text) && existsSync(path.dirname(text)) ? `/${path.basename(text)}` : text;
  const [, meaning, remedy = ''] = OTHER_MEANINGS.find(([pattern]) => pattern.test(doubtful)) ?? [];
  return meaning === undefined ? undefined : { meaning, remedy };
}

/**
 * Expands `~`, and refuses other paths that seem to mean something else. What exists under its
 * literal name stays in use, since earlier releases have stored data there. The problem does not
 * show the path, which may be a URL with a password.
 */
export function readPath(text: string): ParseResult<string> {
  const other = findOtherMeaning(text);
  if (other === undefined) return good(text);
  const expanded = text.replace(HOME, (tilde) => (path.isAbsolute(homedir()) ? homedir() : tilde));
  if (existsSync(text)) {
    if (expanded === text || !existsSync(expanded)) return good(text);
    return bad(
      `could be ${path.resolve(text)} or ${expanded}, which both exist; use the full path of the one you mean`,
    );
  }
  if (expanded !== text) return readPath(expanded);
  return bad(`looks like ${other.meaning}; ${other.remedy}; if that is really its name, create it first`);
}

/** For a path that `readPath` has left as it is. Undefined if it has only one meaning. */
export function describeLiteralPath(text: string): string | undefined {
  const other = findOtherMeaning(text);
  return (
    other &&
    `${text} looks like ${other.meaning}, but is treated as ${path.resolve(text)}, because that path exists`
  );
}

/** A directory, or `s3://bucket/prefix`. */
export function readTarget(text: string, endpointSetting: string): ParseResult<string> {
  if (!/^\w+:\//.test(text) || /^[A-Za-z]:/.test(text)) return readPath(text);
  if (/^s3:\/\/[\w.-]+(?:\/|$)/.test(text)) return good(text);
  return bad(
    `is not a backup target; use a directory or s3://bucket/prefix, and set the server in ${endpointSetting}`,
  );
}
