/**
 * `time-pods.js PODS`: one round of the work `kubernetes` of `npm run bench -- etcd`. It lets a new
 * control plane place the pods, on the store that `REAL_STORE` names, and prints a line of JSON.
 */

import type { Sample } from '../../../scripts/bench/etcd/go-load.js';
import { clusterUse } from '../../../scripts/bench/probes/processes.js';
import { messageOf } from '../../support/wait-for.js';
import { createTlsFiles, productUnderTest, startStore } from '../../real/store.js';
import { ControlPlane } from './control-plane.js';
import { createNodes, deploy } from './workload.js';

const teardowns: (() => unknown)[] = [];
const scope = { teardown: (teardown: () => unknown) => void teardowns.push(teardown) };

async function timePods(count: number): Promise<Sample> {
  const tls = await createTlsFiles(scope);
  const store = await startStore(scope, productUnderTest, tls);
  const plane = await ControlPlane.start(scope, store, tls);
  await createNodes(plane.api, count);
  const [startMs, cpuSecondsBefore] = [performance.now(), store.cpuSeconds()];
  await deploy(plane, 'web', count);
  const seconds = (performance.now() - startMs) / 1000;
  const { cpuSeconds, residentBytes } = clusterUse(store.cluster);
  return { count, seconds, cpuSeconds: cpuSeconds - cpuSecondsBefore, residentBytes };
}

const interrupted = new Promise<never>((_, reject) => {
  for (const name of ['SIGINT', 'SIGTERM'])
    process.on(name, () => reject(new Error(`interrupted by ${name}`)));
});
try {
  console.log(JSON.stringify(await Promise.race([timePods(Number(process.argv[2])), interrupted])));
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 1;
}
while (teardowns.length > 0) await teardowns.pop()?.();
process.exit();
