// A router that spreads GET requests over the registered instances of service.mjs.

import { createServer } from 'node:http';
import { KVClient } from 'quorumkv-client';

const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
// The mirror keeps its entries during an outage, so routing continues without the cluster.
const services = await kv.mirror('services/web/');
const showServices = () => console.log(`services: ${[...services.keys()].sort().join(' ') || 'none'}`);
showServices();
services.onChange(showServices);

let requests = 0;

async function forward(path) {
  const addresses = [...services.values()];
  const first = (requests += 1) % addresses.length;
  for (const address of [...addresses.slice(first), ...addresses.slice(0, first)]) {
    try {
      const response = await fetch(`http://${address}${path}`, { signal: AbortSignal.timeout(1000) });
      return { status: response.status, text: await response.text() };
    } catch {
      // A service that has died stays in the registry until its key expires, so try the next one.
    }
  }
  return { status: 503, text: 'no service is available\n' };
}

const server = createServer((request, response) => {
  const path = request.url.startsWith('/') ? request.url : '/';
  void forward(path).then(({ status, text }) => response.writeHead(status).end(text));
});
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
  console.log(`listening on http://127.0.0.1:${server.address().port}`),
);
