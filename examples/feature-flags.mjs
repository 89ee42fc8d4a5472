// Feature flags: every instance of an application reads them from memory, and follows changes.

import { codecs, KVClient } from 'quorumkv';
import { z } from 'zod';

const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
const codec = codecs.schema(z.looseObject({ percent: z.number().min(0).max(100) }));
const flags = await kv.namespace('flags/', { codec }).mirror('', {
  onDecodeError: (error) => console.log(`ignored: ${error.message}`),
});

/** Needs no request, so it also works while the cluster is unreachable. */
function isEnabled(name, userId) {
  return userId % 100 < (flags.get(name)?.percent ?? 0);
}

function show(name) {
  console.log(`${name} is ${isEnabled(name, 42) ? 'on' : 'off'} for user 42`);
}

console.log(`loaded ${flags.size} flags`);
for (const name of flags.keys()) show(name);
flags.onChange((changes) => {
  for (const { key } of changes) show(key);
});
flags.onConnectionChange((isConnected) => console.log(isConnected ? 'connected' : 'using the last flags'));
