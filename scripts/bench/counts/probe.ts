/**
 * Loaded into a server before its code. Each SIGUSR2 begins the next step, and writes the totals so
 * far. Garbage and async resources are counted in separate steps, since the hooks allocate too.
 */

import { createHook } from 'node:async_hooks';
import { renameSync, writeFileSync } from 'node:fs';
import { type HeapProfiler, Session } from 'node:inspector';

export interface Counts {
  step: number;
  garbageBytes: number;
  promises: number;
  timers: number;
}

const SAMPLING = {
  samplingInterval: 8192,
  includeObjectsCollectedByMajorGC: true,
  includeObjectsCollectedByMinorGC: true,
};

const counts: Counts = { step: 0, garbageBytes: 0, promises: 0, timers: 0 };
const session = new Session();
const hook = createHook({
  init(_id, type) {
    if (type === 'PROMISE') counts.promises += 1;
    if (type === 'Timeout') counts.timers += 1;
  },
});

function sumBytes({ selfSize, children }: HeapProfiler.SamplingHeapProfileNode): number {
  return children.reduce((sum, child) => sum + sumBytes(child), selfSize);
}

const STEPS = [
  () => session.post('HeapProfiler.startSampling', SAMPLING),
  () =>
    session.post('HeapProfiler.stopSampling', (error, result) => {
      if (error !== null) throw error;
      counts.garbageBytes = sumBytes(result.profile.head);
      hook.enable();
    }),
  () => hook.disable(),
];

session.connect();
process.on('SIGUSR2', () => {
  STEPS[counts.step]?.();
  counts.step += 1;
  const file = `counts-${process.pid}.json`;
  writeFileSync(`${file}.part`, JSON.stringify(counts));
  renameSync(`${file}.part`, file);
});
