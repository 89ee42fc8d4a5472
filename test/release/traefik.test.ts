/** Traefik takes its routes from the store, by its provider `etcd` alone. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { base64 } from '../../scripts/bench/systems/etcd.js';
import { LOOPBACK_HOST, freeAddresses, freePort } from '../../scripts/launcher/loopback.js';
import { Daemon, toFlags } from '../real/daemon.js';
import { productUnderTest, startStore } from '../real/store.js';

test('Traefik follows its routes as they change, also after the leader was killed', async (t) => {
  const store = await startStore(t, productUnderTest);
  const backend = createServer((request, response) => response.end(request.url)).listen(
    await freePort(),
    LOOPBACK_HOST,
  );
  t.teardown(() => backend.close().closeAllConnections());
  await once(backend, 'listening');
  const put = (key: string, value: string) =>
    store.call('/v3/kv/put', { key: base64(`traefik/http/${key}`), value: base64(value) });
  await put(
    'services/app/loadbalancer/servers/0/url',
    `http://${LOOPBACK_HOST}:${(backend.address() as AddressInfo).port}`,
  );
  await put('routers/app/service', 'app');
  await put('routers/app/rule', 'Path(`/first`)');

  const [address = ''] = await freeAddresses(1);
  const traefik = new Daemon(t);
  const flags = {
    'providers.etcd.endpoints': store.cluster.nodes.map(({ http }) => http).join(','),
    'entrypoints.web.address': address,
    'global.checknewversion': false,
    'global.sendanonymoususage': false,
  };
  traefik.start(['traefik', ...toFlags(flags)]);
  const waitForRoute = (route: string): Promise<void> =>
    traefik.waitFor(
      `it routes ${route}`,
      async () => (await (await fetch(`http://${address}${route}`)).text()) === route,
    );
  await waitForRoute('/first');

  await put('routers/app/rule', 'Path(`/second`)');
  await waitForRoute('/second');
  t.is((await fetch(`http://${address}/first`)).status, 404);

  const leader = await store.cluster.leader();
  await store.cluster.kill(leader);
  await store.cluster.restart(leader);
  await put('routers/app/rule', 'Path(`/third`)');
  await waitForRoute('/third');
  t.is((await fetch(`http://${address}/second`)).status, 404);
});
