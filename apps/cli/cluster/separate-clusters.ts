/** Warns if the endpoints are in several clusters, as nodes without `cluster.peers` are. */

import type { ClusterStatusResponse } from '../../../api/types.js';
import type { Context } from '../context.js';
import { printable, warn, write } from '../output.js';
import { surveyEndpoints } from './endpoints.js';

export async function warnOfSeparateClusters(context: Context): Promise<void> {
  if (context.endpoints.length < 2) return;
  const nodes = (await surveyEndpoints(context)).flatMap(({ status }) => status ?? []);
  const clusters = [...new Map(nodes.map((node) => [node.clusterId, node])).values()].filter(
    ({ members }) => members.length > 0,
  );
  if (clusters.length < 2) return;
  const names = clusters.map(({ members }) => `(${members.map(({ id }) => id).join(', ')})`);
  warn(
    `the endpoints are in ${clusters.length} different clusters, which share no data: ${names.join(', ')}`,
  );
  if (clusters.some(({ members }) => members.length > 1))
    warn('check --endpoints; to move a node into another cluster, start it with --join and --rejoin');
  else await explainMerge(nodes);
}

/** The block has the addresses that the nodes advertise, since a file must agree with its entry. */
async function explainMerge(answers: readonly ClusterStatusResponse[]): Promise<void> {
  // Two endpoints may lead to one node.
  const nodes = [...new Map(answers.map((node) => [`${node.clusterId} ${node.id}`, node])).values()];
  const cause = 'a node whose file has no cluster.peers forms a cluster of its own';
  const names = nodes.flatMap(({ id, addresses }) => [id, ...new Set(Object.values(addresses))]);
  const shared = names.find((name, at) => names.indexOf(name) !== at);
  if (shared !== undefined) {
    warn(
      `${cause}. Several nodes call themselves ${shared}: give each its own id, and addresses that the others can reach. Then list all of them in cluster.peers of every file`,
    );
    return;
  }
  const [name = '', ...otherNames] = new Set(nodes.map(({ cluster }) => cluster));
  if (otherNames.length > 0) {
    warn(`they differ in cluster.name (${[name, ...otherNames].join(', ')}), so check --endpoints`);
    return;
  }
  const quote = (text: string): string => printable(JSON.stringify(text));
  const peers = nodes.map(
    ({ id, addresses: { raft, rpc, http } }) =>
      `    - { id: ${quote(id)}, raft: ${quote(raft)}, rpc: ${quote(rpc)}, http: ${quote(http)} }\n`,
  );
  warn(`${cause}. To form one cluster, put this into every file, and restart the nodes:`);
  await write(process.stderr, `\ncluster:\n  name: ${quote(name)}\n  peers:\n${peers.join('')}\n`);
  warn(
    'if clients have written to several nodes, only one can keep its data: save that of the others with kv export, and start them once with --rejoin',
  );
}
