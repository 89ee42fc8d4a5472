import type { Row, RowBounds } from '../../state-machine/kv/rows.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import type { StoreHost } from '../../store/host.js';
import { readStats } from '../../store/queues/stats.js';
import type { Reader } from '../../store/reads/reader.js';
import { TestQueue, job, key } from '../state-machine/queues/test-queue.js';
import { longTest } from '../support/size.js';

async function countScans(priorities: number): Promise<number> {
  const queue = new TestQueue();
  queue.enqueue(...Array.from({ length: priorities }, (_, priority) => job('', { priority })));
  const { rows } = queue.machine;
  let scans = 0;
  const state = {
    get: (wanted: Row[]) => wanted.map((row) => rows.get(row)),
    scan({ gte, lt }: RowBounds) {
      scans += 1;
      return { entries: [...rows].filter(([row]) => row >= gte && row < lt) };
    },
  };
  const reader = { state, store: { stateFormat: STATE_FORMAT, pendingDeletes: [] } } as unknown as Reader;
  await readStats(reader, { readTimeOfDay: () => Promise.resolve(0) } as StoreHost, key);
  return scans;
}

longTest('the counts of a queue take as many scans with 1,000 priorities as with two', async (t) => {
  t.is(await countScans(1000), await countScans(2));
});
