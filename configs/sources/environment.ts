/** Settings from environment variables, `KV_*` and their aliases. They override a file. */

import { formatAddress, readAddress } from '../address.js';
import { DEFAULTS } from '../config.js';
import { readDocument } from './document.js';
import { readPeers, splitList, type PeerList } from './peers.js';
import { namesOf, SETTINGS, variableOf } from './variables.js';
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

/**
 * The variables of `.env.example` and their like, whose lines may end with a comment. They override
 * a file even if it refers to them.
 */
const BASIC_VARIABLES: ReadonlySet<string> = new Set([
  ...['KV_NODE_ID', 'KV_HTTP_ADDR', 'KV_RPC_ADDR', 'KV_RAFT_ADDR', 'KV_DATA_DIR', 'KV_PEERS'].flatMap(
    namesOf,
  ),
  ...['ELECTION_TIMEOUT_MIN', 'ELECTION_TIMEOUT_MAX', 'HEARTBEAT_INTERVAL', 'GATEWAY_ADDR'],
  ...['KV_ENDPOINTS', 'KV_TOKEN'],
]);

/** Whether the value may contain any character, as a path or a command does. */
const isLiteral = (name: string): boolean => !BASIC_VARIABLES.has(name) || name.endsWith('_DIR');

/** Without the variables that the file uses in its own way, as in `${KV_BACKUPS_TO}/test`. */
export function withoutReferenced(
  env: NodeJS.ProcessEnv,
  references: ReadonlySet<string>,
): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(env).filter(([name]) => BASIC_VARIABLES.has(name) || !references.has(name)),
  );
}

/**
 * The value of a variable; undefined if it is unset or empty, since containers often pass on empty
 * ones. Removes comments, which `docker --env-file` and systemd leave in the value.
 */
function textOf(env: NodeJS.ProcessEnv, name: string): string | undefined {
  // A file may name a variable `constructor`, which every object inherits.
  const whole = (Object.hasOwn(env, name) ? env[name]?.trim() : undefined) ?? '';
  const text = isLiteral(name) ? whole : (whole.split(/(?:^|\s)#/, 1)[0] ?? '').trimEnd();
  // Kubernetes sets HTTP_PORT=tcp://10.0.0.1:80 if there is a service with the name `http`.
  if (name === 'HTTP_PORT' && text.startsWith('tcp://')) return undefined;
  return text === '' ? undefined : text;
}

/** Finds a variable under its own name, or an alias. */
export function findVariable(
  env: NodeJS.ProcessEnv,
  variable: string,
): { readonly name: string; readonly text: string } | undefined {
  for (const name of namesOf(variable)) {
    const text = textOf(env, name);
    if (text !== undefined) return { name, text };
  }
  return undefined;
}

const LISTS: ReadonlySet<string> = new Set([
  ...['raft.electionTimeout', 'cluster.peers', 'cluster.join', 'recovery.rejoin'],
  ...['nodes', 'http.cors', 'auth.clients'],
]);

/** The two halves of `raft.electionTimeout`. */
const ELECTION_VARIABLES = ['ELECTION_TIMEOUT_MIN', 'ELECTION_TIMEOUT_MAX'];

/** Not `[::1]:8081`, which is an item. */
const isInBrackets = (text: string): boolean => text.startsWith('[') && text.endsWith(']');

/** A list as in a file, or items with commas between them. */
function readList(text: string, env: NodeJS.ProcessEnv): ParseResult<unknown> {
  if (!isInBrackets(text)) return good(splitList(text));
  const { tree, problems } = readDocument(text, env);
  // The parser's message may quote a token.
  if (tree === undefined) return bad('is not a valid YAML or JSON list; check its brackets and quotes');
  return problems[0] === undefined ? good(tree) : bad(problems[0].message);
}

/** `HTTP_PORT` keeps the host of the address that it replaces, or listens on all interfaces. */
function withPort(port: string, env: NodeJS.ProcessEnv, tree: unknown): ParseResult<string> {
  if (!/^\d{1,5}$/.test(port)) return bad(`${show(port)} is not a port number; use a number from 0 to 65535`);
  const id = findVariable(env, 'KV_RAFT_NODE_ID')?.text ?? getAt(tree, pathOf('raft.nodeID'));
  const peers = readPeers(findVariable(env, 'KV_CLUSTER_PEERS')?.text ?? '');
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
  let peers: PeerList | undefined;
  const originOf = (name: string): string => origins.get(name) ?? `environment ${name}`;
  const put = (setting: string, result: ParseResult<unknown>, name: string): void => {
    const [path, from] = [pathOf(setting), originOf(name)];
    if (result.ok) overrides.push({ path, value: result.value, from });
    else problems.push({ path, message: result.problem, from });
  };
  const hasElection = (getAt(tree, pathOf('raft.electionTimeout')) ?? undefined) !== undefined;
  const half = ELECTION_VARIABLES.find((name) => textOf(env, name) !== undefined);
  if (half !== undefined && !hasElection)
    put('raft.electionTimeout', good([...DEFAULTS.raft.electionTimeoutMs]), half);
  ELECTION_VARIABLES.forEach((name, index) => {
    const text = textOf(env, name);
    if (text !== undefined) put(`raft.electionTimeout[${index}]`, good(text), name);
  });
  for (const setting of SETTINGS) {
    const found = findVariable(env, variableOf(setting));
    if (found === undefined) continue;
    const { name, text } = found;
    if (setting === 'cluster.peers' && !isInBrackets(text))
      peers = { path: pathOf(setting), value: text, from: originOf(name), areUrls: name === 'PEER_URLS' };
    else if (name === 'HTTP_PORT') put(setting, withPort(text, env, tree), name);
    else put(setting, LISTS.has(setting) ? readList(text, env) : good(text), name);
  }
  return { overrides, problems, peers };
}
