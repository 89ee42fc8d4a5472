/** Follows the guides that leave etcd, on the cluster of the guide to production. */

import { copyFileSync } from 'node:fs';
import test from 'ava';
import { base64 } from '../../scripts/bench/systems/etcd.js';
import { COMPUTER } from '../docs/machines.js';
import { Reader } from '../docs/reader.js';
import { etcd } from '../real/etcd-products.js';
import { createTlsFiles, startStore, type Store } from '../real/store.js';

const put = (store: Store, key: string, value: string) =>
  store.call('/v3/kv/put', { key: base64(key), value: base64(value) });

test('the guides move a program, and then Kubernetes, from etcd', async (t) => {
  const tls = await createTlsFiles(t);
  const [plain, secure] = await Promise.all([startStore(t, etcd), startStore(t, etcd, tls)]);
  await put(plain, '/app/colour', 'blue');
  await put(secure, '/registry/pods/default/web', 'a pod');
  const reader = new Reader(t);
  reader.machines.provide('etcdctl');
  reader.addresses.assign('etcd1:2379', plain.cluster.nodes[0]!.http);
  reader.addresses.assign('control1:2379', secure.cluster.nodes[0]!.http);
  const until = 'Give an application its own user';
  t.deepEqual(await reader.follow('docs/operations/production.md', { until }), []);

  t.deepEqual(await reader.follow('docs/operations/move-from-etcd.md'), []);

  await reader.run('kv delete /app/colour');
  for (const [name, file] of Object.entries({
    'ca.crt': tls.ca,
    'apiserver-etcd-client.crt': tls.clientCert,
    'apiserver-etcd-client.key': tls.clientKey,
  }))
    copyFileSync(file, reader.machines.resolve(COMPUTER, `home/cluster/${name}`));
  t.deepEqual(await reader.follow('docs/operations/kubernetes.md'), []);
  t.is(await reader.run('kv get /registry/pods/default/web --output plain'), 'a pod');
});
