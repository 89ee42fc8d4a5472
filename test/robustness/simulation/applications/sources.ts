/** The examples as users get them. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { blocksOf } from '../../../docs/blocks.js';

const read = (file: string): string => readFileSync(path.join(ROOT, file), 'utf8');

/** The README's example takes its lock once, so this program runs it twice per second. */
function readLockExample(): string {
  const block = blocksOf(read('client/README.md')).find(({ text }) => text.includes("lock('jobs/nightly')"));
  return `
import { setTimeout as sleep } from 'node:timers/promises';
import { KVClient, KVError } from 'quorumkv-client';
const kv = new KVClient();
for (;;) {
  try {
${block!.text}
    await sleep(500);
  } catch (error) {
    if (!(error instanceof KVError)) throw error;
    await sleep(50);
  }
}`;
}

export const SOURCES = {
  service: read('examples/service.mjs'),
  router: read('examples/router.mjs'),
  scheduler: read('examples/fenced-scheduler.mjs'),
  mirror: read('examples/feature-flags.mjs'),
  worker: read('examples/job-queue.mjs'),
  lock: readLockExample(),
};

export type Sources = typeof SOURCES;
