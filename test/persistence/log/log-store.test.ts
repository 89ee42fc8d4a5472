import test from 'ava';
import { openLogFiles } from '../../../persistence/log/files/log-files.js';
import { memoryLogDisk, openMemoryLogStore } from '../../../apps/testing/memory/log-store.js';
import { logCompactionContract } from '../../support/contracts/log-compaction.js';
import type { LogContract } from '../../support/contracts/log-store.js';
import { logStoreContract } from '../../support/contracts/log-store.js';
import { temporaryDirectory, unexpected } from '../directories.js';
import { bySize } from '../../support/size.js';

const memory: LogContract = {
  runs: bySize({ short: 50, long: 300 }),
  harness: () => {
    const disk = memoryLogDisk();
    const defer = (task: () => void): void => void setImmediate(task);
    return Promise.resolve({
      open: (tailBytesMax) => Promise.resolve(openMemoryLogStore({ disk, tailBytesMax, defer })),
      dispose: () => Promise.resolve(),
    });
  },
};
logStoreContract(test, 'memory log', memory);
logCompactionContract(test, 'memory log', memory);

/** The default segment size, and one with which every test needs several files. */
for (const segmentBytes of [8 * 1024 * 1024, 1000]) {
  const contract: LogContract = {
    runs: bySize({ short: 8, long: 50 }),
    harness: async () => {
      const { path: directory, remove } = await temporaryDirectory();
      const options = { owner: 'node1', fatal: unexpected, segmentBytes };
      return {
        open: (tailBytesMax) => openLogFiles(directory, { ...options, tailBytesMax }),
        dispose: remove,
      };
    },
  };
  const name = `files of ${segmentBytes} bytes`;
  logStoreContract(test, name, contract);
  logCompactionContract(test, name, contract);
}
