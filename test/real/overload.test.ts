/** A node with a heap of 512 MiB keeps answering its rightful clients under each load. */

import { readFileSync } from 'node:fs';
import test from 'ava';
import { peakBytes, resetPeak } from '../../scripts/bench/probes/processes.js';
import { shared } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { Flood } from '../server/overload/flood.js';
import { GRPC_LOADS, HTTP_LOADS } from '../server/overload/loads.js';
import { startVictim, useNode } from '../server/overload/victim.js';
import { firstOrAll, isFullMatrix } from './matrix.js';

const MIB = 1024 * 1024;
const HEAP_MIB = 512;
/** The heap with its garbage, the budget, and buffers that are not collected yet. */
const RESIDENT_BYTES_MAX = 1280 * MIB;
/** Between two looks, which are 50 ms apart. */
const IDLE_NS_MAX = 10e6;

const ALL_LOADS = { ...GRPC_LOADS, ...HTTP_LOADS };
/** `npm run test:long` runs these: one for each protocol. */
const SAMPLES = [
  'open calls without credentials',
  'unread server-sent events',
  'incomplete frames between nodes',
];

for (const fastPath of firstOrAll([true, false])) {
  const getVictim = shared((scope) => startVictim(scope, fastPath, HEAP_MIB, 1));
  // HTTP/1.1 has one path, so its loads run once.
  for (const title of isFullMatrix ? Object.keys(fastPath ? ALL_LOADS : GRPC_LOADS) : SAMPLES)
    test.serial(`${fastPath ? 'fast paths' : 'plain paths'}: ${title}`, async (t) => {
      const victim = await getVictim();
      const pid = victim.cluster.pid('n1');
      const flood = new Flood();
      t.teardown(() => flood.close());
      resetPeak(pid);
      await Promise.all([ALL_LOADS[title]!(flood, victim), useNode(victim)]);
      await useNode(victim);
      await untilIdle(pid);
      await useNode(victim);
      t.true(peakBytes(pid) < RESIDENT_BYTES_MAX, `${Math.round(peakBytes(pid) / MIB)} MiB`);
    });
}

/** Resolves once the node's main thread has nothing left to do. */
async function untilIdle(pid: number): Promise<void> {
  // The time that it has run, and that it has waited for a CPU.
  const readBusyNs = (): number =>
    readFileSync(`/proc/${pid}/schedstat`, 'utf8')
      .split(' ', 2)
      .reduce((sum, ns) => sum + Number(ns), 0);
  let before = -Infinity;
  await waitFor('the node has handled the load', () => {
    const busyNs = readBusyNs() - before;
    before = readBusyNs();
    return busyNs < IDLE_NS_MAX;
  });
}
