/** etcdctl prints the same for quorumkv as for etcd, but for revisions, ids and addresses. */

import test, { type ExecutionContext } from 'ava';
import type { Product } from '../../scripts/launcher/cluster.js';
import { etcd, quorumkvAsEtcd, startThreeNodes } from '../real/etcd-products.js';
import { LISTS } from './etcdctl-steps.js';
import { comparable, runStep, type Step } from './etcdctl.js';

/** The lines of each command, sorted, since endpoints answer in any order. */
async function outputs(t: ExecutionContext, product: Product, steps: readonly Step[]): Promise<string[][]> {
  const cluster = await startThreeNodes(t, product);
  // The leader first: some commands are for it alone.
  const leader = await cluster.leader();
  const nodes = [leader, ...cluster.nodes.filter((node) => node !== leader)];
  const endpoints = nodes.map(({ http }) => http);
  const lines: string[] = [];
  for (const step of steps) lines.push(...(await runStep(endpoints, step)));
  const commands: string[][] = [];
  const addresses = nodes.flatMap(({ http, raft, id }) => [http, raft, id]);
  for (const line of comparable(lines, addresses)) {
    if (line.startsWith('$ ')) commands.push([]);
    commands.at(-1)?.push(line);
  }
  return commands.map((command) => command.sort());
}

for (const [name, steps] of Object.entries(LISTS))
  test.serial(`etcdctl prints the same as for etcd: ${name}`, async (t) => {
    const expected = await outputs(t, etcd, steps);
    t.deepEqual(await outputs(t, quorumkvAsEtcd, steps), expected);
  });
