/**
 * Keeps the stretches of `KeyCounts` near their target size, in the background. It splits a stretch
 * with more than twice the target number of keys, and joins neighbours that together have at most
 * half the target.
 */

import {
  STRETCH_KEYS,
  StretchCutter,
  addUsage,
  countEndedBy,
  findStretch,
  type Stretch,
  type UsageChange,
} from '../../state-machine/kv/layout/stretches.js';
import { fetchRange, type StateStore } from '../../persistence/state-store.js';
import type { Index } from '../../raft/entry.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../host.js';
import type { StoreInternals } from '../internals.js';
import type { KeyCounts } from './key-counts.js';

const INTERVAL_MS = 100;
/**
 * The most stretches that one scan splits off, which bounds the changes buffered during the scan.
 */
const PARTS_MAX = 64;

export function balanceStretches(
  store: StoreInternals,
  state: Pick<StateStore, 'scan'>,
  stretchKeys = STRETCH_KEYS,
): void {
  const counts = store.keyCounts;
  const isLarge = ({ keys }: Stretch): boolean => keys > 2 * stretchKeys;
  /**
   * Marks all but the oversized stretches as checked, and returns whether any oversized ones
   * remain.
   */
  const checkSizes = (): boolean => {
    for (const stretch of counts.unchecked) {
      if (isLarge(stretch)) continue;
      counts.unchecked.delete(stretch);
      joinNeighbours(counts, stretch, stretchKeys / 2);
    }
    return counts.unchecked.size > 0;
  };
  const splitLarge = async (): Promise<number> => {
    do {
      for (const stretch of counts.unchecked)
        if (isLarge(stretch) && !(await split(store, state, stretch, stretchKeys))) return NEXT_INTERVAL;
    } while (checkSizes());
    return UNTIL_CHANGE;
  };
  store.host.schedule(INTERVAL_MS, () => (checkSizes() ? splitLarge() : UNTIL_CHANGE));
}

/** Joins the stretch with as many of its neighbours as fit into `keysMax`. */
function joinNeighbours(counts: KeyCounts, { gte, keys }: Stretch, keysMax: number): void {
  if (keys > keysMax) return;
  const keysAt = (at: number): number => counts.stretches[at]?.keys ?? Infinity;
  let first = countEndedBy(counts.stretches, gte);
  let [last, sum] = [first, keys];
  for (; sum + keysAt(first - 1) <= keysMax; sum += keysAt(first)) first -= 1;
  for (; sum + keysAt(last + 1) <= keysMax; sum += keysAt(last)) last += 1;
  if (last > first) counts.join(first, last);
}

/**
 * Splits parts off the start of a stretch, without reading the rest. Writes continue during the
 * scan, so the changes that it missed are added to the parts afterwards. Resolves with false if it
 * gives up.
 */
async function split(
  store: StoreInternals,
  state: Pick<StateStore, 'scan'>,
  stretch: Stretch,
  stretchKeys: number,
): Promise<boolean> {
  const counts = store.keyCounts;
  const batches: { readonly revision: Index; readonly changes: readonly UsageChange[] }[] = [];
  counts.onBatch = (revision, changes) => batches.push({ revision, changes });
  // `batches` misses a batch that is already being written, so wait until the scan can see it.
  await new Promise<void>((resolve) => counts.whenSettled(0, resolve));
  if (store.isStopped) return false;
  const cutter = new StretchCutter(stretch, counts.order, stretchKeys);
  const partCount = Math.min(Math.floor(stretch.keys / stretchKeys) - 1, PARTS_MAX);
  const range = {
    gte: stretch.gte,
    lt: stretch.lt,
    limit: Math.max(0, partCount) * stretchKeys + 1,
    bytesMax: Infinity,
  };
  const { applied } = await fetchRange(state, { ...range, visit: cutter.add });
  counts.onBatch = undefined;
  const parts = cutter.finish();
  // Give up if the store is ahead of the stretches, which happens while a snapshot is installed.
  if (parts.length === 1 || applied.index > counts.revision) return false;
  for (const { revision, changes } of batches) if (revision > applied.index) addChanges(parts, changes);
  counts.split(stretch, parts);
  return true;
}

function addChanges(parts: readonly Stretch[], changes: readonly UsageChange[]): void {
  for (const change of changes) {
    const part = findStretch(parts, change.row);
    if (part !== undefined) addUsage(part, change);
  }
}
