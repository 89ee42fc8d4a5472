/** The fixture of the tests that restore from the encrypted archive of one real node. */

import { randomBytes } from 'node:crypto';
import { cpSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { KVClient } from 'quorumkv-client';
import { keyFromBytes } from '../../../api/byte-keys.js';
import { valueCodec, type Value } from '../../../apps/cli/value.js';
import { Cluster } from '../../support/cluster.js';
import { shared } from '../../support/shared-fixture.js';
import { STEP_MS_MAX, waitForBackups, waitUntilArchived } from './steps.js';

export const SECRET = 'a-value-that-no-disk-may-show';
export const BINARY_KEY = keyFromBytes(Buffer.from([...Buffer.from('app/'), 0xff, 0x00, 0x80]));
export const BINARY_VALUE = Buffer.concat([Buffer.of(0xff), randomBytes(5000)]);
export const MANY = Array.from({ length: 600 }, (_, at) => `app/many/${at}`);

/** A node whose keys were changed and deleted after the revision `good`. */
export const archivedNode = shared(async (scope) => {
  const cluster = await Cluster.create({ nodes: 1 });
  scope.teardown(() => cluster.close());
  const [to, keyFile] = [path.join(cluster.folder, 'archive'), path.join(cluster.folder, 'key')];
  writeFileSync(keyFile, randomBytes(32).toString('hex'));
  const storage = { encryption: { keyFile } };
  cluster.reload('n1', (file) => ({ ...file, storage, backups: { to, every: '1s', maxInterval: '1s' } }));
  await cluster.restart('n1');
  const client = new KVClient<Value>({ endpoints: cluster.urls, timeoutMs: STEP_MS_MAX, codec: valueCodec });
  scope.teardown(() => client.close());
  const archive = async (write: Promise<{ revision: string }>): Promise<number> => {
    const { revision } = await write;
    await waitUntilArchived(cluster, revision);
    await waitForBackups(cluster, 'a full backup has it', (status) =>
      (status.archive?.fullBackups ?? []).some((full) => full.revision >= Number(revision)),
    );
    return Number(revision);
  };
  await archive(client.set('app/same', SECRET));
  await client.set(BINARY_KEY, SECRET.repeat(200));
  await client.set(BINARY_KEY, BINARY_VALUE);
  await Promise.all(MANY.map((key) => client.set(key, key)));
  await client.set('app/expiring', 'soon', { ttlMs: 3_600_000 });
  await client.set('app/leased', 'then', { lease: await client.leases.grant(3_600_000) });
  await client.set('app/lock', 'free');
  const shop = client.namespace('shop/');
  await shop.atomic().set('paid', '0').set('name', 'Ada').enqueue(shop.queue('pay'), '5').commit();
  const good = await archive(client.set('app/changed', 'good'));
  // More keys than one step of an entry deletes.
  await client.deletePrefix('app/many/');
  for (const key of [BINARY_KEY, 'app/expiring', 'app/leased']) await client.delete(key);
  await client.set('app/lock', 'held', { ttlMs: 3_600_000 });
  await client.set('app/new-lock', 'held', { lease: await client.leases.grant(3_600_000) });
  await client.set('app/changed', 'bad');
  await archive(client.set('app/new', 'bad'));
  const last = await archive(client.set('apple', 'outside'));
  const frozen = path.join(cluster.folder, 'frozen');
  cpSync(to, frozen, { recursive: true, filter: (file) => path.basename(file) !== 'partial' });
  const flags = ['--from', frozen, '--encryption-key-file', keyFile];
  return { cluster, client, frozen, keyFile, flags, good, last };
});
