import { rmSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { kv as runKv } from '../../../apps/cli/kv.js';
import { clientOf } from '../../../client/helpers.js';
import { startCluster } from '../../../support/cluster.js';

test('with the same configuration, a wiped node and a restored one are other clusters', async (t) => {
  const cluster = await startCluster(t, { nodes: 1 });
  const [url, dataDir, file] = [cluster.url('n1'), cluster.dataDir('n1'), join(cluster.folder, 'backup')];
  const kv = clientOf(t, url);
  const ids = new Set([(await kv.cluster.status()).clusterId]);
  await kv.increment('n');
  await runKv(t, url, ['backup', file]);
  for (const restored of [0, 1]) {
    await cluster.kill9('n1');
    rmSync(dataDir, { recursive: true });
    if (restored === 1) await runKv(t, url, ['restore', file, '--data-dir', dataDir]);
    await cluster.restart('n1');
    const newcomer = clientOf(t, url);
    const counts = [await newcomer.increment('n'), await kv.increment('n'), await newcomer.increment('n')];
    t.deepEqual(counts, [restored + 1, restored + 2, restored + 3]);
    ids.add((await kv.cluster.status()).clusterId);
  }
  t.is(ids.size, 3);
});
