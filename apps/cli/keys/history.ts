/** `kv history` and `kv compact`. */

import type { KVVersion } from 'quorumkv-client';
import { EXIT, type Context } from '../context.js';
import { cellOf, print, printLine } from '../output.js';
import { wireValue, type Value } from '../value.js';
import { notFound } from './entries.js';

/** Rows per table, since a key may have more versions than fit into memory. */
const TABLE_ROWS = 500;
const HEAD = ['revision', 'time', 'change', 'value'];

export async function history(
  { client, format, consistency, signal }: Context,
  key: string,
  { limit }: { readonly limit?: number },
): Promise<number> {
  let batch: KVVersion<Value>[] = [];
  let count = 0;
  const flush = async (): Promise<void> => {
    await print(format, batch.map(toDocument), HEAD, batch.map(toRow));
    batch = [];
  };
  for await (const version of client.history(key, { limit, consistency, signal })) {
    count += 1;
    batch.push(version);
    if (format !== 'table' || batch.length === TABLE_ROWS) await flush();
  }
  if (batch.length > 0) await flush();
  return count === 0 ? notFound(key) : EXIT.done;
}

function toDocument(version: KVVersion<Value>): object {
  if (version.type === 'delete') return version;
  const { value, ...rest } = version;
  return { ...rest, ...wireValue(value) };
}

function toRow(version: KVVersion<Value>): string[] {
  const when = [version.revision, version.time?.toISOString() ?? ''];
  return version.type === 'put'
    ? [...when, 'put', cellOf(version.value)]
    : [...when, version.reason ?? 'delete', ''];
}

export async function compact({ client, format, signal }: Context, revision: string): Promise<void> {
  const { oldestRevision } = await client.compact(revision, { signal });
  await printLine(
    format,
    { oldestRevision },
    oldestRevision,
    `the history starts at revision ${oldestRevision}`,
  );
}
