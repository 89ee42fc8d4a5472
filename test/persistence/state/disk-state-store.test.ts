/**
 * Separate from the other stores, since `test/release/node-releases.test.ts` runs it under every
 * Node.js.
 */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import type { Engine } from '../../../persistence/engine/engine.js';
import { openDiskStateStore } from '../../../persistence/state/disk-state-store.js';
import { withKey } from '../../support/contracts/engine.js';
import {
  abandoned,
  restoredRows,
  restoreOf,
  stateRestoreContract,
} from '../../support/contracts/state-restore.js';
import type { StateContract } from '../../support/contracts/state-store.js';
import { stateStoreContract } from '../../support/contracts/state-store.js';
import { temporaryDirectory, unexpected } from '../directories.js';
import { anyEngine, onEachEngine } from '../engines.js';
import { bySize, longTest } from '../../support/size.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

function register(name: string, engine: Engine): void {
  const contract: StateContract = {
    runs: bySize({ short: 4, long: 25 }),
    harness: async () => {
      const { path: directory, remove } = await temporaryDirectory();
      return {
        open: () => openDiskStateStore({ engine, directory, fatal: unexpected }),
        dispose: remove,
      };
    },
  };
  stateStoreContract(test, name, contract);
  stateRestoreContract(test, name, contract);
}

onEachEngine((engine) => register(engine.name, engine));
register('encrypted', withKey(anyEngine, 'b1'.repeat(32)));

longTest('the writes of a restore leave no waiters behind', async (t) => {
  const { path: directory, remove } = await temporaryDirectory();
  const state = await openDiskStateStore({ engine: anyEngine, directory, fatal: unexpected });
  const restore = await restoreOf(state);
  const heapBytesAfter = async (writes: number): Promise<number> => {
    for (let at = 0; at < writes; at += 1) await restoredRows(restore, {});
    collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  const before = await heapBytesAfter(10_000);
  const grownBytes = (await heapBytesAfter(50_000)) - before;
  t.true(grownBytes < 2 * 1024 ** 2, `${grownBytes} bytes for 50,000 writes`);
  await abandoned(restore);
  await state.close();
  await remove();
});
