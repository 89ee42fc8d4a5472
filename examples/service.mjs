// A web service that stays in the registry for as long as it runs. See router.mjs.
// Run: node examples/service.mjs NAME

import { once } from 'node:events';
import { createServer } from 'node:http';
import { KVClient } from 'quorumkv-client';

const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
const name = process.argv[2] ?? 'web-1';

const server = createServer((request, response) => response.end(`hello from ${name}\n`));
await once(server.listen(0, '127.0.0.1'), 'listening');

const registration = await kv.register(`services/web/${name}`, `127.0.0.1:${server.address().port}`);
console.log(`registered as ${name}`);
registration.onChange((isRegistered) =>
  console.log(isRegistered ? 'registered again' : `not registered: ${registration.error.message}`),
);

// The service leaves the registry first, so that routers stop sending requests to it.
async function stop() {
  await registration.close();
  server.close();
  await kv.close();
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop);
