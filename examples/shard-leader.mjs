// Of all instances of this program, the leader assigns shards to the instances of service.mjs.
// Run: node examples/shard-leader.mjs NAME

import { setTimeout } from 'node:timers/promises';
import { KVClient } from 'quorumkv';

const SHARDS = 4;

/** Spreads the shards over the workers, and resolves with the number that have moved. */
function assignShards(kv, leadership, workers) {
  return kv.transact(async (tx) => {
    // The process may have been suspended since it chose the workers, and may no longer lead.
    tx.check(leadership);
    const owners = new Map();
    for await (const { key, value } of tx.list({ prefix: 'shards/' })) owners.set(key, value);
    let moved = 0;
    for (let shard = 0; shard < SHARDS; shard += 1) {
      const owner = workers[shard % workers.length];
      if (owners.get(`shards/${shard}`) === owner) continue;
      tx.set(`shards/${shard}`, owner);
      moved += 1;
    }
    return moved;
  });
}

/** Runs until `signal` aborts. A test passes a simulated client, and the simulation's `sleep`. */
export async function runShardLeader(kv, name, { sleep, log = () => {}, signal }) {
  const services = await kv.mirror('services/web/');
  async function work(leadership) {
    for (;;) {
      const workers = [...services.keys()].map((key) => key.split('/').at(-1)).sort();
      const moved = workers.length > 0 ? await assignShards(kv, leadership, workers) : 0;
      if (moved > 0) log(`moved ${moved} shards; the workers are ${workers.join(' ')}`);
      await sleep(1000, { signal: leadership.signal });
    }
  }
  const onError = (error) => log(`not leading: ${error.message}`);
  await kv.election('shard-leader').lead(name, work, { signal, onError });
  await services.close();
}

if (process.argv[1] === import.meta.filename) {
  const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort());
  await runShardLeader(kv, process.argv[2] ?? 'leader-1', {
    sleep: (ms, options) => setTimeout(ms, undefined, options),
    log: console.log,
    signal: stop.signal,
  });
  await kv.close();
}
