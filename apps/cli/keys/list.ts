/** `kv list`: entries in the byte order of their keys. */

import type { KeysOnlyOptions, KVEntry, KVFolder, KVKey, ListPage, PageOptions } from 'quorumkv-client';
import { bytesOfKey } from '../../../api/byte-keys.js';
import type { Context } from '../context.js';
import { cellOf, print, printLine, printable, write } from '../output.js';
import { wireValue, type Value } from '../value.js';

/** Rows per table, since a listing may be larger than memory. */
const TABLE_ROWS = 500;

type Entry = KVKey | KVEntry<Value> | KVFolder;

interface ListFlags extends PageOptions {
  readonly count?: boolean;
  readonly keysOnly?: true;
  readonly null?: boolean;
}

export async function list(
  { client, format, consistency, signal }: Context,
  prefix: string | undefined,
  { null: isNullEnded = false, count: isCount = false, ...flags }: ListFlags,
): Promise<void> {
  if (isNullEnded && flags.keysOnly !== true) throw new Error('-0 needs --keys-only');
  const options = { ...flags, prefix: prefix ?? '', consistency, signal };
  if (isCount) {
    const count = await client.count(options);
    return printLine(format, { count }, count);
  }
  // Without `keysOnly`, the entries have values.
  const entries = flatten(client.listPages(options as KeysOnlyOptions), flags.reverse === true);
  if (flags.keysOnly === true && (isNullEnded || format === 'plain')) return listKeys(entries, isNullEnded);
  const head = flags.keysOnly === true ? ['key'] : ['key', 'value', 'revision'];
  let batch: Entry[] = [];
  const flush = async () => {
    await print(
      format,
      batch.map(documentOf),
      head,
      batch.map((entry) => rowOf(entry).slice(0, head.length)),
    );
    batch = [];
  };
  for await (const entry of entries) {
    batch.push(entry);
    if (format !== 'table' || batch.length === TABLE_ROWS) await flush();
  }
  if (batch.length > 0) await flush();
}

/** The entries and folders of the pages, in one order. */
async function* flatten(
  pages: AsyncIterable<ListPage<KVKey>>,
  isReversed: boolean,
): AsyncGenerator<Entry, void> {
  const compare = (one: Entry, other: Entry): number =>
    Buffer.compare(bytesOfKey(nameOf(one)), bytesOfKey(nameOf(other))) * (isReversed ? -1 : 1);
  for await (const { entries, folders } of pages)
    yield* folders.length === 0 ? entries : [...entries, ...folders].sort(compare);
}

function nameOf(entry: Entry): string {
  return 'prefix' in entry ? entry.prefix : entry.key;
}

/** Prints keys for other programs: unescaped, so that `kv get` finds them. */
async function listKeys(entries: AsyncIterable<Entry>, isNulTerminated: boolean): Promise<void> {
  let escaped = 0;
  for await (const entry of entries) {
    const key = nameOf(entry);
    if (isNulTerminated && key.includes('\0'))
      throw new Error(`${JSON.stringify(key)} contains a NUL: use --output json instead of -0`);
    const isMultiline = !isNulTerminated && /[\r\n]/.test(key);
    if (isMultiline) escaped += 1;
    await write(process.stdout, `${isMultiline ? printable(key) : key}${isNulTerminated ? '\0' : '\n'}`);
  }
  if (escaped > 0)
    throw new Error(
      `${escaped} keys contain line breaks, which are escaped as \\u{a}: use -0 to print them unchanged`,
    );
}

function rowOf(entry: Entry): string[] {
  if ('prefix' in entry)
    return [entry.prefix, `(${entry.count} ${entry.count === 1 ? 'key' : 'keys'}, ${entry.bytes} bytes)`, ''];
  return 'value' in entry ? [entry.key, cellOf(entry.value), entry.revision] : [entry.key];
}

function documentOf(entry: Entry): object {
  if ('prefix' in entry) return entry;
  const { key, revision, ttlMs, expiresAt } = entry;
  return 'value' in entry
    ? { key, ...wireValue(entry.value), revision, ttlMs, expiresAt }
    : { key, revision };
}
