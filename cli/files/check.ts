/**
 * Asks the cluster whether it would accept entries, without changing anything: the writes have a
 * condition that never holds, and a node checks sizes and rights before conditions.
 */

import { ConflictError, ForbiddenError } from 'quorumkv-client';
import { TXN_OPS_MAX } from '../../api/limits.js';
import { messageOf } from '../../configs/problem.js';
import type { Context } from '../context.js';
import { LineError, type EntryWithLine } from './entry.js';

const UNREACHABLE_REVISION = String(Number.MAX_SAFE_INTEGER);

/** The length of the keys of one transaction; far below the limit of its body. */
const KEYS_LENGTH_MAX = 128 << 10;

type KeyWithLine = readonly [key: string, line: number];

/** Throws a `LineError` for an entry that is invalid, too large, or beyond the user's rights. */
export async function checkEntries(context: Context, entries: AsyncIterable<EntryWithLine>): Promise<void> {
  const keys = new Map<string, number>();
  let keysLength = 0;
  let largest: (EntryWithLine & { readonly bytes: number }) | undefined;
  for await (const { entry, line } of entries) {
    const bytes = Buffer.byteLength(entry.value);
    if (largest === undefined || bytes > largest.bytes) largest = { entry, line, bytes };
    if (!keys.has(entry.key)) keys.set(entry.key, line);
    keysLength += entry.key.length;
    if (keys.size < TXN_OPS_MAX && keysLength < KEYS_LENGTH_MAX) continue;
    await checkRights(context, [...keys]);
    keys.clear();
    keysLength = 0;
  }
  await checkRights(context, [...keys]);
  if (largest !== undefined) await checkSize(context, largest);
}

/** Halves a refused list until it has found the first key that is refused. */
async function checkRights(context: Context, keys: readonly KeyWithLine[]): Promise<void> {
  const [first] = keys;
  if (first === undefined) return;
  const transaction = context.client.atomic().check(first[0], UNREACHABLE_REVISION);
  for (const [key] of keys) transaction.set(key, '');
  try {
    await transaction.commit({ signal: context.signal });
  } catch (error) {
    context.signal.throwIfAborted();
    if (!(error instanceof ForbiddenError) || keys.length === 1)
      throw new LineError(first[1], messageOf(error), error);
    await checkRights(context, keys.slice(0, keys.length >> 1));
    await checkRights(context, keys.slice(keys.length >> 1));
  }
}

async function checkSize({ client, signal }: Context, { entry, line }: EntryWithLine): Promise<void> {
  try {
    await client.set(entry.key, entry.value, { ifRevision: UNREACHABLE_REVISION, signal });
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof ConflictError)) throw new LineError(line, messageOf(error), error);
  }
}
