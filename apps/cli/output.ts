/** Output for people, for programs, and as plain bytes. */

import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { formatDuration } from '../../api/format/format-duration.js';
import { formatSize } from '../../api/format/format-size.js';
import { formatRecords, formatTable } from './table.js';
import type { Value } from './value.js';

export const FORMATS = ['table', 'json', 'plain'] as const;

export type Format = (typeof FORMATS)[number];

/** Writes, and waits while the reader is slow. */
export async function write(stream: Writable, chunk: string | Uint8Array): Promise<void> {
  if (stream.write(chunk)) return;
  // A stream that was closed by an error emits neither 'drain' nor the error again.
  if (stream.closed && stream.errored !== null) throw stream.errored;
  await once(stream, 'drain');
}

/**
 * Escapes control and formatting characters, so that text stays on one line and can't control the
 * terminal. Keeps joiners, which emoji and some scripts need.
 */
export function printable(text: string): string {
  // Most text is printable ASCII, which is much faster to check than Unicode categories.
  if (!/[^ -~]/.test(text)) return text;
  return text.replace(/(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Surrogate}]/gu, escapeCharacter);
}

function escapeCharacter(character: string): string {
  return `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
}

/** Spaces at either end, and no-break spaces anywhere. The lookbehind keeps the search linear. */
const HIDDEN_SPACES = /^\p{Zs}+|(?<!\p{Zs})\p{Zs}+$|[\u00a0\u2007\u202f]/gu;

/** For people only: shows the spaces that they would overlook, as the console does. */
export function markSpaces(text: string): string {
  return text.replace(HIDDEN_SPACES, (spaces) =>
    spaces.replace(/./g, (space) => (space === ' ' ? '␣' : escapeCharacter(space))),
  );
}

/** Prints a message to standard error. */
export function warn(text: string): void {
  process.stderr.write(`kv: ${printable(text)}\n`);
}

export function cellOf(value: Value): string {
  return typeof value === 'string' ? value : `base64:${Buffer.from(value).toString('base64')}`;
}

export function jsonLine(document: unknown): string {
  return `${JSON.stringify(document)}\n`;
}

/**
 * Suggests a remedy for refused credentials, certificates or connections; undefined for other
 * errors. Follows the chain of causes, which may end in a node's problem document.
 */
export function remedyOf(error: unknown): string | undefined {
  if (typeof error !== 'object' || error === null) return undefined;
  const { code, cause } = error as { readonly code?: unknown; readonly cause?: unknown };
  if (typeof code === 'string') {
    if (/SELF_SIGNED_CERT|UNABLE_TO_(GET|VERIFY)/.test(code))
      return "pass the cluster's CA certificate with --ca";
    if (code === 'CERT_HAS_EXPIRED')
      return (
        "either the CA in --ca or the node's certificate has expired: renew it, for example with " +
        'kv certs renew'
      );
    if (code === 'CERT_NOT_YET_VALID') return 'check the clocks on this machine and on the node';
    if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
      return 'in --endpoints, use a host name that the certificate lists';
    if (code === 'unauthenticated') return 'set KV_TOKEN to a token for this cluster';
    if (code === 'unavailable')
      return (
        remedyOf(cause) ??
        'is a node running there? Use --endpoints for other nodes, with https:// if they use TLS'
      );
  }
  return remedyOf(cause);
}

type Amount = number | null | undefined;

/** Programs get a duration in milliseconds and a size in bytes, and people get them with units. */
export type Cell = string | boolean | Amount | { readonly ms: Amount } | { readonly bytes: Amount };

function textOf(cell: Cell, format: Format): string {
  if (typeof cell === 'object' && cell !== null) {
    const [amount, describe] = 'ms' in cell ? [cell.ms, formatDuration] : [cell.bytes, formatSize];
    return format === 'table' && typeof amount === 'number' ? describe(amount) : textOf(amount, format);
  }
  if (typeof cell === 'boolean') return cell ? 'yes' : 'no';
  const text = printable(String(cell ?? '-'));
  return format === 'table' ? markSpaces(text) : text;
}

/**
 * Prints results: as a line of JSON for each document, or as rows, with tabs between the cells for
 * programs, and as a table with a header for people.
 *
 * @param optional the columns that a narrow terminal does without, the least useful first
 */
export async function print(
  format: Format,
  documents: readonly unknown[],
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  optional: readonly string[] = [],
): Promise<void> {
  const cells = rows.map((row) => row.map((cell) => textOf(cell, format)));
  let text: string;
  if (format === 'json') text = documents.map(jsonLine).join('');
  else if (format === 'plain') text = cells.map((row) => `${row.join('\t')}\n`).join('');
  // A pipe has no width, and a terminal that does not know its own reports 0.
  else text = formatTable(head, cells, process.stdout.columns || Infinity, optional);
  await write(process.stdout, text);
}

/** Prints one result with a line for each of its fields, except those that are undefined. */
export async function printFields(
  format: Format,
  document: object,
  fields: Readonly<Record<string, Cell>>,
): Promise<void> {
  const rows = Object.entries(fields).filter(([, cell]) => cell !== undefined);
  if (format !== 'table') return print(format, [document], [], rows);
  const cells = rows.map(([, cell]) => textOf(cell, format));
  return write(
    process.stdout,
    formatRecords(
      rows.map(([name]) => name),
      [cells],
    ),
  );
}

/** Prints one result: `plain` for programs, `text` for people. */
export async function printLine(
  format: Format,
  document: object,
  plain: string | number,
  text: string | number = plain,
): Promise<void> {
  const line = format === 'plain' ? plain : text;
  await write(process.stdout, format === 'json' ? jsonLine(document) : `${line}\n`);
}
