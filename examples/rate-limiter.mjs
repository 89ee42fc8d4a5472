// A rate limiter: all instances of a web server together allow each user five requests a minute.

import { createServer } from 'node:http';
import { KVClient } from 'quorumkv';

const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
const LIMIT = { max: 5, ttlMs: 60_000 };

async function answer(user) {
  try {
    // The first request of a minute creates the counter, which expires at the minute's end.
    const count = await kv.increment(`requests/${user}`, 1, LIMIT);
    return { status: 200, text: `request ${count} of ${LIMIT.max}` };
  } catch (error) {
    if (error.code === 'out-of-bounds') return { status: 429, text: 'too many requests' };
    return { status: error.code === 'invalid-argument' ? 400 : 503, text: error.message };
  }
}

const server = createServer((request, response) => {
  void answer(request.url.slice(1)).then(({ status, text }) =>
    response.writeHead(status, { 'content-type': 'text/plain' }).end(`${text}\n`),
  );
});
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
  console.log(`listening on http://127.0.0.1:${server.address().port}`),
);
