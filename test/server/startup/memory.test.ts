import { setTimeout as delay } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { longTest } from '../../support/size.js';
import { peersOf, testNodes } from './nodes.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** The row cache of one node. */
const CACHE_BYTES = 64 * 1024 * 1024;

function bytesInUse(): number {
  collectGarbage();
  return process.memoryUsage().arrayBuffers;
}

longTest('stopped nodes keep no memory', async (t) => {
  const [node] = await testNodes(t, 1);
  const before = bytesInUse();
  for (let starts = 0; starts < 3; starts += 1) {
    node!.start(peersOf([node!]));
    await node!.waitUntilReady();
    await node!.stop();
  }
  const kept = (): number => bytesInUse() - before;
  // Timers of closed connections end within seconds.
  const endMs = performance.now() + 20_000;
  while (kept() > CACHE_BYTES && performance.now() < endMs) await delay(100);
  t.true(kept() < CACHE_BYTES, `${kept()} bytes`);
});
