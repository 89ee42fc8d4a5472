/**
 * The build for browsers and edge runtimes, on the `fetch` of Node.js. `test/release/runtimes/`
 * runs it in Chromium.
 */

import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { build } from 'esbuild';
import type * as Sdk from 'quorumkv-client';
import { readCallerTimeout } from '../../api/caller-timeout.js';
import { tableTest } from '../support/size.js';
import { errorOf, QUICK, SHORT_ATTEMPTS } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { broken, hung, problem, redirect, scripted, written } from './scripted-server.js';

async function webClient(t: ExecutionContext, endpoints: string, options: Partial<Sdk.KVClientOptions> = {}) {
  const sdk = (await import(pathToFileURL(resolve('client/dist/index.web.mjs')).href)) as typeof Sdk;
  const kv = new sdk.KVClient({ endpoints, retry: QUICK, timeoutMs: 20_000, ...options });
  t.teardown(() => kv.close());
  return { kv, codecs: sdk.codecs };
}

const NODE_GLOBALS = ['Buffer', 'process', 'setImmediate', 'global', 'require'];

for (const condition of ['browser', 'worker', 'edge-light', 'workerd'])
  tableTest(`a bundle for the condition ${condition} has nothing of Node.js`, async (t) => {
    const entries = ['quorumkv', 'quorumkv/keyv', 'quorumkv-client', 'quorumkv-client/keyv'];
    const contents = entries.map((entry, at) => `export * as entry${at} from '${entry}';`).join('\n');
    // For this platform, the import of a module of Node.js is an error.
    const { outputFiles, warnings } = await build({
      stdin: { contents, resolveDir: resolve() },
      bundle: true,
      write: false,
      format: 'esm',
      platform: 'neutral',
      conditions: [condition],
      tsconfigRaw: {},
      define: Object.fromEntries(NODE_GLOBALS.map((name) => [name, `NODE_GLOBAL_${name}`])),
    });
    t.deepEqual(warnings, []);
    t.regex(outputFiles[0]!.text, /\bfetch\(/);
    t.is(outputFiles[0]!.text.match(/.*NODE_GLOBAL_.*/g), null);
  });

test('on fetch: calls alone and in batches, bytes, and a watch', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const { kv, codecs } = await webClient(t, node.address);
  const [{ revision }] = await Promise.all([kv.set('a', 'ä'), kv.set('b', '😀')]);
  t.deepEqual(await kv.getMany(['a', 'b', 'c']), ['ä', '😀', undefined]);
  t.true(node.seen.some(({ isPacked }) => isPacked));
  const files = kv.namespace('files/', { codec: codecs.bytes });
  const bytes = new Uint8Array(randomBytes(300_000));
  await files.atomic().set('f', bytes).commit();
  t.is(Buffer.compare((await files.get('f'))!, bytes), 0);
  const events = kv.watch({ key: 'a' }, { fromRevision: revision });
  t.like((await events.next()).value, { value: 'ä' });
  store.breakWatches();
  await kv.set('a', 'again');
  t.like((await events.next()).value, { value: 'again' });
});

test('on fetch: a write whose response is lost is applied once', async (t) => {
  const store = await startProxiedNode(t);
  const { kv } = await webClient(t, (await store.serve(store.loseResponse, store.step)).address);
  t.is(await kv.increment('n'), 1);
  t.is(await store.writes(), 1);
});

test('on fetch: a request without a response may have been applied', async (t) => {
  for (const [step, code, retry] of [
    [broken, 'unavailable', QUICK],
    [hung, 'timeout', SHORT_ATTEMPTS],
  ] as const) {
    const node = await scripted(t, step);
    const { kv } = await webClient(t, node.address, { retry: { ...retry, attemptsMax: 1 } });
    t.like(await errorOf(t, kv.set('k', 'v')), { code, outcome: 'unknown' });
  }
});

test('on fetch: a refusal may be that of a repetition, so the write may have been applied', async (t) => {
  const node = await scripted(t, problem('no-leader'));
  const { kv } = await webClient(t, node.address, { retry: { ...QUICK, attemptsMax: 1 } });
  t.like(await errorOf(t, kv.set('k', 'v')), { code: 'no-leader', outcome: 'unknown' });
});

test('on fetch: the client follows a redirect itself, with its token', async (t) => {
  const leader = await scripted(t, written());
  const follower = await scripted(t, redirect(leader.address));
  const { kv } = await webClient(t, follower.address, { auth: { token: 'secret' } });
  await kv.set('k', 'v');
  // The leader first has to name its cluster.
  t.deepEqual(
    leader.seen.map(({ path, headers }) => [path, headers.authorization]),
    [
      ['/livez', undefined],
      ['/set', 'Bearer secret'],
    ],
  );
});

test('on fetch: the time limit is stated without a header that CORS would have to allow', async (t) => {
  const node = await scripted(t, written());
  const { kv } = await webClient(t, node.address);
  await kv.set('k', 'v');
  const { headers } = node.seen[0]!;
  t.false('kv-timeout' in headers);
  t.true(readCallerTimeout(headers)! <= 20_000);
});

test('on fetch: the options that need Node.js are refused', async (t) => {
  t.like(await errorOf(t, webClient(t, 'localhost:1', { tls: { ca: 'x' } })), { field: 'tls' });
  t.like(await errorOf(t, webClient(t, 'localhost:1', { connect: () => ({}) })), { field: 'connect' });
});
