/** Real nodes on which every sync takes a second. They mostly wait, so the tests run at once. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { startCluster } from '../../support/cluster.js';
import { COMPILER, needs } from '../../support/needs.js';
import { ShimmedDisk, compileShim } from '../../real/disk/disk-shim.js';

for (const nodes of [1, 3, 5])
  needs(COMPILER)(
    `a cluster of ${nodes} starts and survives a killed leader with syncs of 1 s`,
    async (t) => {
      t.timeout(600_000);
      const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-shim-'));
      t.teardown(() => rmSync(folder, { recursive: true, force: true }));
      const { env } = new ShimmedDisk(folder, compileShim(folder));
      const cluster = await startCluster(t, { nodes, env: () => ({ ...env, DISK_SHIM_SYNC_MS: '1000' }) });
      const { http } = cluster;
      const first = await cluster.leader();
      await http.store(cluster.url(first), 'before', 'kept');

      await cluster.kill9(first);
      if (nodes === 1) cluster.start(first);
      const urls = cluster.ids.filter((id) => cluster.isRunning(id)).map((id) => cluster.url(id));
      await cluster.waitFor('/readyz blames the disk', async () => {
        const answers = await Promise.all(urls.map((url) => http.call(url, 'GET', '/readyz')));
        return answers.some(({ body }) => String(body['reason']).includes('disk is still writing its vote'));
      });
      const next = await cluster.leader();
      await http.store(cluster.url(next), 'after', 'written');
      t.like(await http.get(cluster.url(next), 'before'), { status: 200, body: { value: 'kept' } });
      // A single node may win just before its first warning is due.
      if (nodes > 1) t.regex(cluster.logs(next).join('\n'), /no leader has been elected yet: .*disk/);
    },
  );
