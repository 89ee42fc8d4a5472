/** Checks settings against each other. */

import path from 'node:path';
import { formatDurationMs } from '../../api/units.js';
import { isWildcardHost, parseAddress } from '../address.js';
import { restoresAutomatically, type Config } from '../config.js';
import { pathOf, type Path, type Problem } from '../problem.js';
import { peersOf, podOrdinal } from '../resolve.js';
import type { FileConfig } from '../schema.js';

/** A conflict between settings; it is reported only if all settings involved are valid. */
export interface Conflict extends Problem {
  /** The other settings involved. */
  readonly compared: readonly Path[];
}

/** Settings are written as in messages: `cluster.peers[1].raft`. */
type Report = (setting: string, message: string, ...compared: string[]) => void;

/**
 * Returns every conflict.
 *
 * @param file - the settings of the file, without defaults
 * @param peersInFile - false if the peers come from the environment or the command line, which then
 * take precedence over advertised addresses in the file
 */
export function findConflicts(config: Config, file: FileConfig, peersInFile: boolean): Conflict[] {
  const conflicts: Conflict[] = [];
  const report: Report = (setting, message, ...compared) =>
    void conflicts.push({ path: pathOf(setting), message, compared: compared.map(pathOf) });
  const hasPeers = (file.cluster.peers ?? []).length > 0;
  const hasNodes = (file.nodes ?? []).length > 0;
  if (peersInFile && hasNodes && hasPeers)
    report('nodes', "can't be combined with cluster.peers; keep only one of the two lists", 'cluster.peers');
  const list = hasNodes && !hasPeers ? 'nodes' : 'cluster.peers';
  checkMembership(config, file, list, report);
  checkKubernetes(config, report);
  checkRecovery(config, report);
  checkClients(config, file, report);
  checkTls(config, report);
  checkEncryption(config, report);
  checkBackups(config, report);
  checkPeers(config, list, report);
  checkAddressConflicts(config, file, peersInFile ? list : undefined, report);
  checkTiming(config, file, report);
  return conflicts;
}

/** The initial voters as written in the file: one of two forms. */
type PeersKey = 'cluster.peers' | 'nodes';

function checkMembership(config: Config, file: FileConfig, list: PeersKey, report: Report): void {
  const { raft, cluster, kubernetes } = config;
  if (cluster.peers.length + cluster.peerUrls.length > 0) {
    const both = `can't be combined with ${list}; keep ${list.replace('cluster.', '')} to form a new cluster`;
    if (cluster.join.length > 0) report('cluster.join', `${both}, or keep join to join a running one`, list);
    if (cluster.discovery.dns !== '')
      report('cluster.discovery', `${both}, or keep discovery to find a running one`, list);
  }
  if (cluster.learner && cluster.join.length === 0 && cluster.discovery.dns === '')
    report(
      'cluster.learner',
      'requires cluster.join or cluster.discovery, because a new cluster starts with voters only',
      'cluster.join',
      'cluster.discovery',
    );
  if (kubernetes.statefulSet !== '') return;
  const ids = cluster.peerUrls.length > 0 ? [] : peersOf(file).map(({ id }) => id);
  if (ids.length === 0 || raft.nodeID === '' || ids.includes(raft.nodeID)) return;
  const message = `${raft.nodeID} is not listed in ${list} (${ids.join(', ')}); add its entry there, or correct the id`;
  report('raft.nodeID', message, list);
}

function checkKubernetes(config: Config, report: Report): void {
  const { raft, cluster, kubernetes } = config;
  const { statefulSet, apiServer } = kubernetes;
  if (apiServer.startsWith('http:'))
    report('kubernetes.apiServer', "would send the pod's token in plain text; use https://");
  if (statefulSet === '' || raft.nodeID === '') return;
  const setting = 'kubernetes.statefulSet';
  if (podOrdinal(raft.nodeID, statefulSet) === undefined) {
    const message = `has no pod ${raft.nodeID}; set raft.nodeID to the name of this pod, such as ${statefulSet}-0`;
    report(setting, message, 'raft.nodeID');
  } else if (
    [...cluster.peers, ...cluster.peerUrls, ...cluster.join].length === 0 &&
    cluster.discovery.dns === ''
  )
    report(
      setting,
      'requires the initial pods in cluster.peers; otherwise each pod would form its own cluster',
      'cluster.peers',
    );
}

function checkRecovery({ recovery, backups }: Config, report: Report): void {
  const { requestedAt, forceNewCluster, rejoin } = recovery;
  for (const [key, value] of Object.entries(recovery))
    if (requestedAt === '' && (typeof value === 'boolean' ? value : value.length > 0))
      report(`recovery.${key}`, 'requires recovery.requestedAt; set that to the current time');
  if (recovery.restoreAt !== '' && !restoresAutomatically(backups))
    report('recovery.restoreAt', 'requires backups.restore; set that to always', 'backups.restore');
  if (rejoin.includes(forceNewCluster))
    report(
      'recovery.rejoin',
      `includes ${forceNewCluster}, whose data the new cluster needs; list only the other nodes`,
    );
}

/** The indexes of the values that no earlier value equals. */
function firstIndexesOf(values: readonly string[]): ReadonlySet<number> {
  return new Set(new Map(values.map((value, index) => [value, index] as const).reverse()).values());
}

function checkClients({ auth }: Config, file: FileConfig, report: Report): void {
  const list = 'auth.clients';
  const firstIndexes = {
    name: firstIndexesOf(auth.clients.map(({ name }) => name)),
    sha256: firstIndexesOf(auth.clients.map(({ sha256 }) => sha256)),
  };
  (file.auth.clients ?? []).forEach(({ name, token, sha256 }, index) => {
    const client = `${list}[${index}]`;
    const isFirst = (key: 'name' | 'sha256'): boolean => firstIndexes[key].has(index);
    if ((token === undefined) === (sha256 === undefined))
      report(
        client,
        `${name} needs exactly one of token and sha256; set sha256 to the hash of its token`,
        list,
      );
    else if (!isFirst('name'))
      report(`${client}.name`, `${name} is listed twice; give each client a unique name`, list);
    else if (!isFirst('sha256'))
      report(client, `${name} has the same token as another client; give each client its own token`, list);
  });
  if (auth.clients.length > 0 && auth.peerSecret === '')
    report(
      'auth.peerSecret',
      'is required with auth.clients, because without it anyone who can reach rpcAddr can write; set the same secret on every node, generated with: openssl rand -hex 32',
      list,
    );
}

function checkTls({ tls, etcd, httpAddr, rpcAddr, raft }: Config, report: Report): void {
  if ((tls.certFile === '') !== (tls.keyFile === '')) {
    const [given, missing] = tls.certFile === '' ? ['keyFile', 'certFile'] : ['certFile', 'keyFile'];
    report(`tls.${given}`, `also requires tls.${missing}; set both or neither`, `tls.${missing}`);
  } else if (tls.certFile === '') {
    for (const key of ['caFile', 'clientCaFile'] as const)
      if (tls[key] !== '')
        report(`tls.${key}`, "also requires this node's tls.certFile and tls.keyFile", 'tls.certFile');
  }
  if (etcd.clientCertAuth && tls.clientCaFile === '')
    report(
      'etcd.clientCertAuth',
      'requires tls.clientCaFile, the CA that issues client certificates',
      'tls.clientCaFile',
    );
  if (tls.clientCaFile !== '' && (httpAddr === rpcAddr || httpAddr === raft.bindAddr))
    report(
      'tls.clientCaFile',
      'requires an httpAddr that only clients use, so that no client is mistaken for a node; use a separate port for httpAddr',
      'httpAddr',
    );
}

function checkEncryption({ storage }: Config, report: Report): void {
  const { keyFile, keyCommand } = storage.encryption;
  const settings = 'storage.encryption';
  if (keyFile !== '' && keyCommand !== '')
    report(
      `${settings}.keyCommand`,
      `can't be combined with ${settings}.keyFile; keep only one of them`,
      `${settings}.keyFile`,
    );
}

function checkBackups({ backups, raft }: Config, report: Report): void {
  const { to, s3 } = backups;
  if (restoresAutomatically(backups) && to === '')
    report('backups.restore', 'requires backups.to, which points to the archive to restore', 'backups.to');
  if ((s3.accessKeyId === '') !== (s3.secretAccessKey === '')) {
    const [given, missing] =
      s3.accessKeyId === '' ? ['secretAccessKey', 'accessKeyId'] : ['accessKeyId', 'secretAccessKey'];
    const other = `backups.s3.${missing}`;
    report(`backups.s3.${given}`, `also requires ${other}; set both or neither`, other);
  }
  const key = 'backups.s3.accessKeyId';
  if (s3.sessionToken !== '' && s3.accessKeyId === '')
    report('backups.s3.sessionToken', `also requires ${key}; set the key that it belongs to`, key);
  if (s3.credentialChain && s3.accessKeyId !== '')
    report('backups.s3.credentialChain', `can't be combined with ${key}; keep only one of them`, key);
  if (to === '' || to.startsWith('s3://')) return;
  if (`${path.resolve(to)}${path.sep}`.startsWith(`${path.resolve(raft.dataDir)}${path.sep}`))
    report(
      'backups.to',
      'is inside raft.dataDir and would be lost with it; use a different directory',
      'raft.dataDir',
    );
}

const KINDS = ['raft', 'rpc', 'http'] as const;

function checkPeers({ cluster: { peers } }: Config, list: PeersKey, report: Report): void {
  const owners = new Map<string, string>();
  const firstIndexes = firstIndexesOf(peers.map(({ id }) => id));
  peers.forEach((peer, index) => {
    if (!firstIndexes.has(index)) {
      const message = `${peer.id} is listed twice; give each node a unique id`;
      report(`${list}[${index}].id`, message, list);
      return;
    }
    // One address may be used for several ports: it is reported once.
    for (const address of new Set(KINDS.map((kind) => peer[kind]))) {
      const owner = owners.get(address) ?? peer.id;
      owners.set(address, owner);
      if (owner === peer.id) continue;
      const kind = KINDS.find((one) => peer[one] === address) ?? 'raft';
      const key = list === 'nodes' ? { raft: 'rpcAddr', rpc: 'rpcAddr', http: 'httpAddr' }[kind] : kind;
      const message = `${address} is already used by ${owner}; give ${peer.id} its own address`;
      report(`${list}[${index}].${key}`, message, list);
    }
  });
}

/** Whether two addresses can't both be listened on, since one covers the other. */
function overlap(one: string, other: string): boolean {
  const [a, b] = [parseAddress(one), parseAddress(other)];
  const isCovered = a.host === b.host || isWildcardHost(a.host) || isWildcardHost(b.host);
  return a.port !== 0 && a.port === b.port && isCovered;
}

/** @param list the key of the peers in the file; undefined if they come from elsewhere */
function checkAddressConflicts(
  config: Config,
  file: FileConfig,
  list: PeersKey | undefined,
  report: Report,
): void {
  const { cluster, raft, etcd } = config;
  const own = cluster.peers.find(({ id }) => id === raft.nodeID);
  const addresses = [
    ['rpcAddr', config.rpcAddr, 'advertisedRpcAddr', file.advertisedRpcAddr, own?.rpc],
    ['httpAddr', config.httpAddr, 'advertisedHttpAddr', file.advertisedHttpAddr, own?.http],
    ['raft.bindAddr', raft.bindAddr, 'raft.advertisedAddr', file.raft.advertisedAddr, own?.raft],
  ] as const;
  for (const [key, address, advertisedKey, advertised, entry] of addresses) {
    if (advertised === undefined) continue;
    if (list !== undefined && entry !== undefined && entry !== advertised) {
      const message = `${advertised} does not match this node's entry in ${list}, which is ${entry}; remove this key, or make them the same`;
      report(advertisedKey, message, list, 'raft.nodeID');
    } else if (parseAddress(advertised).port === 0 && parseAddress(address).port !== 0) {
      const message = `${advertised} has port 0, which can't be connected to; use the port that is forwarded to ${key}`;
      report(advertisedKey, message, key);
    }
  }
  addresses.forEach(([key, address], index) => {
    const earlier = addresses
      .slice(0, index)
      .find(([, other]) => other !== address && overlap(other, address));
    if (earlier === undefined) return;
    const message = `${address} uses the same port as ${earlier[0]}, ${earlier[1]}; make the two addresses identical to share the port, or use a different port`;
    report(key, message, earlier[0]);
  });
  // The etcd API uses HTTP/2, and can't share its port.
  const shared = addresses.find(([, address]) => etcd.addr !== '' && overlap(address, etcd.addr));
  if (shared === undefined) return;
  const message = `${etcd.addr} uses the same port as ${shared[0]}, ${shared[1]}; use a separate port for the etcd API`;
  report('etcd.addr', message, shared[0]);
}

/**
 * The shortest election timeout spans two heartbeats, so that a lost or late one does not cause an
 * election (§5.6).
 */
const HEARTBEATS_PER_TIMEOUT_MIN = 2;

function checkTiming({ raft }: Config, file: FileConfig, report: Report): void {
  const [min, max] = raft.electionTimeoutMs;
  const election = 'raft.electionTimeout';
  if (min > max)
    report(
      election,
      `the minimum, ${formatDurationMs(min)}, is greater than the maximum, ${formatDurationMs(max)}; swap or correct them`,
    );
  const shortest = Math.min(min, max);
  if (raft.heartbeatIntervalMs * HEARTBEATS_PER_TIMEOUT_MIN <= shortest) return;
  const heartbeat = formatDurationMs(raft.heartbeatIntervalMs);
  const most = formatDurationMs(Math.floor(shortest / HEARTBEATS_PER_TIMEOUT_MIN));
  const least = formatDurationMs(raft.heartbeatIntervalMs * HEARTBEATS_PER_TIMEOUT_MIN);
  report(
    file.raft.heartbeatInterval === undefined ? election : 'raft.heartbeatInterval',
    `the heartbeat interval, ${heartbeat}, is more than half the minimum election timeout, ` +
      `${formatDurationMs(shortest)}; set heartbeatInterval to ${most} or less, or electionTimeout ` +
      `to ${least} or more`,
    election,
    'raft.heartbeatInterval',
  );
}
