import test from 'ava';
import { startCluster } from '../../support/cluster.js';
import { FUZZ_CLUSTER, fuzz } from '../../robustness/fuzz/fuzz.js';

test('thousands of random requests: no 500, no crash, no refused write is stored', async (t) => {
  const cluster = await startCluster(t, FUZZ_CLUSTER);
  const report = await fuzz({ cluster, requests: 3000, seed: 1 });
  t.true(cluster.isRunning('n1'));
  for (const status of [200, 201, 204, 400, 403, 404, 405, 409, 412, 415])
    t.true((report.byStatus[status] ?? 0) > 0, `no ${status}: ${JSON.stringify(report.byStatus)}`);
  for (const code of [-32700, -32600, -32601, -32602])
    t.true((report.rpcByCode[code] ?? 0) > 0, `no ${code}: ${JSON.stringify(report.rpcByCode)}`);
  t.true(report.storedTokens > 20, 'little was stored');
  t.true(report.refusedTokens > 100, 'little was refused');
});
