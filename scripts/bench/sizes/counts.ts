/**
 * `npm run bench -- ranges --counts`: whether a count, and a put beside the deletion of all keys,
 * take longer with more keys. The ranges begin and end among the keys, so both edges are read.
 */

import type { KVClient } from 'quorumkv-client';
import { keyAt } from '../load/workloads.js';
import { integer, tableHead, tableRow } from '../report/format.js';
import { medianOf } from '../report/spread.js';
import { MeasuredNode, checkCount } from './measured-node.js';

const COUNTS = 21;
/** The keys that are written and deleted after the earlier revision. */
const CHANGES = 200;
const QUIET_MS = 1000;
const PREFIX = 'key-';

async function timeMs(call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await call();
  return performance.now() - startMs;
}

/** The time of each of several counts, with different edges. */
async function timeCounts(client: KVClient, keys: number, revision?: string): Promise<number[]> {
  const times: number[] = [];
  for (let count = 1; count <= COUNTS; count += 1) {
    const [first, end] = [37 * count, keys - 53 * count];
    const range = { start: keyAt(first), end: keyAt(end), revision };
    times.push(await timeMs(async () => checkCount(await client.count(range), end - first)));
  }
  return times;
}

/** Puts go on while the node appends entries of its own, by which it removes the rows. */
async function timeDeletion(client: KVClient, keys: number) {
  let longestPutMs = 0;
  let endMs = Infinity;
  const deleteAll = async (): Promise<number> => {
    try {
      return await timeMs(async () => checkCount(await client.deletePrefix(PREFIX), keys));
    } finally {
      endMs = performance.now() + QUIET_MS;
    }
  };
  const putBeside = async (): Promise<void> => {
    for (let last = 0; performance.now() < endMs;) {
      const startMs = performance.now();
      const revision = Number((await client.set('other', 'v')).revision);
      longestPutMs = Math.max(longestPutMs, performance.now() - startMs);
      if (revision > last + 1) endMs = Math.max(endMs, performance.now() + QUIET_MS);
      last = revision;
    }
  };
  const [deletionMs] = await Promise.all([deleteAll(), putBeside()]);
  return { deletionMs, longestPutMs };
}

async function measureSize(node: MeasuredNode, keys: number, valueBytes: number): Promise<number[]> {
  const { client } = node;
  await node.waitUntilReady();
  await node.fill(keys, valueBytes);
  const current = await timeCounts(client, keys);
  const { revision } = await client.set('other', 'v');
  const changed = Array.from({ length: CHANGES }, (_, at) => `${keyAt(Math.floor((at * keys) / CHANGES))}+`);
  for (const key of changed) await client.set(key, 'v');
  const earlier = await timeCounts(client, keys, revision);
  await Promise.all(changed.map((key) => client.delete(key)));
  await node.measureRestart();
  const [restarted = NaN] = await timeCounts(client, keys);
  const { deletionMs, longestPutMs } = await timeDeletion(client, keys);
  return [medianOf(current), medianOf(earlier), restarted, deletionMs, longestPutMs];
}

export async function measureCounts(
  sizes: readonly number[],
  valueBytes: number,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  const counts = ['a count, ms', 'at an earlier revision', 'the first after a kill'];
  console.log(tableHead(['keys', ...counts, 'their deletion', 'the longest put beside it']).join('\n'));
  for (const keys of sizes) {
    const node = await MeasuredNode.start('node1', {}, directory, signal);
    try {
      const times = await measureSize(node, keys, valueBytes);
      console.log(tableRow([integer(keys), ...times.map((ms) => ms.toFixed(1))]));
    } finally {
      await node.stop();
    }
  }
}
