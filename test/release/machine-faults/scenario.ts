/**
 * `scenario.js SIZE`: injects faults into a cluster under load, and prints the results as JSON.
 * Fails unless the faults cause a handover and elections.
 */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { HEALTHY_SYNC_MS, startMachines } from '../../../scripts/bench/failover/machines.js';
import { ANY_IP, cutLink, getIp, restoreLinks } from '../../../scripts/bench/failover/network.js';
import { quorumkv, type ClusterNode } from '../../../scripts/launcher/cluster.js';
import { waitFor } from '../../support/wait-for.js';
import { startLoad } from './load.js';

// Outside its own namespaces, the scenario would change the machine's routes and mounts.
if (process.pid !== 1) throw new Error('run npm run test:real -- machine-faults instead');

const product = quorumkv();
const { cluster, setSyncMs } = await startMachines(product, Number(process.argv[2]));
const { nodes } = cluster;
const load = startLoad(nodes);

function hasHandedOver({ id }: ClusterNode): boolean {
  return readFileSync(path.join(cluster.directory, `${id}.log`), 'utf8').includes('slow-disk-transfer');
}

async function slowDownLeader(): Promise<void> {
  // The slow disk follows the leadership, which an election on a busy machine may move first.
  await waitFor('a leader with a slow disk hands over', async () => {
    const leader = await cluster.leader();
    if (nodes.some(hasHandedOver)) return true;
    for (const node of nodes) setSyncMs(node, node === leader ? 1500 : HEALTHY_SYNC_MS);
    return false;
  });
  const sick = nodes.find(hasHandedOver);
  await waitFor('an alarm names the former leader', async () => {
    const response = await fetch(`http://${(await cluster.leader()).http}/cluster/alarms`);
    return (await response.text()).includes(`"leader-replaced:${sick?.id ?? ''}"`);
  });
  await load.waitForProgress();
}

/** Cuts off the largest minority that includes the leader, until the majority has taken over. */
async function isolateLeader(from: 'peers' | 'everyone'): Promise<void> {
  const leader = await cluster.leader();
  const majority = nodes.filter((node) => node !== leader).slice(0, Math.ceil(nodes.length / 2));
  const minority = nodes.filter((node) => !majority.includes(node));
  const ips = from === 'peers' ? majority.map(getIp) : [ANY_IP];
  for (const node of minority) for (const ip of ips) cutLink(getIp(node), ip);
  await waitFor('the majority elects a leader', async () =>
    (await Promise.all(majority.map((node) => product.leads(node)))).includes(true),
  );
  await load.waitForProgress();
  restoreLinks();
  for (const node of minority)
    await waitFor(`${node.id} is ready`, async () => (await product.notReady(node)) === undefined);
  await load.waitForProgress();
}

await load.waitForProgress();
await slowDownLeader();
for (const syncMs of [HEALTHY_SYNC_MS, 300]) {
  for (const node of nodes) setSyncMs(node, syncMs);
  await load.waitForProgress();
  // Clients still reach the old leader, which must not serve them stale lease reads.
  await isolateLeader('peers');
  await isolateLeader('everyone');
}
process.stdout.write(JSON.stringify(await load.stop()), () => process.exit());
