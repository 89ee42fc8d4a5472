// A scheduler: of all its instances, only the leader runs the task, once per second.
// Run: node examples/fenced-scheduler.mjs NAME

import { setTimeout as sleep } from 'node:timers/promises';
import { KVClient } from 'quorumkv-client';

const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
const name = process.argv[2] ?? 'scheduler-1';

/** Ends by throwing, when the leadership's signal aborts. */
async function schedule(leadership) {
  const { signal, token } = leadership;
  console.log(`leading with token ${token}`);
  for (;;) {
    // The process may have been suspended since it last looked at the signal. The check fences it
    // off: the cluster refuses the write if the leadership has ended.
    const result = await kv.atomic().check(leadership).increment('scheduler/runs').commit({ signal });
    console.log(result.ok ? `run ${result.counters[0]} with token ${token}` : 'fenced off');
    await sleep(1000, undefined, { signal });
  }
}

const stop = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort());
console.log('campaigning');
await kv.election('scheduler/leader').lead(name, schedule, {
  signal: stop.signal,
  onError: (error) => console.log(`not leading: ${error.message}`),
});
await kv.close();
