/** `kv get`, `kv set`, `kv incr`, `kv expire`, `kv delete` and `kv watch`. */

import { isUtf8 } from 'node:buffer';
import { CompactedError, ForbiddenError } from 'quorumkv-client';
import type { EntryOptions, KVKey, SetOptions, WatchEvent, WatchOptions } from 'quorumkv-client';
import { formatDuration } from '../../../api/format/format-duration.js';
import { mayOverlap } from '../../../api/limits.js';
import { EXIT, readStdin, type Context } from '../context.js';
import { refuseFlags } from '../options.js';
import { cellOf, markSpaces, print, printLine, printable, warn, write } from '../output.js';
import { wireValue, type Value } from '../value.js';
import { describeKeptVersion } from './history-hints.js';
import { list } from './list.js';

export async function get(
  context: Context,
  key: string,
  flags: Pick<EntryOptions, 'verbose' | 'revision'>,
): Promise<number> {
  const { client, format, consistency, signal, isPrompt } = context;
  const entry = await client
    .getEntry(key, { ...flags, consistency, signal })
    .catch(async (error: unknown) => {
      if (!(error instanceof CompactedError) || flags.revision === undefined) throw error;
      const hint = await describeKeptVersion(context, key, flags.revision);
      throw hint === undefined ? error : new Error(`${error.message}; ${hint}`, { cause: error });
    });
  if (entry === undefined) return notFound(key);
  const { value, revision, ...rest } = entry;
  if (format === 'plain') {
    // Exactly the bytes of the value, so that `kv get a | kv set b -` makes a copy.
    // At the prompt, the output of the next command must start on a new line.
    await write(process.stdout, isPrompt ? Buffer.concat([Buffer.from(value), Buffer.from('\n')]) : value);
    return EXIT.done;
  }
  const more = flags.verbose === true ? (['version', 'createRevision', 'lease'] as const) : [];
  const expiry = flags.verbose === true ? [describeExpiry(entry)] : [];
  await print(
    format,
    [{ ...rest, key, ...wireValue(value), revision }],
    ['key', 'value', 'revision', ...more, ...expiry.map(() => 'expires')],
    [[key, cellOf(value), revision, ...more.map((name) => rest[name] ?? ''), ...expiry]],
  );
  return EXIT.done;
}

function describeExpiry({ expiresAt, ttlMs, pauseTtl, lease }: KVKey): string {
  if (pauseTtl && ttlMs !== undefined) return `in ${formatDuration(ttlMs)} (pauses in outages)`;
  const date = expiresAt === undefined ? undefined : new Date(expiresAt).toISOString();
  if (ttlMs !== undefined) return `in ${formatDuration(ttlMs)}${date === undefined ? '' : ` (${date})`}`;
  if (date !== undefined) return date;
  return lease === undefined ? 'never' : 'with its lease';
}

/** `-` reads the value from standard input, except at the prompt, where it is the value. */
export async function set(
  context: Context,
  key: string,
  argument: string,
  { ttl: ttlMs, ...conditions }: Omit<SetOptions, 'ttlMs'> & { ttl?: number },
): Promise<void> {
  const { client, format, signal } = context;
  checkPause(conditions.pauseTtl, ttlMs, 'a --ttl');
  const value = argument === '-' && !context.isPrompt ? await readStdin(context) : argument;
  const { lease, keepTtl, expiresAt, ifAbsent } = conditions;
  if ((ttlMs ?? lease ?? keepTtl ?? expiresAt ?? ifAbsent) === undefined) await refuseLeasedKey(context, key);
  const { revision } = await client.set(key, value, { ...conditions, ttlMs, signal });
  if (typeof value !== 'string' && isOneTerminatedLine(value))
    warn(
      String.raw`the value ends in a line break, which was stored too; to leave it out, pipe the value through tr -d '\r\n'`,
    );
  const text = `set ${printable(key)}, revision ${revision}`;
  await printLine(format, { success: true, key, revision }, revision, text);
}

function checkPause(pauseTtl: boolean | undefined, ttl: unknown, needed: string): void {
  if (pauseTtl === true && typeof ttl !== 'number')
    throw new Error(`--pause-ttl requires ${needed}; pass one, or omit --pause-ttl`);
}

async function findLease({ client, signal }: Context, key: string): Promise<string | undefined> {
  // The key may change before the write anyway, so the read skips the leader's round trip.
  const entry = await client
    .getEntry(key, { verbose: true, consistency: 'lease', signal })
    .catch((error: unknown) => {
      // The write will fail too, and name the right that is missing.
      if (!(error instanceof ForbiddenError)) throw error;
    });
  return entry?.lease;
}

/** A plain write would make a registration permanent, and so keep a dead service listed. */
async function refuseLeasedKey(context: Context, key: string): Promise<void> {
  if ((await findLease(context, key)) === undefined) return;
  throw new Error(
    `nothing was changed, because ${key} is on a lease, as a registered service is, and would ` +
      'become permanent; add --keep-ttl to keep the lease, or delete the key first',
  );
}

/** Such as a password from `echo` or `openssl rand`, whose line break is seldom meant. */
function isOneTerminatedLine(bytes: Buffer): boolean {
  return bytes.length > 0 && bytes.indexOf('\n') === bytes.length - 1 && !bytes.includes(0) && isUtf8(bytes);
}

export async function increment(
  { client, format, signal }: Context,
  key: string,
  { by, ttl, ...options }: { by: number; min?: number; max?: number; ttl?: number; expiresAt?: Date },
): Promise<void> {
  const { value: counter, ttlMs } = await client.incrementEntry(key, by, { ...options, ttlMs: ttl, signal });
  await printLine(format, { success: true, key, counter, ttlMs }, counter, `${printable(key)} is ${counter}`);
}

export async function expire(
  context: Context,
  key: string,
  ttl: number | Date | 'never',
  { pauseTtl }: { readonly pauseTtl?: boolean },
): Promise<number> {
  const { client, format, signal } = context;
  checkPause(pauseTtl, ttl, 'a duration, such as 90s');
  const lease = ttl === 'never' ? await findLease(context, key) : undefined;
  const ttlMs = ttl === 'never' ? null : ttl;
  if (!(await client.expire(key, typeof ttlMs === 'number' ? `${ttlMs}ms` : ttlMs, { pauseTtl, signal })))
    return notFound(key);
  if (ttlMs instanceof Date) {
    const date = ttlMs.toISOString();
    await printLine(
      format,
      { success: true, key, expiresAt: ttlMs.getTime() },
      date,
      `${printable(key)} expires at ${date}`,
    );
    return EXIT.done;
  }
  const never =
    lease === undefined ? 'does not expire' : `has no expiry of its own, but ends with its lease ${lease}`;
  const text = `${printable(key)} ${ttlMs === null ? never : `expires in ${formatDuration(ttlMs)}`}`;
  await printLine(format, { success: true, key, ttlMs, pauseTtl, lease }, ttlMs ?? 'never', text);
  return EXIT.done;
}

interface DeleteFlags {
  /** The argument is a prefix. */
  readonly prefix?: boolean;
  readonly ifRevision?: string;
  readonly dryRun?: boolean;
  readonly allowOverlap?: boolean;
}

export async function remove(context: Context, key: string, flags: DeleteFlags): Promise<number> {
  const { client, format, signal } = context;
  const { prefix, ifRevision } = flags;
  if (prefix === true) return removePrefix(context, key, flags);
  refuseFlags(flags, ['dryRun', 'allowOverlap'], 'needs --prefix');
  const deleted = await client.delete(key, { ...(ifRevision !== undefined && { ifRevision }), signal });
  if (deleted || format === 'json')
    await printLine(format, { success: true, key, deleted }, 'deleted', `deleted ${printable(key)}`);
  return deleted ? EXIT.done : notFound(key);
}

async function removePrefix(
  context: Context,
  prefix: string,
  { dryRun, allowOverlap }: DeleteFlags,
): Promise<number> {
  const { client, format, signal } = context;
  const isRefused = allowOverlap !== true && mayOverlap(prefix);
  if (dryRun === true) {
    if (prefix === '') throw new Error('--prefix must not be empty');
    await list(context, prefix, { keysOnly: true });
    const count = await client.count({ prefix, signal });
    warn(`this would delete ${count} ${count === 1 ? 'key' : 'keys'}; nothing was changed`);
    if (isRefused) warn('the delete needs --allow-overlap, because the prefix ends in a letter or digit');
    return EXIT.done;
  }
  if (isRefused) {
    const [name, other, folder] = ['', '0', '/'].map((end) => JSON.stringify(prefix + end));
    throw new Error(
      `nothing was deleted, because the prefix ${name} would include the keys of ${other}; end it ` +
        `with a separator, as in ${folder}, or pass --allow-overlap if your keys have no separator there`,
    );
  }
  const deleted = await client.deletePrefix(prefix, { allowOverlap, signal });
  await printLine(format, { success: true, prefix, deleted }, deleted, `deleted ${deleted} keys`);
  return EXIT.done;
}

export function notFound(key: string): number {
  warn(`key not found: ${markSpaces(key)}`);
  return EXIT.notFound;
}

interface WatchFlags extends WatchOptions {
  /** The argument is a prefix. */
  readonly prefix?: boolean;
  /** Stop after this number of events. */
  readonly limit?: number;
}

export async function watch(
  { client, format, signal }: Context,
  key: string,
  { prefix, limit, ...options }: WatchFlags,
): Promise<void> {
  const target = prefix === true ? { prefix: key } : { key };
  let seen = 0;
  for await (const event of client.watch(target, { ...options, signal })) {
    const { type, revision, previous } = event;
    const detail = type === 'put' ? cellOf(event.value) : (event.reason ?? '');
    const row = [type, event.key, revision, detail, ...(previous ? [cellOf(previous.value)] : [])];
    // Never a table, which can't be printed until all its rows are known.
    await print(format === 'json' ? 'json' : 'plain', [documentOf(event)], [], [row]);
    seen += 1;
    if (seen === limit) break;
  }
}

function documentOf(event: WatchEvent<Value>): object {
  const { previous, ...rest } = event;
  const before = previous && { previous: { ...previous, value: undefined, ...wireValue(previous.value) } };
  if (rest.type === 'delete') return { ...rest, ...before };
  const { value, ...change } = rest;
  return { ...change, ...wireValue(value), ...before };
}
