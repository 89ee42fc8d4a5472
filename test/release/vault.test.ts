/** Two servers of Vault keep their data and elect the active one, by the storage `etcd` alone. */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { got, type Method } from 'got';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import type { Scope } from '../support/shared-fixture.js';
import { Daemon } from '../real/daemon.js';
import { productUnderTest, startStore, type Store } from '../real/store.js';

/** No check for new versions, and no session bus, which one of its database drivers would start. */
const ENVIRONMENT = { CHECKPOINT_DISABLE: '1', DBUS_SESSION_BUS_ADDRESS: 'disabled:' };

async function startVault(t: Scope, store: Store) {
  const [address = '', clusterAddress = ''] = await freeAddresses(2);
  const daemon = new Daemon(t);
  const config = {
    storage: { etcd: { address: store.urls.join(','), ha_enabled: 'true' } },
    listener: { tcp: { address, cluster_address: clusterAddress, tls_disable: true } },
    api_addr: `http://${address}`,
    cluster_addr: `https://${clusterAddress}`,
    disable_mlock: true,
  };
  writeFileSync(path.join(daemon.folder, 'vault.json'), JSON.stringify(config));
  daemon.start(['vault', 'server', '-config=vault.json'], ENVIRONMENT);
  const call = <T>(method: Method, route: string, json?: object, token = ''): Promise<T> =>
    got(`http://${address}/v1/${route}`, {
      method,
      json,
      headers: { 'x-vault-token': token },
      retry: { limit: 0 },
    }).json();
  await daemon.waitFor('it answers', () => call('GET', 'sys/seal-status').then(() => true));
  const leader = () => call<{ is_self: boolean; leader_address: string }>('GET', 'sys/leader');
  const waitUntilActive = () =>
    daemon.waitFor(
      'it is active',
      async () => !(await call<{ standby: boolean }>('GET', 'sys/health')).standby,
    );
  return { daemon, url: config.api_addr, call, leader, waitUntilActive };
}

test('Vault in HA mode survives the loss of the leader, and its standby replaces a killed server', async (t) => {
  const store = await startStore(t, productUnderTest);
  const one = await startVault(t, store);
  const shares = { secret_shares: 1, secret_threshold: 1 };
  const { keys, root_token: token } = await one.call<{ keys: string[]; root_token: string }>(
    'PUT',
    'sys/init',
    shares,
  );
  await one.call('PUT', 'sys/unseal', { key: keys[0] });
  await one.waitUntilActive();
  await one.call('POST', 'sys/mounts/secret', { type: 'kv' }, token);
  await one.call('PUT', 'secret/first', { value: 'one' }, token);

  const two = await startVault(t, store);
  await two.call('PUT', 'sys/unseal', { key: keys[0] });
  t.like(await two.leader(), { is_self: false, leader_address: one.url });

  await store.cluster.kill(await store.cluster.leader());
  await one.daemon.waitFor('it writes again', () =>
    one.call('PUT', 'secret/second', { value: 'two' }, token).then(() => true),
  );
  t.like(await two.leader(), { is_self: false, leader_address: one.url });

  await one.daemon.kill();
  await two.waitUntilActive();
  t.like(await two.call('GET', 'secret/first', undefined, token), { data: { value: 'one' } });
  t.like(await two.call('GET', 'secret/second', undefined, token), { data: { value: 'two' } });
});
