/** What lies between a client and its nodes: proxies that restart, paths, and slow lines. */

import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { kv as runKv } from '../../apps/cli/kv.js';
import { clientOf, SHORT_ATTEMPTS } from '../helpers.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest, tableTest } from '../../support/size.js';
import { CLIENTS, WRITERS } from './clients.js';
import { startNamed, startProxy } from './proxy.js';

async function setUp(t: ExecutionContext, prefix = '') {
  const node = await startNamed(t, 'own');
  return { node, proxy: await startProxy(t, node.url, { prefix }) };
}

longTest('a watch and a finished step outlast the 404 of a restarting proxy', async (t) => {
  const { node, proxy } = await setUp(t);
  const kv = clientOf(t, proxy.url);
  const event = kv.watch({ key: 'done' }).next();
  await waitFor('the watch', () => node.service.callsOf('watch').length > 0);
  let charges = 0;
  await kv.queue('q').enqueue('');
  kv.queue('q').work(async (job) => {
    await job.step('charge', () => {
      charges += 1;
      proxy.paths.length = 0;
      proxy.pointTo(undefined);
    });
    await kv.set('done', '');
  });
  const wasRefused = (route: string) => charges > 0 && proxy.paths.some((path) => path.startsWith(route));
  const restart = waitFor('the refusals', () => ['/watch', '/txn'].every(wasRefused));
  await Promise.all([event, restart.then(() => proxy.pointTo(node.url))]);
  t.is(charges, 1);
});

test('an endpoint that has never led to a node fails at once', async (t) => {
  const { proxy } = await setUp(t, '/store');
  await t.throwsAsync(clientOf(t, `${proxy.host}/typo`).get('k'), { code: 'bad-response' });
  t.is(proxy.paths.length, 1);
});

for (const [name, connect] of WRITERS)
  tableTest(`${name} takes an endpoint with a path`, async (t) => {
    const { proxy } = await setUp(t, '/apps/store');
    t.is(await (await connect(t, `${proxy.url}/`))(), 1);
  });

longTest('kv takes an endpoint with a path, also for its plain requests', async (t) => {
  const { proxy } = await setUp(t, '/store');
  t.like(await runKv(t, proxy.url, ['events']), { code: 0 });
});

const LARGE = 'x'.repeat(1_000_000);
const PARTS = 10;

for (const [name, connect] of CLIENTS)
  longTest(`${name} waits longer than an attempt for large values on a slow line`, async (t) => {
    const { node, proxy } = await setUp(t);
    await node.service.put('k', LARGE);
    const partMs = (1.25 * SHORT_ATTEMPTS.attemptTimeoutMs) / PARTS;
    proxy.relay = (answer, response, path) =>
      void buffer(answer).then(
        async (body) => {
          // To its sender, a slow upload is a late answer.
          if (path === '/set') await delay(PARTS * partMs);
          for (let at = 0; at < body.length; at += LARGE.length / PARTS) {
            if (at > 0) await delay(partMs);
            response.write(body.subarray(at, at + LARGE.length / PARTS));
          }
          response.end();
        },
        () => undefined,
      );
    const open = () => Promise.resolve(connect(t, proxy.url, { retry: SHORT_ATTEMPTS }));
    const [alone, [batched]] = await Promise.all([
      open().then((kv) => kv.get('k')),
      open().then((kv) => kv.getMany(['k', 'missing'])),
      open().then((kv) => kv.set('copy', LARGE)),
    ]);
    t.true(alone === LARGE && batched === LARGE);
  });
