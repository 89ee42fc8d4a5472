/** Parsers for arguments and options. Every command loads this file, so keep its imports light. */

import { type Command, InvalidArgumentError } from 'commander';
import { hideSecretsInUsage } from '../../configs/sources/usage-error.js';
import { TIMER_MS_MAX, TTL_MS_MAX } from '../../api/limits.js';
import { splitList } from '../../configs/sources/peers.js';
import { explainSeparator, readDurationMs, readSizeBytes, type Amount } from '../../api/units.js';
import { readDate } from './date.js';

/** The nodes of `npm start`. */
export const DEFAULT_ENDPOINTS: readonly string[] = [
  'http://127.0.0.1:8080',
  'http://127.0.0.1:8090',
  'http://127.0.0.1:8100',
];

export const FILE_FORMATS = ['jsonl', 'csv', 'tsv'] as const;

export type FileFormat = (typeof FILE_FORMATS)[number];

/** The format that a file name implies. */
export function formatOf(file: string): FileFormat {
  const [, extension = 'jsonl'] = /\.(csv|tsv)(\.gz)?$/i.exec(file) ?? [];
  return extension.toLowerCase() as FileFormat;
}

/** In milliseconds. A unit is required. */
export function parseDuration(text: string): number {
  return unwrap(readDurationMs(text, 'ms', { min: 1, max: TIMER_MS_MAX }));
}

/** A time to live. It may exceed other durations, since no timer here has to wait for it. */
export function parseTtl(text: string): number {
  return unwrap(readDurationMs(text, 'ms', { min: 1, max: TTL_MS_MAX }));
}

export function parseDate(text: string): Date {
  return new Date(
    readDate(text, (fault) => {
      throw new InvalidArgumentError(`It ${fault}.`);
    }).timeMs,
  );
}

export const parseSize = sizeFrom(1);

export function sizeFrom(min: number): (text: string) => number {
  return (text) => unwrap(readSizeBytes(text, { min, max: Number.MAX_SAFE_INTEGER }));
}

function unwrap(amount: Amount): number {
  if (amount.ok) return amount.value;
  throw new InvalidArgumentError(`It ${amount.problem}.`);
}

export const parseEndpoints = listOf('node');
export const parseHosts = listOf('host');
export const parseRoles = listOf('role');

function listOf(what: string): (text: string) => string[] {
  return (text) => {
    const list = splitList(text);
    if (list.length === 0) throw new InvalidArgumentError(`Expected at least one ${what}.`);
    return list;
  };
}

export const parseCount = countUpTo(Number.MAX_SAFE_INTEGER, 'a positive whole number');
export const parseConcurrency = countUpTo(128, 'a number from 1 to 128');
export const parseRevisionBump = countUpTo(10 ** 13 - 1, 'a positive whole number of at most 13 digits');

export function countUpTo(max: number, what: string): (text: string) => number {
  return (text) => {
    const separator = explainSeparator(text);
    if (separator !== undefined) throw new InvalidArgumentError(`It ${separator}.`);
    const n = Number(text);
    if (Number.isInteger(n) && n >= 1 && n <= max) return n;
    throw new InvalidArgumentError(`Expected ${what}.`);
  };
}

/** A label of the WHATWG Encoding Standard. */
export function parseEncoding(label: string): string {
  try {
    return new TextDecoder(label).encoding;
  } catch {
    throw new InvalidArgumentError(
      'Expected an encoding such as utf-8, utf-16le, windows-1252 or shift_jis.',
    );
  }
}

/** Throws if one of these options was given. */
export function refuseFlags(flags: object, names: readonly string[], reason: string): void {
  const name = names.find((known) => known in flags);
  if (name !== undefined) throw new Error(`--${name.replace(/[A-Z]/g, '-$&').toLowerCase()} ${reason}`);
}

/** Adds a likely remedy to a message of commander, and hides the secrets in it. */
export function withRemedy(message: string, command: Command): string {
  if (command.name() === 'get' && message.startsWith("error: unknown option '--prefix"))
    return "error: unknown option '--prefix'; to read the keys with a prefix, use kv list PREFIX";
  // In Redis, an expiry follows the value: `SET k v EX 60`.
  const setHint = /\b[ep]x \d/i.test(command.args.slice(2).join(' '))
    ? 'To set an expiry, use --ttl, as in --ttl 60s.'
    : 'A value with spaces goes in quotes.';
  return hideSecretsInUsage(message)
    .replace(/^(error: too many arguments for 'set'\.) .*/, `$1 ${setHint}`)
    .replace(
      /^(error: too many arguments for 'snapshot'\.) .*/,
      '$1 To save the data to a file, use kv backup FILE.',
    )
    .replace(/^error: too many arguments for 'create'\..*/, '$& To name a token, use --label TEXT.')
    .replace(
      /^error: too many arguments for '(?:init|renew)'\..*/,
      '$& Separate hosts by commas without spaces, as in a,b,c, and quote a path with spaces.',
    )
    .replace(
      /^error: unknown option '(?!--\w)[^]*'/,
      '$&; long options have two dashes, and a value that begins with a dash goes after --',
    );
}

export function parseInteger(text: string): number {
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new InvalidArgumentError('Expected a whole number.');
}
