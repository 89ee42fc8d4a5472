/** Settings from environment variables, `KV_*` and older names. They override or replace a file. */

import { formatAddress, readAddress } from '../address.js';
import { DEFAULTS } from '../config.js';
import { readPeers, type PeerList } from './peers.js';
import { bad, good, pathOf, show, type ParseResult, type Path, type Problem } from '../problem.js';
import { getAt } from '../tree.js';

export interface Override {
  readonly path: Path;
  readonly value: unknown;
  /** For messages: `environment KV_HTTP_ADDR`, `command line --listen`. */
  readonly from: string;
}

/** The settings of the environment, or of the command line. */
export interface Overrides {
  readonly overrides: readonly Override[];
  readonly problems: readonly Problem[];
  readonly peers: PeerList | undefined;
}

/** Variables that describe one node, each with its older names: the first that is set counts. */
const OLDER_NAMES: ReadonlyMap<string, readonly string[]> = new Map([
  ['KV_NODE_ID', ['NODE_ID']],
  ['KV_HTTP_ADDR', ['HTTP_PORT', 'NODE_ADDR']],
  ['KV_RPC_ADDR', ['NODE_ADDR']],
  ['KV_RAFT_ADDR', ['NODE_ADDR']],
  ['KV_DATA_DIR', ['WAL_DIR']],
  ['KV_PEERS', ['CLUSTER_NODES', 'PEER_URLS']],
  ['CLUSTER_NODES', ['PEER_URLS']],
]);

export const PER_NODE_VARIABLES: readonly string[] = [...OLDER_NAMES].flat(2);

export const VARIABLES: ReadonlySet<string> = new Set([
  ...PER_NODE_VARIABLES,
  ...['ELECTION_TIMEOUT_MIN', 'ELECTION_TIMEOUT_MAX', 'HEARTBEAT_INTERVAL', 'GATEWAY_ADDR'],
  ...['KV_ENDPOINTS', 'KV_TOKEN'],
]);

/** Variables whose value may contain any character. */
const PATH_VARIABLES: ReadonlySet<string> = new Set(['KV_DATA_DIR', 'WAL_DIR']);

/**
 * The value of a variable; undefined if it is unset or empty, since containers often pass on empty
 * ones. Removes comments, which `docker --env-file` and systemd leave in the value.
 */
function textOf(env: NodeJS.ProcessEnv, name: string): string | undefined {
  // A file may name a variable `constructor`, which every object inherits.
  const whole = (Object.hasOwn(env, name) ? env[name]?.trim() : undefined) ?? '';
  const text = PATH_VARIABLES.has(name) ? whole : (whole.split(/(?:^|\s)#/, 1)[0] ?? '').trimEnd();
  // Kubernetes sets HTTP_PORT=tcp://10.0.0.1:80 if there is a service with the name `http`.
  if (name === 'HTTP_PORT' && text.startsWith('tcp://')) return undefined;
  return text === '' ? undefined : text;
}

/** Finds a variable under its current name, or an older one. */
export function findVariable(
  env: NodeJS.ProcessEnv,
  variable: string,
): { readonly name: string; readonly text: string } | undefined {
  for (const name of [variable, ...(OLDER_NAMES.get(variable) ?? [])]) {
    const text = textOf(env, name);
    if (text !== undefined) return { name, text };
  }
  return undefined;
}

/** Variables whose value is used as it is. */
const STRING_SETTINGS = {
  KV_NODE_ID: 'raft.nodeID',
  KV_RPC_ADDR: 'rpcAddr',
  KV_RAFT_ADDR: 'raft.bindAddr',
  KV_DATA_DIR: 'raft.dataDir',
};
/** In milliseconds, unless there is a unit. */
const DURATION_SETTINGS = {
  ELECTION_TIMEOUT_MIN: 'raft.electionTimeout[0]',
  ELECTION_TIMEOUT_MAX: 'raft.electionTimeout[1]',
  HEARTBEAT_INTERVAL: 'raft.heartbeatInterval',
};

/** `HTTP_PORT` keeps the host of the address that it replaces, or listens on all interfaces. */
function withPort(port: string, env: NodeJS.ProcessEnv, tree: unknown): ParseResult<string> {
  if (!/^\d{1,5}$/.test(port)) return bad(`${show(port)} is not a port number; give one from 0 to 65535`);
  const id = findVariable(env, 'KV_NODE_ID')?.text ?? getAt(tree, pathOf('raft.nodeID'));
  const peers = readPeers(findVariable(env, 'KV_PEERS')?.text ?? '');
  const own = peers.ok ? peers.value.find((peer) => peer.id === id)?.http : undefined;
  const replaced = readAddress(textOf(env, 'NODE_ADDR') ?? getAt(tree, ['httpAddr']) ?? own);
  return good(formatAddress({ host: replaced.ok ? replaced.value.host : undefined, port: Number(port) }));
}

/**
 * The settings in the environment.
 *
 * @param tree - the settings of the file: `HTTP_PORT` keeps their host, and setting one election
 * timeout keeps the other
 * @param origins - positions of variables that come from a file
 */
export function environmentOverrides(
  env: NodeJS.ProcessEnv,
  tree: unknown,
  origins: ReadonlyMap<string, string> = new Map(),
): Overrides {
  const overrides: Override[] = [];
  const problems: Problem[] = [];
  const originOf = (name: string): string => origins.get(name) ?? `environment ${name}`;
  const put = (setting: string, value: unknown, name: string): void =>
    void overrides.push({ path: pathOf(setting), value, from: originOf(name) });
  for (const [variable, setting] of Object.entries(STRING_SETTINGS)) {
    const found = findVariable(env, variable);
    if (found !== undefined) put(setting, found.text, found.name);
  }
  const http = findVariable(env, 'KV_HTTP_ADDR');
  if (http !== undefined) {
    const address = http.name === 'HTTP_PORT' ? withPort(http.text, env, tree) : good(http.text);
    if (address.ok) put('httpAddr', address.value, http.name);
    else problems.push({ path: ['httpAddr'], message: address.problem, from: originOf(http.name) });
  }
  const election = findVariable(env, 'ELECTION_TIMEOUT_MIN') ?? findVariable(env, 'ELECTION_TIMEOUT_MAX');
  if (election !== undefined && (getAt(tree, pathOf('raft.electionTimeout')) ?? undefined) === undefined)
    put('raft.electionTimeout', [...DEFAULTS.raft.electionTimeoutMs], election.name);
  for (const [variable, setting] of Object.entries(DURATION_SETTINGS)) {
    const text = textOf(env, variable);
    if (text !== undefined) put(setting, /^\d+$/.test(text) ? Number(text) : text, variable);
  }
  const found = findVariable(env, 'KV_PEERS');
  const peers = found && {
    path: pathOf('cluster.peers'),
    value: found.text,
    from: originOf(found.name),
    areUrls: found.name === 'PEER_URLS',
  };
  return { overrides, problems, peers };
}
