/** The checks that etcd passes, and what 3.6 has added, which is checked against its sources. */

import test from 'ava';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { shared } from '../../../support/shared-fixture.js';
import { tableTest } from '../../../support/size.js';
import { waitFor } from '../../../support/wait-for.js';
import { peersOf, testNodes } from '../../startup/nodes.js';
import { CHECKS, Gateway } from './checks.js';

const started = shared(async (t) => {
  const [nodes, [addr = '']] = await Promise.all([testNodes(t, 1), freeAddresses(1)]);
  const node = nodes[0]!;
  node.settings = { etcd: { addr } };
  node.start(peersOf(nodes));
  await node.waitForResponse('/status', ({ text }) => /"stateFormat":([6-9]|\d\d)/.test(text));
  return new Gateway(addr);
});

for (const [title, check] of Object.entries(CHECKS))
  tableTest.serial(`as in etcd, ${title}`, async (t) => check(t, await started()));

test.serial('the version is 3.6, with its fields of Status, HashKV, Snapshot and /version', async (t) => {
  const gateway = await started();
  t.deepEqual(await (await fetch(`http://${gateway.address}/version`)).json(), {
    etcdserver: '3.6.14',
    etcdcluster: '3.6.0',
    storage: '3.6.0',
  });
  const readStatus = () => gateway.post('maintenance/status', '{}');
  await waitFor('the node has measured its disk', async () => 'dbSize' in (await readStatus()));
  const status = await readStatus();
  t.like(status, { version: '3.6.14', storageVersion: '3.6.0' });
  t.deepEqual(status['downgradeInfo'], {});
  t.true(Number(status['dbSizeQuota']) > Number(status['dbSize']));
  const { revision } = status['header'] as { revision: string };
  await gateway.post('kv/put', '{"key":"aGFzaA=="}');
  t.like(await gateway.post('maintenance/hashkv', `{"revision":${revision}}`), { hash_revision: revision });
  t.like(await gateway.stream('maintenance/snapshot', '{}', 1), [{ version: '3.6.0' }]);
});
