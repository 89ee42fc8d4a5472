import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { startProxiedNode } from '../../client/proxied-node.js';
import { kv } from './kv.js';
import { longTest } from '../../support/size.js';

async function start(t: ExecutionContext) {
  const { origin: url } = await (await startProxiedNode(t)).serve();
  const client = new KVClient({ endpoints: url, timeoutMs: 30_000 });
  t.teardown(() => client.close());
  return { client, incr: (...args: string[]) => kv(t, url, ['incr', ...args]) };
}

test('incr prints the new value, and keeps its TTL', async (t) => {
  const { incr } = await start(t);
  t.is(String((await incr('n', '--ttl', '1h')).stdout), '1\n');
  t.deepEqual(JSON.parse(String((await incr('n', '--by', '-3', '--json')).stdout)), {
    success: true,
    key: 'n',
    counter: -2,
    ttlMs: 3_600_000,
  });
});

longTest('incr heeds its bounds, and leaves other values alone', async (t) => {
  const { client, incr } = await start(t);
  await client.set('text', 'five');
  await incr('n', '--by', '-2', '--ttl', '1h');
  for (const [args, message] of [
    [['n', '--by', '-1', '--min', '-2'], /is -2, and adding -1 would take it below min \(-2\)/],
    [['text'], /not a decimal integer/],
    [['n', '--by', '1.5'], /--by/],
  ] as const) {
    const { code, stderr } = await incr(...args);
    t.not(code, 0);
    t.regex(stderr, message);
  }
  const entries = [];
  for await (const { value, ttlMs } of client.list()) entries.push([value, ttlMs !== undefined]);
  t.deepEqual(entries, [
    ['-2', true],
    ['five', false],
  ]);
});
