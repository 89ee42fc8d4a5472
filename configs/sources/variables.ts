/** The names of the environment variables. That of a setting follows from the setting's name. */

import { distance } from 'fastest-levenshtein';
import { isNear } from '../is-near.js';
import { KNOWN_KEYS } from '../schema.js';

/** `backups.s3.accessKeyId` has the variable `KV_BACKUPS_S3_ACCESS_KEY_ID`. */
export function variableOf(setting: string): string {
  return `KV_${setting.replace(/\.|(?<=[a-z])(?=[A-Z])/g, '_').toUpperCase()}`;
}

/** Every key that is not a section. A list is one setting. */
export const SETTINGS: readonly string[] = [...KNOWN_KEYS]
  .filter(([section]) => !section.endsWith('[]'))
  .flatMap(([section, keys]) => keys.map((key) => (section === '' ? key : `${section}.${key}`)))
  .filter((setting) => !KNOWN_KEYS.has(setting));

/** Variables with their aliases: the first that is set counts. */
const ALIASES: ReadonlyMap<string, readonly string[]> = new Map([
  ['KV_RAFT_NODE_ID', ['KV_NODE_ID']],
  ['KV_NODE_ID', ['NODE_ID']],
  ['KV_HTTP_ADDR', ['HTTP_PORT', 'NODE_ADDR']],
  ['KV_RPC_ADDR', ['NODE_ADDR']],
  ['KV_RAFT_BIND_ADDR', ['KV_RAFT_ADDR']],
  ['KV_RAFT_ADDR', ['NODE_ADDR']],
  ['KV_RAFT_DATA_DIR', ['KV_DATA_DIR']],
  ['KV_DATA_DIR', ['WAL_DIR']],
  ['KV_CLUSTER_PEERS', ['KV_PEERS']],
  ['KV_PEERS', ['CLUSTER_NODES']],
  ['CLUSTER_NODES', ['PEER_URLS']],
  ['KV_RAFT_LOG_LEVEL', ['KV_LOG_LEVEL']],
  ['KV_RAFT_HEARTBEAT_INTERVAL', ['HEARTBEAT_INTERVAL']],
  ['KV_AUTH_PEER_SECRET', ['KV_PEER_SECRET']],
]);

/** A variable and its aliases, by precedence. */
export function namesOf(variable: string): readonly string[] {
  return [variable, ...(ALIASES.get(variable) ?? []).flatMap(namesOf)];
}

/** Variables whose value no two nodes can share. */
export const PER_NODE_VARIABLES: readonly string[] = SETTINGS.filter((setting) =>
  /^(?!manager\.).*(addr|nodeID|dataDir|peers)$/i.test(setting),
).flatMap((setting) => namesOf(variableOf(setting)));

/** Those that a node, the gateway or the manager reads. */
export const VARIABLES: ReadonlySet<string> = new Set([
  ...SETTINGS.flatMap((setting) => namesOf(variableOf(setting))),
  ...['ELECTION_TIMEOUT_MIN', 'ELECTION_TIMEOUT_MAX', 'GATEWAY_ADDR', 'KV_ENDPOINTS', 'KV_TOKEN'],
]);

/** With those that only `kv` reads, which a shell or a container may have for it. */
const KNOWN = [
  ...VARIABLES,
  'KV_CA',
  'KV_CERT',
  'KV_KEY',
  'KV_HISTORY',
  'KV_LOCK_KEY',
  'KV_LOCK_TOKEN',
].filter((name) => name.startsWith('KV_'));

/** Whether Kubernetes has set it, as it does in every pod for a Service named `kv` or `kv-…`. */
function isServiceLink(name: string, value: string): boolean {
  if (name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(value)) return true;
  return /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_|$)/.test(name);
}

/** A name that only lacks its section, as `KV_VALUE_BYTES` does, is as near as one with a typo. */
function nearestVariable(unknown: string): string | undefined {
  const ending = unknown.slice('KV'.length);
  const costOf = (name: string): number => (name.endsWith(ending) ? 1 : distance(unknown, name));
  const near = KNOWN.filter((name) => name.endsWith(ending) || isNear(ending, name.slice('KV'.length)));
  return near.sort((one, other) => costOf(one) - costOf(other))[0];
}

const SETTING_VARIABLES = SETTINGS.flatMap((setting) => namesOf(variableOf(setting))).filter((name) =>
  name.startsWith('KV_'),
);

/** Up to this length, two edits give another word, as from `KV_NODES` to `KV_MODE`. */
const SHORT_NAME_LENGTH = 8;

/** The variable of a setting that is within two edits. */
function findMisspeltSetting(unknown: string): string | undefined {
  return SETTING_VARIABLES.filter(
    (name) => distance(unknown, name) <= (name.length > SHORT_NAME_LENGTH ? 2 : 1),
  ).sort((one, other) => distance(unknown, one) - distance(unknown, other))[0];
}

interface UnknownVariable {
  readonly name: string;
  /** A similar known variable, if any. */
  readonly nearest: string | undefined;
  /** Whether it has a value that was almost certainly meant for `nearest`. */
  readonly isMisspelt: boolean;
}

/** The variables that look like ours but are not. */
export function findUnknownVariables(env: NodeJS.ProcessEnv): UnknownVariable[] {
  return Object.entries(env)
    .filter(([name, value = '']) => /^KV_/.test(name) && !KNOWN.includes(name) && !isServiceLink(name, value))
    .map(([name, value = '']) => {
      const meant = findMisspeltSetting(name.toUpperCase());
      const isMisspelt = meant !== undefined && value.trim() !== '';
      return { name, nearest: meant ?? nearestVariable(name.toUpperCase()), isMisspelt };
    });
}
