/**
 * Converts the settings of the file to the configuration of a node, with defaults and derived
 * settings.
 */

import { createHash } from 'node:crypto';
import { reachableAddress } from './address.js';
import { type Config, DEFAULTS, type Peer } from './config.js';
import type { FileConfig } from './schema.js';
import { isPlainObject, type Tree } from './tree.js';

/** The default of etcd's `--max-request-bytes`. */
export const ETCD_REQUEST_BYTES_MAX = 1.5 * 1024 * 1024;

/** Renames the settings to the keys of `Config`, and fills in defaults. */
function withDefaults<Section extends object>(settings: Tree, defaults: Section): Section {
  const entries = Object.entries(defaults).map(([name, value]: [string, unknown]) => {
    const given = settings[name] ?? settings[name.replace(/(Ms|Bytes)$/, '')];
    return [
      name,
      isPlainObject(given) && isPlainObject(value) ? withDefaults(given, value) : (given ?? value),
    ];
  });
  return Object.fromEntries(entries) as Section;
}

function sha256Of(token: string): string {
  return createHash('sha256').update(token).digest('hex');
}

/** The initial voters in the file, in either form. */
export function peersOf({ cluster, nodes }: Pick<FileConfig, 'cluster' | 'nodes'>): readonly Peer[] {
  if (cluster.peers !== undefined && cluster.peers.length > 0) return cluster.peers;
  return (nodes ?? []).map(({ id, rpcAddr, httpAddr = rpcAddr }) => ({
    id,
    raft: rpcAddr,
    rpc: rpcAddr,
    http: httpAddr,
  }));
}

/** 3 for the pod `kv-3` of the StatefulSet `kv`; undefined for any other id. */
export function podOrdinal(id: string, statefulSet: string): number | undefined {
  const [, name, ordinal] = /^(.+)-(0|[1-9]\d*)$/.exec(id) ?? [];
  return name === statefulSet ? Number(ordinal) : undefined;
}

/**
 * The whole configuration. By default, a node listens on and advertises the addresses of its entry
 * among the peers.
 *
 * @param source - where the settings come from, for messages
 */
export function resolve(file: FileConfig, peerUrls: readonly string[], source: string): Config {
  const settings = withDefaults(file, DEFAULTS);
  const { raft, cluster, auth, etcd, limits } = settings;
  const { nodeID = '', dataDir = `data/${nodeID}` } = file.raft;
  const listed = peerUrls.length > 0 ? [] : peersOf(file);
  const own = listed.find(({ id }) => id === nodeID);
  // With `--join`, a file for all nodes only provides the addresses of this node.
  const isJoining = cluster.join.length > 0 && file.cluster.peers?.length === 0;
  // A further pod of a StatefulSet joins those that have formed the cluster.
  const isFurtherPod = settings.kubernetes.statefulSet !== '' && nodeID !== '' && own === undefined;
  const join = isFurtherPod ? [...cluster.join, ...listed.map(({ rpc }) => rpc)] : cluster.join;
  const httpAddr = file.httpAddr ?? own?.http ?? DEFAULTS.httpAddr;
  // If nodes are known by their HTTP address, others can only be expected to reach that port, since
  // the defaults of the other two are on the loopback interface.
  const hasOnePort = peerUrls.length > 0;
  const rpcAddr = file.rpcAddr ?? own?.rpc ?? (hasOnePort ? httpAddr : DEFAULTS.rpcAddr);
  const bindAddr = file.raft.bindAddr ?? own?.raft ?? (hasOnePort ? httpAddr : DEFAULTS.raft.bindAddr);
  return {
    ...settings,
    source,
    notes: [],
    warnings: [],
    rpcAddr,
    httpAddr,
    pprofAddr: file.nodes?.find(({ id }) => id === nodeID)?.pprofAddr ?? settings.pprofAddr,
    advertisedRpcAddr: own?.rpc ?? file.advertisedRpcAddr ?? reachableAddress(rpcAddr),
    advertisedHttpAddr: own?.http ?? file.advertisedHttpAddr ?? reachableAddress(httpAddr),
    raft: {
      ...raft,
      nodeID,
      dataDir,
      bindAddr,
      advertisedAddr: own?.raft ?? file.raft.advertisedAddr ?? reachableAddress(bindAddr),
    },
    cluster: { ...cluster, join, peers: isJoining || isFurtherPod ? [] : listed, peerUrls },
    auth: {
      ...auth,
      clients: (file.auth.clients ?? []).map(({ name, token = '', sha256 = sha256Of(token), rights }) => ({
        name,
        sha256,
        rights,
      })),
    },
    limits: {
      ...limits,
      valueBytes: file.limits.valueBytes ?? (etcd.addr === '' ? limits.valueBytes : ETCD_REQUEST_BYTES_MAX),
    },
    etcd: {
      ...etcd,
      advertisedAddr: etcd.advertisedAddr || (etcd.addr && reachableAddress(etcd.addr)),
    },
  };
}
