/** From where the client is, the address that a node advertises leads to another cluster. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import { EventCollector } from '../../../apps/manager/event-collector.js';
import { EventStore } from '../../../apps/manager/event-store.js';
import { directory, kv as runKv } from '../../apps/cli/kv.js';
import { QUICK, clientOf } from '../helpers.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { bySize, longTest, tableTest } from '../../support/size.js';
import { WRITERS } from './clients.js';
import { describeAs, readValues, startNamed, startProxy } from './proxy.js';

const TIMEOUT = ['--timeout', `${WAIT_MS}ms`];

async function setUp(t: ExecutionContext, dropsHeaders = false) {
  const local = await startNamed(t, 'development');
  const advertised = await startProxy(t, local.url, { dropsHeaders });
  local.service.leaderHint = { id: 'n1', http: advertised.host };
  const remote = await startNamed(t, 'production', advertised.host);
  return { local, remote, advertised, tunnel: await startProxy(t, remote.url, { dropsHeaders }) };
}

for (const [name, connect] of WRITERS)
  for (const dropsHeaders of [false, true])
    tableTest(
      `${name} writes only through its tunnel${dropsHeaders ? ', behind proxies that drop headers' : ''}`,
      async (t) => {
        const { local, remote, advertised, tunnel } = await setUp(t, dropsHeaders);
        const increment = await connect(t, tunnel.url);
        await increment();
        await waitFor('the probe of the advertised address', () => advertised.paths.length > 0);
        for (let n = 2; n <= 6; n += 1) t.is(await increment(), n);
        t.deepEqual([await readValues(local), await readValues(remote)], [{}, { n: '6' }]);
      },
    );

longTest('kv imports only through its tunnel, and takes no other cluster for a healthy member', async (t) => {
  const { local, remote, tunnel } = await setUp(t);
  const file = join(await directory(t), 'keys.jsonl');
  const length = bySize({ short: 300, long: 3000 });
  writeFileSync(file, Array.from({ length }, (_, at) => `{"key":"k${at}","value":""}\n`).join(''));
  t.like(await runKv(t, tunnel.url, [...TIMEOUT, 'import', file]), { code: 0 });
  t.deepEqual([(await local.service.entries()).size, (await remote.service.entries()).size], [0, length]);
  t.regex(
    String((await runKv(t, tunnel.url, [...TIMEOUT, 'health', 'check'])).stdout),
    /reaches a different cluster/,
  );
});

test('a manager asks no other cluster for events, or about a token', async (t) => {
  const { advertised, tunnel } = await setUp(t);
  const folder = await directory(t);
  const store = await EventStore.open(join(folder, 'events.db'), folder);
  const gateway = gatewaySettings({ listen: '127.0.0.1:0', endpoints: tunnel.url }, {}, folder);
  const collector = new EventCollector({ gateway, retentionMs: 60_000 }, store, pino({ level: 'silent' }));
  collector.start();
  t.teardown(() => collector.stop().then(() => store.close()));
  await waitFor('the members', () => collector.status);
  tunnel.pointTo(undefined);
  t.is(await collector.isAuthorized('Bearer any'), undefined);
  t.deepEqual([...new Set(advertised.paths)], ['/status']);
});

longTest('without discovery, a client connects to nothing but its endpoints', async (t) => {
  const { advertised, tunnel } = await setUp(t);
  const kv = clientOf(t, tunnel.url, { discovery: false, retry: { ...QUICK, attemptsMax: 3 } });
  await kv.set('k', 'v');
  t.like(await runKv(t, tunnel.url, [...TIMEOUT, '--no-discovery', 'set', 'k', 'w']), { code: 0 });
  tunnel.pointTo(undefined);
  await t.throwsAsync(kv.get('k'), { code: 'unavailable' });
  t.deepEqual(advertised.paths, []);
});

longTest('a client does not leave a cluster that still answers for an endpoint of another', async (t) => {
  const [own, other] = [await startNamed(t, 'own'), await startNamed(t, 'other')];
  const reused = await startProxy(t, own.url);
  const kv = clientOf(t, [reused.url, own.url]);
  await kv.increment('n');
  reused.pointTo(other.url);
  for (let n = 2; n <= 5; n += 1) {
    await kv.increment('n');
    t.is(await kv.get('n', { consistency: 'stale' }), String(n));
  }
  t.true(reused.paths.includes('/status'));
  t.deepEqual(await readValues(other), {});
});

for (const wasOwn of [false, true])
  tableTest(
    `an outage moves no client to the cluster of a ${wasOwn ? 'reused' : 'wrong'} endpoint`,
    async (t) => {
      const [own, other] = [await startNamed(t, 'own'), await startNamed(t, 'other')];
      const [right, wrong] = [await startProxy(t, own.url), await startProxy(t, own.url)];
      describeAs(own.service, 'own', right.host);
      const kv = clientOf(t, [right.url, wrong.url], {
        timeoutMs: '1m',
        retry: { attemptsMax: 4, attemptTimeoutMs: '1m' },
      });
      const askBoth = async () => {
        for (let turn = 0; turn < 2; turn += 1) await kv.get('n', { consistency: 'stale' });
      };
      await kv.increment('n');
      if (wasOwn) await askBoth();
      else t.deepEqual(wrong.paths, []);
      wrong.pointTo(other.url);
      if (wasOwn) await askBoth();

      right.pointTo(undefined);
      await t.throwsAsync(kv.increment('n'));
      right.pointTo(own.url);
      t.is(await kv.increment('n'), 2);
      t.deepEqual(await readValues(other), {});

      right.pointTo(other.url);
      t.is(await kv.increment('n'), 1);
    },
  );

test('a node refuses a request for another cluster, and lets a page read why', async (t) => {
  const origin = 'https://shop.example';
  const node = await startNamed(t, 'own', undefined, { http: { cors: [origin] } });
  const set = (id: string) =>
    fetch(`${node.url}/set`, {
      method: 'POST',
      headers: { origin, 'kv-cluster': id },
      body: `{"key":"${id}","value":""}`,
    });
  const refused = await set('other');
  t.like(await refused.json(), { status: 409, code: 'wrong-cluster', outcome: 'not-applied' });
  t.is(refused.headers.get('kv-cluster'), 'own');
  t.regex(refused.headers.get('access-control-expose-headers')!, /KV-Cluster, KV-Format/);
  t.is((await set('own')).status, 200);
  node.service.clusterId = () => undefined;
  t.like(await (await set('early')).json(), { code: 'no-leader' });
  t.deepEqual(await readValues(node), { own: '' });
});
