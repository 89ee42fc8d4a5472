/** `npm run bench -- sequential`: what the SDK's options gain for sequential calls. */

import { KVClient, type KVClientOptions } from 'quorumkv-client';
import { quorumkv, startProduct } from '../../launcher/cluster.js';
import { runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { randomValue } from '../load/workloads.js';
import { tableHead, tableRow } from '../report/format.js';
import { medianOf, ratioOf, ratioText } from '../report/spread.js';
import { machine } from './machine.js';

const MINUTES_MAX = 10;
const TURN_MS = 400;
const WARM_UP_ROUNDS = 4;
const VALUE = randomValue(256);

interface Variant {
  readonly call: 'get' | 'set';
  readonly name: string;
  readonly options?: Partial<KVClientOptions>;
  readonly isOnFollower?: boolean;
}

/** The first variant of each call is its baseline. */
const VARIANTS: readonly Variant[] = [
  { call: 'set', name: 'defaults' },
  { call: 'set', name: 'fastPath', options: { fastPath: true } },
  { call: 'get', name: 'defaults' },
  { call: 'get', name: 'fastPath', options: { fastPath: true } },
  { call: 'get', name: 'lease', options: { consistency: 'lease' } },
  { call: 'get', name: 'on a follower', isOnFollower: true },
];

/** The mean time of a call, in milliseconds. */
async function measureTurn(kv: KVClient, { call }: Variant): Promise<number> {
  const startMs = performance.now();
  let calls = 0;
  for (; performance.now() - startMs < TURN_MS; calls += 1) {
    if (call === 'set') await kv.set('key', VALUE);
    else if ((await kv.get('key')) !== VALUE) throw new Error('a get returned the wrong value');
  }
  return (performance.now() - startMs) / calls;
}

const options = benchCommand('bench -- sequential', "Sequential calls, by the SDK's options.")
  .option('--rounds <n>', 'rounds, in each of which every variant is measured', positive, 9)
  .parse()
  .opts<{ readonly rounds: number; readonly dir: string }>();

await runBenchmark(MINUTES_MAX, async (signal) => {
  console.log(`${machine('the SDK', false)}\n`);
  const cluster = await startProduct(quorumkv(), 3, options.dir, signal);
  const runs: { readonly variant: Variant; readonly kv: KVClient; readonly timesMs: number[] }[] = [];
  try {
    const leader = await cluster.leader();
    const follower = cluster.nodes.find(({ id }) => id !== leader.id) ?? leader;
    for (const variant of VARIANTS) {
      const { http } = variant.isOnFollower === true ? follower : leader;
      const kv = new KVClient({ endpoints: http, discovery: false, ...variant.options });
      runs.push({ variant, kv, timesMs: [] });
    }
    for (let round = -WARM_UP_ROUNDS; round < options.rounds; round += 1)
      for (const { variant, kv, timesMs } of runs) {
        signal.throwIfAborted();
        const ms = await measureTurn(kv, variant);
        if (round >= 0) timesMs.push(ms);
      }
    const rows = runs.map(({ variant: { call, name }, timesMs }) => {
      const baseline = runs.find(({ variant }) => variant.call === call)?.timesMs ?? [];
      return tableRow([call, name, medianOf(timesMs).toFixed(2), ratioText(ratioOf(timesMs, baseline))]);
    });
    console.log([...tableHead(['call', 'options', 'ms', 'time ÷ defaults']), ...rows].join('\n'));
    return 0;
  } finally {
    await Promise.all(runs.map(({ kv }) => kv.close()));
    await cluster.stop();
  }
});
