/** `kv list`: entries in the byte order of their keys. */

import type { KeysOnlyOptions, KVEntry, KVKey, ListOptions } from 'quorumkv-client';
import type { Context } from '../context.js';
import { cellOf, print, printable, warn, write } from '../output.js';
import { wireValue, type Value } from '../value.js';

/** Rows per table, since a listing may be larger than memory. */
const TABLE_ROWS = 500;

type Entry = KVKey | KVEntry<Value>;

interface ListFlags extends ListOptions {
  readonly keysOnly?: true;
  readonly null?: boolean;
}

export async function list(
  { client, format, consistency, signal }: Context,
  prefix: string | undefined,
  { null: isNullEnded = false, ...flags }: ListFlags,
): Promise<void> {
  if (isNullEnded && flags.keysOnly !== true) throw new Error('-0 needs --keys-only');
  const options = { ...flags, prefix, consistency, signal };
  // Without `keysOnly`, the entries have values.
  const entries: AsyncIterable<Entry> = client.list(options as KeysOnlyOptions);
  if (flags.keysOnly === true && (isNullEnded || format === 'plain')) return listKeys(entries, isNullEnded);
  const head = flags.keysOnly === true ? ['key'] : ['key', 'value', 'revision'];
  let batch: Entry[] = [];
  const flush = async () => {
    await print(format, batch.map(documentOf), head, batch.map(rowOf));
    batch = [];
  };
  for await (const entry of entries) {
    batch.push(entry);
    if (format !== 'table' || batch.length === TABLE_ROWS) await flush();
  }
  if (batch.length > 0) await flush();
}

/** Prints keys for other programs: unescaped, so that `kv get` finds them. */
async function listKeys(entries: AsyncIterable<KVKey>, isNulTerminated: boolean): Promise<void> {
  let escaped = 0;
  for await (const { key } of entries) {
    if (isNulTerminated && key.includes('\0'))
      throw new Error(`${JSON.stringify(key)} contains a NUL: use --output json instead of -0`);
    const isMultiline = !isNulTerminated && /[\r\n]/.test(key);
    if (isMultiline) escaped += 1;
    await write(process.stdout, `${isMultiline ? printable(key) : key}${isNulTerminated ? '\0' : '\n'}`);
  }
  if (escaped > 0)
    warn(`${escaped} keys contain line breaks, which are escaped as \\u{a}: use -0 to print them unchanged`);
}

function rowOf(entry: Entry): string[] {
  return 'value' in entry ? [entry.key, cellOf(entry.value), entry.revision] : [entry.key];
}

function documentOf(entry: Entry): object {
  const { key, revision, ttlMs } = entry;
  return 'value' in entry ? { key, ...wireValue(entry.value), revision, ttlMs } : { key, revision };
}
