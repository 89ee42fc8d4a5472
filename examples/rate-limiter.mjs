// A rate limiter: all instances of a web server together allow each user five requests a minute.

import { createServer } from 'node:http';
import { KVClient } from 'quorumkv';

const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
const LIMIT = 5;

async function answer(user) {
  try {
    // The first request of a minute creates the counter, which expires at the minute's end.
    const { value, ttlMs } = await kv.incrementEntry(`requests/${user}`, 1, { ttlMs: 60_000 });
    if (value <= LIMIT) return { status: 200, text: `request ${value} of ${LIMIT}` };
    return { status: 429, text: 'too many requests', headers: { 'retry-after': Math.ceil(ttlMs / 1000) } };
  } catch (error) {
    return { status: error.code === 'invalid-argument' ? 400 : 503, text: error.message };
  }
}

const server = createServer((request, response) => {
  void answer(request.url.slice(1)).then(({ status, text, headers }) =>
    response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8', ...headers }).end(`${text}\n`),
  );
});
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
  console.log(`listening on http://127.0.0.1:${server.address().port}`),
);
