/**
 * `npm run bench -- sdk`: measures the throughput of one client, with and without pipelining, on a
 * fresh cluster of three nodes.
 */

import { KVClient } from 'quorumkv-client';
import { percentiles } from './load/generator.js';
import { benchCommand, positive } from './load/options.js';
import { tableHead, tableRow } from './report/format.js';
import { startCluster } from './systems/cluster.js';

const NODES = 3;
const VALUE = 'x'.repeat(256);
const KEYS = 10_000;
/** Not counted: connections are opened, and code is compiled. */
const WARM_UP_MS = 1_000;

interface Options {
  readonly calls: number;
  readonly seconds: number;
  readonly dir: string;
}

interface Measured {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

type Call = (kv: KVClient, key: string) => Promise<unknown>;

const CALLS: Readonly<Record<string, Call>> = {
  set: (kv, key) => kv.set(key, VALUE),
  get: (kv, key) => kv.get(key),
};

function parseOptions(): Options {
  const description = `Calls of one client on ${NODES} nodes: shipped defaults, fsync on, values of ${VALUE.length} bytes.`;
  return benchCommand('bench -- sdk', description)
    .option('--calls <n>', 'concurrent calls', positive, 256)
    .option('--seconds <n>', 'how long each run takes', positive, 10)
    .parse()
    .opts<Options>();
}

/** Concurrent loops, each sending its next call after the answer. */
async function measure(kv: KVClient, call: Call, { calls, seconds }: Options): Promise<Measured> {
  const startMs = performance.now() + WARM_UP_MS;
  const endMs = startMs + seconds * 1000;
  const latenciesMs: number[] = [];
  const loop = async (): Promise<void> => {
    for (;;) {
      const sentMs = performance.now();
      if (sentMs >= endMs) return;
      await call(kv, `key${Math.floor(Math.random() * KEYS)}`);
      if (sentMs >= startMs) latenciesMs.push(performance.now() - sentMs);
    }
  };
  await Promise.all(Array.from({ length: calls }, loop));
  return { perSecond: Math.round(latenciesMs.length / seconds), ...percentiles(latenciesMs) };
}

async function main(): Promise<void> {
  const options = parseOptions();
  const cluster = await startCluster(NODES, options.dir);
  try {
    await cluster.leader();
    console.log(`${options.calls} concurrent calls of one client\n`);
    console.log(tableHead(['call', 'autoPipeline', 'calls/s', 'p50 ms', 'p99 ms']).join('\n'));
    for (const [name, call] of Object.entries(CALLS)) {
      const rates: number[] = [];
      for (const autoPipeline of [false, true]) {
        const kv = new KVClient({ endpoints: cluster.nodes.map(({ http }) => http), autoPipeline });
        const { perSecond, p50Ms, p99Ms } = await measure(kv, call, options);
        await kv.close();
        rates.push(perSecond);
        console.log(
          tableRow([name, autoPipeline ? 'on' : 'off', perSecond, p50Ms.toFixed(1), p99Ms.toFixed(1)]),
        );
      }
      const [off = 1, on = 0] = rates;
      console.log(`| ${name} | | x ${(on / off).toFixed(1)} | | |`);
    }
  } finally {
    await cluster.stop();
  }
}

await main();
