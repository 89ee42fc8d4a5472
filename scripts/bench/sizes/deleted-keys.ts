/** `npm run bench -- ranges --deleted`: what one node pays later for keys that it has deleted. */

import { setTimeout as delay } from 'node:timers/promises';
import { keyAt } from '../load/workloads.js';
import { tableHead, tableRow } from '../report/format.js';
import { MeasuredNode, checkCount } from './measured-node.js';

/** So many keys of `keyAt` begin with each of these prefixes. */
const KEYS = 100_000;
const HALVES = ['key-000', 'key-001'] as const;
/** Just before the keys of `keyAt`. */
const NEIGHBOR = 'a/1';
const READS = 100;
const TTL_MS = 3000;
const KEYS_PER_TXN = 100;
const WRITERS = 8;
/** For the compactions of the engine, which the first scans cause. */
const SETTLE_MS = 2000;
const IDLE_MS = 2000;

export async function measureDeletedKeys(
  size: number,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  const node = await MeasuredNode.start('node1', {}, directory, signal);
  try {
    await node.waitUntilReady();
    console.log(tableHead(['work', 'before', 'at first', 'from then on']).join('\n'));
    await measureExpiry(node, signal);
    await measureListings(node, size, signal);
  } finally {
    await node.stop();
  }
}

async function measureExpiry(node: MeasuredNode, signal: AbortSignal): Promise<void> {
  const { client } = node;
  const measureIdle = async (ms: number): Promise<string> => {
    const figures = await node.measure(() => delay(ms, undefined, { signal }));
    return `${((100 * figures.cpuMs) / figures.ms).toFixed(1)} %`;
  };
  // A key that is yet to expire, so that the node keeps looking.
  await client.set('z', '', { ttlMs: 3_600_000 });
  await measureIdle(SETTLE_MS);
  const before = await measureIdle(IDLE_MS);
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < KEYS) {
      const txn = client.atomic();
      for (const end = next + KEYS_PER_TXN; next < end; next += 1)
        txn.set(`z/${next}`, '', { ttlMs: TTL_MS });
      await txn.commit();
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
  while ((await client.count({ prefix: 'z/' })) > 0) await delay(TTL_MS, undefined, { signal });
  const after = [await measureIdle(SETTLE_MS), await measureIdle(IDLE_MS)];
  console.log(tableRow(['CPU of an idle node, after 100,000 keys have expired', before, ...after]));
}

async function measureListings(node: MeasuredNode, size: number, signal: AbortSignal): Promise<void> {
  const { client } = node;
  /** The mean time to list the first key. */
  const measureList = async (prefix: string): Promise<string> => {
    const { ms } = await node.measure(async () => {
      for (let read = 0; read < READS; read += 1)
        for await (const { entries } of client.listPages({ prefix, limit: 1 })) checkCount(entries.length, 1);
    });
    return `${(ms / READS).toFixed(1)} ms`;
  };
  const report = async (work: string, prefix: string, before: string): Promise<void> => {
    const first = await measureList(prefix);
    await delay(SETTLE_MS, undefined, { signal });
    console.log(tableRow([work, before, first, await measureList(prefix)]));
  };
  const fill = async (keys: number): Promise<void> => {
    await node.fill(keys, size);
    // Otherwise the snapshot that the load has made due would run beside the reads.
    await node.createSnapshot();
  };

  await client.set(NEIGHBOR, '');
  await fill(2 * KEYS);
  await measureList('a/');
  const [neighborBefore, headBefore] = [await measureList('a/'), await measureList('key-')];
  await node.deleteAndPurge('key-', 2 * KEYS);
  await report('listing one key, after 200,000 deletes behind it', 'a/', neighborBefore);

  await fill(2 * KEYS);
  await client.set(keyAt(2 * KEYS), '');
  await node.deleteAndPurge(HALVES[0], KEYS);
  await report('the head of a queue, after 100,000 deletes', 'key-', headBefore);
  await node.deleteAndPurge(HALVES[1], KEYS);
  await node.measureRestart();
  await report('the same, with a restart after the deletes', 'key-', headBefore);
}
