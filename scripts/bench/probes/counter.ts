/**
 * `npm run bench -- counter`: clients add to one key, by `increment` and by a loop of `get` and a
 * conditional `set`, on a fresh cluster of three nodes.
 */

import { ConflictError, KVClient } from 'quorumkv-client';
import { runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { tableHead, tableRow } from '../report/format.js';
import { startCluster } from '../../launcher/cluster.js';

const NODES = 3;
/** The required rate of `increment`, relative to the loop. */
const RATIO_MIN = 10;
/** Not counted: sessions are opened, and code is compiled. */
const WARM_UP_MS = 3000;

/** One attempt; resolves with whether it has added 1. */
type Attempt = (kv: KVClient, key: string) => Promise<boolean>;

const increment: Attempt = async (kv, key) => (await kv.increment(key)) > 0;

const compareAndSet: Attempt = async (kv, key) => {
  const entry = await kv.getEntry(key);
  const condition = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.revision };
  try {
    await kv.set(key, String(Number(entry?.value ?? 0) + 1), condition);
    return true;
  } catch (error) {
    if (error instanceof ConflictError) return false;
    throw error;
  }
};

/** Returns the additions per second; throws unless the key has their exact number. */
async function measure(
  clients: readonly KVClient[],
  key: string,
  attempt: Attempt,
  seconds: number,
): Promise<number> {
  const startMs = performance.now() + WARM_UP_MS;
  const endMs = startMs + seconds * 1000;
  let [total, counted] = [0, 0];
  const loop = async (kv: KVClient): Promise<void> => {
    while (performance.now() < endMs) {
      if (!(await attempt(kv, key))) continue;
      total += 1;
      if (performance.now() >= startMs && performance.now() < endMs) counted += 1;
    }
  };
  await Promise.all(clients.map(loop));
  const stored = await clients[0]?.get(key);
  if (stored !== String(total)) throw new Error(`${key} is ${stored} after ${total} additions`);
  return counted / seconds;
}

const options = benchCommand(
  'bench -- counter',
  `Additions to one key; fails unless increment is ${RATIO_MIN} times as fast as a loop.`,
)
  .option('--clients <n>', 'clients, each with one call at a time', positive, 64)
  .option('--seconds <n>', 'how long each run takes', positive, 10)
  .parse()
  .opts<{ readonly clients: number; readonly seconds: number; readonly dir: string }>();

await runBenchmark(2 + options.seconds / 30, async () => {
  const cluster = await startCluster(NODES, options.dir);
  const endpoints = cluster.nodes.map(({ http }) => http);
  const clients = Array.from({ length: options.clients }, () => new KVClient(endpoints));
  try {
    await cluster.leader();
    const loop = await measure(clients, 'loop', compareAndSet, options.seconds);
    const direct = await measure(clients, 'direct', increment, options.seconds);
    console.log(tableHead([`${options.clients} clients, one key`, 'additions/s']).join('\n'));
    console.log(tableRow(['get and conditional set', loop.toFixed(0)]));
    console.log(tableRow(['increment', direct.toFixed(0)]));
    console.log(`\nincrement is ${(direct / loop).toFixed(1)} times as fast; required: ${RATIO_MIN}`);
    return direct >= RATIO_MIN * loop ? 0 : 1;
  } finally {
    await Promise.all(clients.map((kv) => kv.close()));
    await cluster.stop();
  }
});
