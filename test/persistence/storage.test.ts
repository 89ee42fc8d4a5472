import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { appended, entriesOf, hardState } from '../support/contracts/log-store.js';
import { longTest } from '../support/size.js';
import { temporaryDirectory } from './directories.js';
import type { OpenedStorage } from './test-data.js';
import { closed, openOn } from './test-data.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** In a function of its own, so that nothing here holds them. */
function newestOf({ log }: OpenedStorage): WeakRef<object> {
  return new WeakRef(log.recovered.tail.at(-1)!);
}

longTest('the newest entries are freed once the core has them', async (t) => {
  const { path: dataDir, remove } = await temporaryDirectory();
  t.teardown(remove);
  const first = await openOn(dataDir, 'classic-level');
  await appended(first.log.store, { entries: entriesOf(1, 3, 1), hardState: hardState(1, 'node1', 0) });
  await closed(first);
  const second = await openOn(dataDir, 'classic-level');
  const newest = newestOf(second);
  // The target of a WeakRef lives until the end of the turn.
  await new Promise(setImmediate);
  collectGarbage();
  t.not(newest.deref(), undefined);
  second.releaseTail();
  await new Promise(setImmediate);
  collectGarbage();
  t.is(newest.deref(), undefined);
  t.is(second.log.recovered.lastIndex, 3);
  await closed(second);
});
