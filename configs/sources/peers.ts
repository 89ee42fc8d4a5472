/**
 * Lists of peers in one line, for `--peers`, `KV_PEERS`, `CLUSTER_NODES` and `PEER_URLS`:
 *
 * - `n1=127.0.0.1:9101,n2=host:9102`, or `id=raft|rpc|http` for separate addresses;
 * - `host1:50051,host2:50051,host3:50051`: each node has one port, and the ids are derived; a
 *   further pod of a StatefulSet joins these nodes;
 * - `http://host:8080,http://host:8090`, only in `PEER_URLS`: the nodes are asked for the rest.
 */

import { hostname } from 'node:os';
import { hasCommaInCredentials } from '../../api/secrets.js';
import {
  formatAddress,
  isWildcardHost,
  parseAddress,
  reachableAddress,
  readAddress,
  readReachableAddress,
  type Address,
} from '../address.js';
import type { Config, Peer } from '../config.js';
import { bad, good, pathOf, show, type ParseResult, type Path, type Problem } from '../problem.js';
import { getAt, withValueAt } from '../tree.js';

/** An override of `cluster.peers` whose value is still text. */
export interface PeerList {
  readonly path: Path;
  readonly value: string;
  readonly from: string;
  /** The list has HTTP addresses of peers whose ids are unknown. */
  readonly areUrls: boolean;
}

/** Splits a comma-separated list, without blank items. */
export function splitList(text: string): string[] {
  // An address with credentials is refused later. Unsplit, the error can hide all of them.
  if (hasCommaInCredentials(text)) return [text.trim()];
  return text
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}

/** The distinct items, or the problem of the first invalid one. */
function readItems<T>(text: string, read: (item: string) => ParseResult<T>): ParseResult<readonly T[]> {
  const values = new Set<T>();
  for (const item of splitList(text)) {
    const result = read(item);
    if (!result.ok) return result;
    values.add(result.value);
  }
  return good([...values]);
}

function singlePortPeer(id: string, address: string): Peer {
  return { id, raft: address, rpc: address, http: address };
}

function readPeer(item: string): ParseResult<Peer> {
  const usage = 'use id=host:port, or id=raft|rpc|http with three addresses';
  const [, id = '', addresses] = /^([^=?]+)=(.*)$/s.exec(item) ?? [];
  if (addresses === undefined) return bad(`${show(item)} is not a peer; ${usage}`);
  const [raft = '', rpc, http, ...rest] = addresses.split('|').map((address) => address.trim());
  if (rpc === undefined) return good(singlePortPeer(id.trim(), raft));
  if (http === undefined || rest.length > 0)
    return bad(`${show(item)} must have either one address or three; ${usage}`);
  return good({ id: id.trim(), raft, rpc, http });
}

/** The schema checks ids and addresses. */
export function readPeers(text: string): ParseResult<readonly Peer[]> {
  return readItems(text, readPeer);
}

/** The scheme is optional. */
function readPeerUrl(item: string): ParseResult<string> {
  const refusal = bad(`${show(item)} is not a peer's HTTP address; use http://host:port`);
  const withScheme = /^[a-z]+:\/\//i.test(item) ? item : `http://${item}`;
  if (!URL.canParse(withScheme)) return refusal;
  const url = new URL(withScheme);
  // Port 80, which a URL may omit, is added for messages.
  const address = readReachableAddress(`${url.hostname}:${url.port || 80}`, false);
  return address.ok && url.href === `http://${url.host}/` ? good(`http://${address.value}`) : refusal;
}

/**
 * Parses `1`, `node2` or `kv-0`; not `node02`, since the ids of the other nodes would be ambiguous.
 */
function splitNumber(id: string): { readonly prefix: string; readonly number: number } | undefined {
  const [, prefix = '', digits = ''] = /^(.*?)(0|[1-9]\d{0,3})$/.exec(id) ?? [];
  return digits === '' || prefix.endsWith('0') ? undefined : { prefix, number: Number(digits) };
}

const LOOPBACK: ReadonlySet<string | undefined> = new Set(['localhost', '127.0.0.1', '::1']);
/** `kv-0` for `kv-0.kv.internal`. */
const labelOf = (host: string | undefined): string | undefined => host?.split('.')[0];
const isThisMachine = (host: string | undefined): boolean => labelOf(host) === labelOf(hostname());

function isSameHost(a: string | undefined, b: string | undefined): boolean {
  return a === b || (LOOPBACK.has(a) && LOOPBACK.has(b));
}

/** The position of this node's address; -1 if it is unclear. */
function positionOf(list: readonly string[], listen: Address | undefined, id: string): number {
  const possible = list
    .map((text, index) => ({ ...parseAddress(text), index }))
    .filter(({ host, port }) => {
      if (listen === undefined) return true;
      return port === listen.port && (isWildcardHost(listen.host) || isSameHost(host, listen.host));
    });
  const choices = [
    possible,
    possible.filter(({ host }) => labelOf(host) === id),
    possible.filter(({ host }) => isThisMachine(host)),
    possible.filter(({ index }) => index + 1 === splitNumber(id)?.number),
  ];
  return choices.find(({ length }) => length === 1)?.[0]?.index ?? -1;
}

/**
 * The ids of all nodes, if they are either host names, or numbered along the list, from 0 or 1,
 * like that of this node.
 */
function idsOf(list: readonly string[], position: number, id: string): readonly string[] | undefined {
  const labels = list.map((address) => labelOf(parseAddress(address).host) ?? '');
  if (labels[position] === id && new Set(labels).size === labels.length) return labels;
  const { prefix, number } = splitNumber(id) ?? { prefix: '', number: NaN };
  const first = number - position;
  return first === 0 || first === 1 ? list.map((_, index) => `${prefix}${first + index}`) : undefined;
}

/**
 * The address of a pod whose StatefulSet has grown beyond the list: `kv-3.kv:5` for the id `kv-3`
 * and the list `kv-0.kv:5,kv-1.kv:5,kv-2.kv:5`. Undefined for any other node.
 */
function furtherPodAddress(
  list: readonly string[],
  listen: Address | undefined,
  id: string,
): string | undefined {
  const { prefix, number } = splitNumber(id) ?? { prefix: '', number: 0 };
  const suffix = list[0]?.slice(`${prefix}0`.length) ?? '';
  const isSeries = /^[.:]/.test(suffix) && list.every((item, index) => item === `${prefix}${index}${suffix}`);
  if (prefix === '' || number < list.length || !isSeries) return undefined;
  const { host, port } = parseAddress(`${id}${suffix}`);
  const isOwn =
    listen === undefined || (listen.port === port && (isWildcardHost(listen.host) || listen.host === host));
  return isOwn ? `${id}${suffix}` : undefined;
}

/** The settings with the peers of a list. */
interface WithPeers {
  readonly tree: unknown;
  /** HTTP addresses of nodes that must be asked for their ids. */
  readonly peerUrls: readonly string[];
  /** The address for clients, if it is not in the list; it is announced once the node runs. */
  readonly announced?: Pick<Config, 'advertisedHttpAddr'>;
  /** For the log. */
  readonly notes: readonly string[];
}

const withValue = (tree: unknown, [setting, value]: readonly [string, unknown]): unknown =>
  withValueAt(tree, pathOf(setting), value);

/** Adds the peers of a list to settings that contain this node's id and addresses. */
function withAddresses(tree: unknown, list: readonly string[], from: string): ParseResult<WithPeers> {
  const urls = list.map((address) => `http://${address}`);
  const id = getAt(tree, pathOf('raft.nodeID'));
  // For programs that are not nodes, any address will do. A missing id is reported elsewhere.
  if (typeof id !== 'string')
    return good({ tree: withValue(tree, ['cluster.peers', []]), peerUrls: urls, notes: [] });
  const addressAt = (setting: string): string | undefined => {
    const result = readAddress(getAt(tree, pathOf(setting)));
    return result.ok ? formatAddress(result.value) : undefined;
  };
  const bindAddr = addressAt('raft.bindAddr');
  const bound = bindAddr === undefined ? undefined : parseAddress(bindAddr);
  const further = furtherPodAddress(list, bound, id);
  const position = positionOf(list, bound, id);
  const own = further ?? list[position];
  if (own === undefined)
    return bad(
      `the list does not say which entry is ${bindAddr ?? id}; set NODE_ADDR to one of its addresses, or use id=host:port`,
    );
  const ids = further === undefined ? idsOf(list, position, id) : [];
  const listen = bindAddr ?? own;
  const httpAddr = addressAt('httpAddr') ?? listen;
  if ((addressAt('rpcAddr') ?? listen) !== listen || (ids === undefined && httpAddr !== listen))
    return bad('the list has one address per node, but this node has several; use id=raft|rpc|http');
  const peers = (ids ?? []).map((name, index) => singlePortPeer(name, list[index] ?? ''));
  const peerUrls = ids === undefined ? urls.filter((_, index) => index !== position) : [];
  const advertised = { 'raft.advertisedAddr': own, advertisedRpcAddr: own, advertisedHttpAddr: own };
  const settings = {
    'cluster.peers': peers,
    'raft.bindAddr': listen,
    rpcAddr: listen,
    httpAddr,
    ...(peers.length === 0 && advertised),
    ...(further !== undefined && { 'cluster.join': list }),
  };
  const others =
    ids === undefined
      ? `asking the other nodes for their ids: ${peerUrls.join(', ')}`
      : `the nodes are ${peers.map((peer) => `${peer.id} at ${peer.raft}`).join(', ')}`;
  const isListed = httpAddr === listen;
  return good({
    tree: Object.entries(settings).reduce(withValue, tree),
    peerUrls,
    ...(!isListed && { announced: { advertisedHttpAddr: reachableAddress(httpAddr) } }),
    notes: [
      further === undefined
        ? `${from} contains no node ids: ${others}`
        : `${from} does not include ${id}, so this node is joining the listed nodes`,
      `clients reach this node at ${isListed ? own : reachableAddress(httpAddr)}`,
    ],
  });
}

function read(tree: unknown, { value: text, from, areUrls }: PeerList): ParseResult<WithPeers> {
  const replacePeers = (peers: readonly Peer[], peerUrls: readonly string[]): ParseResult<WithPeers> =>
    good({ tree: withValue(tree, ['cluster.peers', peers]), peerUrls, notes: [] });
  if (areUrls) {
    const urls = readItems(text, readPeerUrl);
    return urls.ok ? replacePeers([], urls.value) : urls;
  }
  const addresses = readItems(text, (item) => readReachableAddress(item, false));
  if (addresses.ok && addresses.value.length > 0) return withAddresses(tree, addresses.value, from);
  const peers = readPeers(text);
  return peers.ok ? replacePeers(peers.value, []) : peers;
}

/** Parses the list of peers, if there is one, and puts the result into the settings. */
export function withPeers(
  tree: unknown,
  given: PeerList | undefined,
): WithPeers & { readonly problems: readonly Problem[] } {
  const none = { peerUrls: [], notes: [], problems: [] };
  if (given === undefined) return { ...none, tree };
  const result = read(tree, given);
  if (result.ok) return { ...none, ...result.value };
  const { path, from } = given;
  const problems = [{ path, message: result.problem, from }];
  return { ...none, tree: withValueAt(tree, path, []), problems };
}
