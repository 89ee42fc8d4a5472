import test from 'ava';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';
import { BufferedStateStore } from '../../../persistence/state/cache/buffered-state-store.js';
import { stateRestoreContract } from '../../support/contracts/state-restore.js';
import type { StateContract } from '../../support/contracts/state-store.js';
import { stateStoreContract } from '../../support/contracts/state-store.js';
import { bySize } from '../../support/size.js';

const memory: StateContract = {
  runs: bySize({ short: 50, long: 300 }),
  harness: () => {
    const disk = memoryStateDisk();
    const defer = (task: () => void): void => void setImmediate(task);
    return Promise.resolve({
      open: () => Promise.resolve(openMemoryStateStore({ disk, defer })),
      dispose: () => Promise.resolve(),
    });
  },
};
stateStoreContract(test, 'memory', memory);
stateRestoreContract(test, 'memory', memory);

/** Limits so small that every path is taken: writes wait, and rows are evicted. */
const tight = {
  pendingBytesMax: 64,
  pendingRowsMax: 10,
  delayMs: 1,
  flushBytes: 256,
  flushRows: 10,
  cacheBytes: 2000,
  isLikelyRead: (id: string) => id.length % 2 === 0,
};
const spacious = { ...tight, pendingBytesMax: 1024 * 1024, pendingRowsMax: 10_000, cacheBytes: 1024 * 1024 };

for (const [name, options] of Object.entries({ tight, spacious })) {
  const buffered: StateContract = {
    runs: bySize({ short: 25, long: 150 }),
    harness: () => {
      const disk = memoryStateDisk();
      const defer = (task: () => void): void => void setImmediate(task);
      return Promise.resolve({
        open: () => Promise.resolve(new BufferedStateStore(openMemoryStateStore({ disk, defer }), options)),
        dispose: () => Promise.resolve(),
      });
    },
  };
  stateStoreContract(test, `buffered, ${name}`, buffered);
  stateRestoreContract(test, `buffered, ${name}`, buffered);
}
