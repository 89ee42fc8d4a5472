import { getHeapSpaceStatistics } from 'node:v8';
import test from 'ava';
import { memoryStateDisk, openMemoryStateStore } from '../../../../apps/testing/memory/state-store.js';
import { BufferedStateStore } from '../../../../persistence/state/cache/buffered-state-store.js';
import { batchOf } from '../../../support/contracts/state-store.js';

/** The size of V8's old space, which holds objects that survived two scavenges. */
function oldBytes(): number {
  return getHeapSpaceStatistics().find(({ space_name: name }) => name === 'old_space')?.space_used_size ?? 0;
}

test.serial("objects of a write's caller can be collected once the write is done", async (t) => {
  const store = new BufferedStateStore(
    openMemoryStateStore({ disk: memoryStateDisk(), defer: setImmediate }),
    {
      ...{ pendingBytesMax: 400, pendingRowsMax: 20, delayMs: 200, flushBytes: 200, flushRows: 10 },
      cacheBytes: 0,
      isLikelyRead: () => false,
      timers: { soon: (task) => process.nextTick(task), after: () => () => undefined },
    },
  );
  let grownBytes = 0;
  let before = oldBytes();
  for (let index = 1; index <= 1500; index += 1) {
    const held = Array.from({ length: 400 }, (_, at) => ({ at, pair: [at, index] }));
    await new Promise<void>((resolve) => {
      store.write(batchOf(index, {}), () => {
        if (held.length > 0) resolve();
      });
    });
    await new Promise(setImmediate);
    const now = oldBytes();
    grownBytes += Math.max(0, now - before);
    before = now;
  }
  t.true(grownBytes < 15e6, `${grownBytes} bytes became old`);
  await store.close();
});
