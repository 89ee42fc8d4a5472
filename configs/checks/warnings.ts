/** Settings that are valid, but probably not what was meant. */

import { isIP } from 'node:net';
import { formatDurationMs, readDurationMs } from '../../api/units.js';
import { isWildcardHost, parseAddress } from '../address.js';
import { DEFAULTS, type Config } from '../config.js';
import type { FileConfig } from '../schema.js';
import { describeLiteralPath } from './paths.js';

/** Longer than any network needs: probably a wrong unit. */
const ELECTION_WARNING_MS = 30_000;

/** One line each, which starts with the setting or the variable. */
export function findWarnings(config: Config): string[] {
  const { raft, backups } = config;
  const warnings = {
    'raft.electionTimeout': checkElectionTimeout(config),
    'raft.dataDir': describeLiteralPath(raft.dataDir),
    'backups.to': backups.to.startsWith('s3://') ? undefined : describeLiteralPath(backups.to),
    'backups.keep': checkKeep(config),
  };
  const lines = Object.entries(warnings).flatMap(([setting, text]) =>
    text === undefined ? [] : `${setting}: ${text}`,
  );
  return [...config.warnings, ...lines];
}

function checkElectionTimeout({ raft }: Config): string | undefined {
  const [, longest] = raft.electionTimeoutMs;
  if (longest <= ELECTION_WARNING_MS) return undefined;
  return `after losing its leader, the cluster will be unavailable for up to ${formatDurationMs(longest)}; is the unit right? The default is ["150ms", "300ms"]`;
}

function checkKeep({ backups: { to, keep, everyMs } }: Config): string | undefined {
  if (to === '' || typeof keep === 'number' || keep === DEFAULTS.backups.keep) return undefined;
  if (!readDurationMs(keep, 'ms', { min: 0, max: everyMs - 1 }).ok) return undefined;
  return `${keep} is less than backups.every, which is ${formatDurationMs(everyMs)}, so only the two newest full backups are kept; is the unit right?`;
}

/**
 * The addresses on which the node listens, although its entry among the peers leads elsewhere.
 * Behind NAT that is right, which the file confirms by naming the advertised address as well.
 */
export function findAddressWarnings(config: Config, file: FileConfig): string[] {
  const { cluster, raft } = config;
  const own = cluster.peers.find(({ id }) => id === raft.nodeID);
  if (own === undefined) return [];
  const addresses = [
    ['rpcAddr', config.rpcAddr, own.rpc, 'advertisedRpcAddr', file.advertisedRpcAddr],
    ['httpAddr', config.httpAddr, own.http, 'advertisedHttpAddr', file.advertisedHttpAddr],
    ['raft.bindAddr', raft.bindAddr, own.raft, 'raft.advertisedAddr', file.raft.advertisedAddr],
  ] as const;
  return addresses.flatMap(([key, bound, entry, advertisedKey, advertised]) =>
    advertised === entry || mayLeadTo(entry, bound)
      ? []
      : `${key}: ${own.id} listens on ${bound}, but its entry in cluster.peers points other nodes to ${entry}; make them the same. If that address is forwarded to this one, set ${advertisedKey} to it`,
  );
}

/** A name may resolve to any address, and a cloud maps public addresses to private ones. */
function mayLeadTo(entry: string, bound: string): boolean {
  if (entry === '' || bound === '') return true;
  const [from, to] = [parseAddress(entry), parseAddress(bound)];
  if (from.port !== to.port) return false;
  const hosts = [from.host ?? '', to.host ?? ''];
  if (from.host === to.host || isWildcardHost(to.host) || hosts.some((host) => isIP(host) === 0)) return true;
  return !hosts.some((host) => host.startsWith('127.') || host === '::1');
}
