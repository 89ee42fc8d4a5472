/**
 * Runs `work` for all items, at most `concurrency` at a time. After a failure it starts no more,
 * and rejects once the running ones have ended.
 */
export async function runPooled<T>(
  items: Iterable<T>,
  concurrency: number,
  work: (item: T) => Promise<unknown>,
): Promise<void> {
  const pending = new Set<Promise<unknown>>();
  const failures: unknown[] = [];
  for (const item of items) {
    if (pending.size >= concurrency) await Promise.race(pending);
    if (failures.length > 0) break;
    const running: Promise<unknown> = work(item)
      .catch((error: unknown) => failures.push(error))
      .finally(() => pending.delete(running));
    pending.add(running);
  }
  await Promise.all(pending);
  if (failures.length > 0) throw failures[0];
}
