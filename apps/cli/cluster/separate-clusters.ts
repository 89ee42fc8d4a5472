/** Warns if the endpoints are in several clusters, as nodes without `cluster.peers` are. */

import type { ClusterStatusResponse } from '../../../api/types.js';
import { printable, warn, write } from '../output.js';
import type { EndpointReport } from './endpoints.js';

/** Resolves with whether there are several. */
export async function warnOfSeparateClusters(reports: readonly EndpointReport[]): Promise<boolean> {
  const nodes = reports.flatMap(({ status }) => status ?? []);
  const clusters = [...new Map(nodes.map((node) => [node.clusterId, node])).values()].filter(
    ({ members }) => members.length > 0,
  );
  if (clusters.length < 2) return false;
  const names = clusters.map(({ members }) => `(${members.map(({ id }) => id).join(', ')})`);
  warn(
    `the endpoints are in ${clusters.length} different clusters, which share no data: ${names.join(', ')}`,
  );
  if (clusters.some(({ members }) => members.length > 1))
    warn(
      'check --endpoints. If lost nodes were started again after --force-new-cluster, the cluster has split. ' +
        'To move a node into the cluster that you keep, start it with --join and --rejoin',
    );
  else await explainMerge(nodes);
  return true;
}

/**
 * Prints a `cluster.peers` block that merges the nodes. It uses their advertised addresses, since a
 * node's configuration must match its own entry.
 */
async function explainMerge(answers: readonly ClusterStatusResponse[]): Promise<void> {
  // Two endpoints may lead to one node.
  const nodes = [...new Map(answers.map((node) => [`${node.clusterId} ${node.id}`, node])).values()];
  const cause = 'a node without cluster.peers in its configuration forms its own cluster';
  const names = nodes.flatMap(({ id, addresses }) => [id, ...new Set(Object.values(addresses))]);
  const shared = names.find((name, at) => names.indexOf(name) !== at);
  if (shared !== undefined) {
    warn(
      `${cause}. Several nodes identify as ${shared}: give each a unique id, and addresses that ` +
        "the others can reach. Then list all nodes in every node's cluster.peers",
    );
    return;
  }
  const [name = '', ...otherNames] = new Set(nodes.map(({ cluster }) => cluster));
  if (otherNames.length > 0) {
    warn(`their cluster.name settings differ (${[name, ...otherNames].join(', ')}); check --endpoints`);
    return;
  }
  const quote = (text: string): string => printable(JSON.stringify(text));
  const peers = nodes.map(
    ({ id, addresses: { raft, rpc, http } }) =>
      `    - { id: ${quote(id)}, raft: ${quote(raft)}, rpc: ${quote(rpc)}, http: ${quote(http)} }\n`,
  );
  warn(`${cause}. To form one cluster, add this to every configuration file, and restart the nodes:`);
  await write(process.stderr, `\ncluster:\n  name: ${quote(name)}\n  peers:\n${peers.join('')}\n`);
  warn(
    "if clients have written to several nodes, only one can keep its data: save the other nodes' " +
      'data with kv export, then start them once with --rejoin',
  );
}
