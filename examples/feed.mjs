// Sends the counts of outage-counter.mjs to browsers, as server-sent events.
// Run: node examples/feed.mjs

import { once } from 'node:events';
import { createServer } from 'node:http';
import { CompactedError, InvalidArgumentError, KVClient } from 'quorumkv';

export async function sendFeed(kv, request, response) {
  const closed = new AbortController();
  const { signal } = closed;
  response.on('close', () => closed.abort());
  response.setHeader('x-accel-buffering', 'no'); // Otherwise nginx holds the events back.
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
  let after = request.headers['last-event-id'];
  for (;;) {
    const changes = [];
    const options = { after, initial: true, progress: true, signal };
    try {
      for await (const event of kv.namespace('outages/').watch({ prefix: '' }, options)) {
        if (event.type !== 'progress') {
          changes.push({ key: event.key, value: event.value });
          continue;
        }
        const data = JSON.stringify({ reset: after === undefined, changes: changes.splice(0) });
        after = event.cursor;
        if (!response.write(`id: ${after}\ndata: ${data}\n\n`)) await once(response, 'drain', { signal });
      }
    } catch (error) {
      const isLost = error instanceof CompactedError || error instanceof InvalidArgumentError;
      if (!isLost || after === undefined) return response.end();
      after = undefined;
    }
  }
}

if (process.argv[1] === import.meta.filename) {
  const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
  const server = createServer((request, response) => void sendFeed(kv, request, response));
  server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
    console.log(`listening on http://127.0.0.1:${server.address().port}`),
  );
}
