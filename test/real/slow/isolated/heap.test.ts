/** Memory that is free goes back to the system. */

import { setTimeout as delay } from 'node:timers/promises';
import { getHeapStatistics } from 'node:v8';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { collectGarbage, trimMalloc } from '../../../../server/node/maintenance/idle-memory.js';
import { onlyOn } from '../../../support/needs.js';

const MIB = 1024 * 1024;

/** Like a node, it collects again: a collection under way keeps what was alive when it began. */
async function collectUntil(t: ExecutionContext, holds: () => boolean, what: string): Promise<void> {
  const deadline = performance.now() + 20_000;
  collectGarbage();
  const again = setInterval(collectGarbage, 2000);
  while (!holds() && performance.now() < deadline) await delay(20);
  clearInterval(again);
  t.true(holds(), what);
}

/** Allocates objects that take this much of the heap. */
function objectsOf(bytes: number): unknown[] {
  const objects: unknown[] = [];
  const before = getHeapStatistics().used_heap_size;
  while (getHeapStatistics().used_heap_size < before + bytes)
    for (let at = 0; at < 1000; at += 1) objects.push([at, String(at)]);
  return objects;
}

test.serial('garbage is collected without new allocations, and the heap shrinks', async (t) => {
  const heap = (): number => getHeapStatistics().total_heap_size;
  const objects = objectsOf(40 * MIB);
  t.true(objects.length > 0);
  const before = heap();
  objects.length = 0;
  await collectUntil(t, () => heap() < before - 30 * MIB, 'the heap is as large as before');
});

interface Report {
  readonly header: { readonly glibcVersionRuntime?: string };
}

const { header } = process.report.getReport() as unknown as Report;
const onGlibc = onlyOn('glibc', header.glibcVersionRuntime !== undefined).serial;

onGlibc('blocks that were freed between others that are in use go back, too', async (t) => {
  const used: Buffer[] = [];
  const freed: Buffer[] = [];
  for (let at = 0; at < 1000; at += 1) {
    freed.push(Buffer.allocUnsafeSlow(100_000).fill(1));
    used.push(Buffer.allocUnsafeSlow(9000).fill(1));
  }
  const { arrayBuffers } = process.memoryUsage();
  freed.length = 0;
  await collectUntil(
    t,
    () => process.memoryUsage().arrayBuffers < arrayBuffers - 20 * MIB,
    'they are not freed',
  );
  const before = process.memoryUsage.rss();
  await trimMalloc();
  t.true(process.memoryUsage.rss() < before - 20 * MIB);
  t.is(used.length, 1000);
});
