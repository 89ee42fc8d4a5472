/** While a log starts its next file, the previous one must be kept, however little it holds. */

import { openLogIn } from '../../../persistence/log/files/log-files.js';
import type { RecoveredLog } from '../../../persistence/log-store.js';
import { ALL, appended, entry, hardState, reset } from '../../support/contracts/log-store.js';
import { longTest } from '../../support/size.js';
import { prng } from '../../raft/tools.js';
import { unexpected } from '../directories.js';
import type { Ending } from './simulated-disk.js';
import { simulatedDisk } from './simulated-disk.js';

const OPTIONS = { owner: 'n1', tailBytesMax: ALL, fatal: unexpected, segmentBytes: 700 };

interface Run {
  /** Entries before the reset; the size of the last one decides how full the file is. */
  readonly entries: number;
  readonly lastBytes: number;
  /** Disk operations that complete after the reset. */
  readonly operations: number;
  readonly ending: Ending;
}

/**
 * What is recovered if the process ends while it starts the next file and deletes those before the
 * reset.
 */
async function foundAfter({ entries, lastBytes, operations, ending }: Run): Promise<RecoveredLog[]> {
  const disk = simulatedDisk();
  const { store } = await openLogIn(disk.directory, OPTIONS);
  for (let index = 1; index <= entries; index += 1) {
    const text = 'x'.repeat(index === entries ? lastBytes : 150);
    await appended(store, { entries: [entry(index, 1, text)], hardState: hardState(1, 'n1', index - 1) });
  }
  await reset(store, { index: 100, term: 1 });
  disk.stopIn(operations);
  const goOn = async (): Promise<void> => {
    for (let index = 101; ; index += 1) await appended(store, { entries: [entry(index, 1)] });
  };
  await Promise.race([goOn(), disk.stopped]);
  const found: RecoveredLog[] = [];
  for (const seed of [1, 2, 3, 4]) {
    const random = prng(seed);
    const next = disk.after(ending, (below) => Math.floor(random() * below));
    found.push((await openLogIn(next.directory, OPTIONS)).recovered);
  }
  return found;
}

for (const ending of ['kill', 'power cut'] as const)
  longTest(`a reset that fills its file survives a ${ending} while the next file is started`, async (t) => {
    for (const entries of [8, 9, 10])
      for (let lastBytes = 0; lastBytes < 600; lastBytes += 60)
        for (let operations = 3; operations < 8; operations += 1) {
          for (const found of await foundAfter({ entries, lastBytes, operations, ending })) {
            t.is(found.base.index, 100);
            t.like(found.hardState, { term: 1, vote: 'n1' });
          }
        }
  });
