import type { Clock } from '../../../clock.js';

/**
 * Batches calls into one run of `work`: the calls from one event loop turn, or all calls that
 * arrive during the previous run. Each call gets the result, and its item's position in the batch.
 */
export function coalesce<Item, Result>(
  clock: Clock,
  work: (items: readonly Item[]) => Promise<Result>,
): (item: Item) => Promise<[result: Result, position: number]> {
  let items: Item[] = [];
  let latest: Promise<Result> | undefined;
  const runAfter = async (previous: Promise<Result> | undefined): Promise<Result> => {
    await previous?.catch(() => undefined);
    await new Promise<void>((resolve) => clock.soon(resolve));
    const taken = items;
    items = [];
    return work(taken);
  };
  return async (item) => {
    const position = items.push(item) - 1;
    if (position === 0 || latest === undefined) latest = runAfter(latest);
    return [await latest, position];
  };
}
