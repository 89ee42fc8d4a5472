/** CoreDNS answers from the records in the store, by its plugin `etcd` alone. */

import { Resolver } from 'node:dns/promises';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { base64, usesGrpcFastPath } from '../../scripts/bench/systems/etcd.js';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { Daemon, toFlags } from '../real/daemon.js';
import { productUnderTest, startStore } from '../real/store.js';

/** node:http2 refuses the `:authority` of CoreDNS 1.8, so it needs etcd's proxy. */
async function startProxy(t: ExecutionContext, urls: readonly string[]): Promise<string> {
  const [address = ''] = await freeAddresses(1);
  const flags = { endpoints: urls.join(), 'listen-addr': address, 'advertise-client-url': address };
  new Daemon(t).start(['etcd', 'grpc-proxy', 'start', ...toFlags(flags)]);
  return `http://${address}`;
}

test('CoreDNS serves records as they change, and goes on when the leader is killed', async (t) => {
  const store = await startStore(t, productUnderTest);
  const keyOf = (name: string): string => base64(`/skydns/test/${name}`);
  const put = (name: string, host: string) =>
    store.call('/v3/kv/put', { key: keyOf(name), value: base64(JSON.stringify({ host })) });
  await put('web/one', '192.0.2.1');

  const urls = usesGrpcFastPath ? store.urls : [await startProxy(t, store.urls)];
  const [address = ''] = await freeAddresses(1);
  const [host, port] = address.split(':');
  const coredns = new Daemon(t);
  const corefile = `test:${port} {
    bind ${host}
    errors
    etcd {
      endpoint ${urls.join(' ')}
    }
  }`;
  writeFileSync(path.join(coredns.folder, 'Corefile'), corefile);
  coredns.start(['coredns']);
  const resolver = new Resolver();
  resolver.setServers([address]);
  const resolve = async (name: string): Promise<string> => (await resolver.resolve4(name)).toSorted().join();
  await coredns.waitFor('it answers', async () => (await resolve('web.test')) === '192.0.2.1');

  await put('web/two', '192.0.2.2');
  t.is(await resolve('web.test'), '192.0.2.1,192.0.2.2');
  await store.call('/v3/kv/deleterange', { key: keyOf('web/one') });
  t.is(await resolve('web.test'), '192.0.2.2');
  await t.throwsAsync(resolve('one.web.test'), { code: 'ENOTFOUND' });

  await store.cluster.kill(await store.cluster.leader());
  await coredns.waitFor('it answers again', async () => (await resolve('web.test')) === '192.0.2.2');
});
