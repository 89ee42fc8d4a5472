/** Warns of an undo that takes back less, or more, than its user may think. */

import type { KeptChange } from 'quorumkv-client';
import { warn } from '../output.js';
import type { Caller } from './listing.js';
import { hasChangedSince } from './past.js';
import { nameKeys, type Plan } from './plan.js';
import { formatRevertCommand } from './run-plan.js';

/** The longest pause within a series of writes. It allows for a failover, or a slow script. */
const SERIES_PAUSE_MS_MAX = 5000;

/** An import, or a loop of `kv set`, has many revisions, of which an undo takes back only one. */
export async function warnOfSeries(caller: Caller, prefix: string, revision: number): Promise<void> {
  const first = await findSeriesStart(caller, prefix, revision);
  if (first === revision) return;
  warn(
    `the same author changed other keys just before revision ${revision}, as an import does; to undo those changes too: ${formatRevertCommand(prefix, '--to', String(first - 1))}`,
  );
}

/** A series changes each key once, so a repeated key separates two consecutive imports. */
async function findSeriesStart({ client, signal }: Caller, prefix: string, last: number): Promise<number> {
  const keys = new Set<string>();
  let next: KeptChange | undefined;
  /** The earliest revision of which all changes have been read, and belong to the series. */
  let first = last;
  for await (const change of client.keptChanges(prefix, { consistency: 'linearizable', signal })) {
    if (Number(change.revision) > last || change.reason === 'expired') continue;
    if (next !== undefined && change.revision !== next.revision) first = Number(next.revision);
    if (Number(change.revision) < last && (keys.has(change.key) || !isContinuedBy(change, next)))
      return first;
    keys.add(change.key);
    next = change;
  }
  return Number(next?.revision ?? last);
}

function isContinuedBy({ user, address, time }: KeptChange, next: KeptChange | undefined): boolean {
  if (time === undefined || next?.time === undefined) return false;
  const isSameAuthor = user === next.user && (user !== undefined || address === next.address);
  return isSameAuthor && next.time.getTime() - time.getTime() <= SERIES_PAUSE_MS_MAX;
}

/** An undo compares values, so it also takes back a later deploy's write of the same value. */
export async function warnOfLaterChanges(caller: Caller, { changes }: Plan, revision: number): Promise<void> {
  const keys: string[] = [];
  for (const { key, from } of changes) {
    const isLater =
      from === undefined ? await hasChangedSince(caller, key, revision) : Number(from.revision) > revision;
    if (isLater) keys.push(key);
  }
  if (keys.length > 0)
    warn(
      `this also undoes later changes that repeated what revision ${revision} did to these keys: ` +
        nameKeys(keys),
    );
}
