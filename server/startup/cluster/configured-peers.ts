/** Compares the configured peers of a node with the members of its cluster. */

import type { Config } from '../../../configs/config.js';
import { hasLeft, isClusterOfOne, memberOf, type Configuration } from '../../../membership/configuration.js';
import { isSecretMissing, SECRET_MISSING, type Credentials } from '../../common/credentials.js';

/** Whether the configuration points to a running cluster. */
export function isJoining({ cluster }: Config): boolean {
  return cluster.join.length > 0 || cluster.discovery.dns !== '';
}

/** The other nodes in the configuration: by id, or by address if it has no ids. */
export function configuredPeers({ cluster, raft, ...own }: Config): readonly string[] {
  const { peers, peerUrls, join, discovery } = cluster;
  return [
    ...peers.map(({ id }) => id).filter((id) => id !== raft.nodeID),
    ...peerUrls.filter((url) => !url.endsWith(`//${own.advertisedHttpAddr}`)),
    ...join.filter((address) => address !== own.advertisedRpcAddr),
    ...(discovery.dns === '' ? [] : [discovery.dns]),
  ];
}

/** A fault in how this node is set up to work with others, for `/status` and `/readyz`. */
export interface PeersWarning {
  readonly text: string;
  /** The node is not ready while the fault lasts. */
  readonly isCritical: boolean;
}

/** The warning about a missing `auth.peerSecret`. A single node serves its clients all the same. */
export function secretWarning(
  credentials: Credentials,
  { members }: Configuration,
): PeersWarning | undefined {
  if (!isSecretMissing(credentials)) return undefined;
  return {
    text: `${SECRET_MISSING}: set the same secret on every node, and send each one SIGHUP`,
    isCritical: members.length > 1,
  };
}

/**
 * The warning about peers that were never members; undefined if there are none. It is critical if
 * none of them is a member: there are several clusters where one was intended.
 */
export function peersWarning(config: Config, configuration: Configuration): PeersWarning | undefined {
  const { nodeID } = config.raft;
  const peers = configuredPeers(config);
  if (isClusterOfOne(configuration, nodeID) && peers.length > 0)
    return {
      text: `${nodeID} is the only member of its cluster ${configuration.clusterId}, although ${config.source} lists ${peers.join(', ')}: if those nodes are running, they have formed separate clusters. Set the same cluster.peers on all of them and restart them, and the nodes without data will join. If a node has data, export it first, then start that node with an empty raft.dataDir`,
      // A DNS name may resolve only to nodes that are ready.
      isCritical: config.cluster.peers.length + config.cluster.peerUrls.length > 0,
    };
  const unknown = config.cluster.peers
    .map(({ id }) => id)
    .filter((id) => memberOf(configuration, id) === undefined && !hasLeft(configuration, id));
  if (unknown.length === 0) return undefined;
  return {
    text: `${config.source} lists ${unknown.join(', ')} in cluster.peers, but they are not members of cluster ${configuration.clusterId}: start them with an empty raft.dataDir so that they are added, or correct the list`,
    isCritical: false,
  };
}
