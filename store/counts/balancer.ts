/**
 * Keeps the stretches of `KeyCounts` at their size, in the background. It splits one that has more
 * than twice the usual number of keys, and joins neighbours that together have half of it or less.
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
/** The stretches that one scan cuts off. It bounds the changes that are kept meanwhile. */
const PARTS_MAX = 64;

export function balanceStretches(
  store: StoreInternals,
  state: Pick<StateStore, 'scan'>,
  stretchKeys = STRETCH_KEYS,
): void {
  const counts = store.keyCounts;
  const isLarge = ({ keys }: Stretch): boolean => keys > 2 * stretchKeys;
  /** Leaves only the large stretches unchecked, and returns whether there are any. */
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
 * Cuts parts off the start of the stretch; what is left is not read. Writes go on meanwhile, so the
 * parts get the changes that the scan has not seen. Resolves with false if it has to give up.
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
  // A batch that is being written is not among those, so the scan must see it.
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
  // Only a snapshot that is being installed takes the store ahead of the stretches.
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
