/** An address in front of a node, like a tunnel or a reverse proxy. Its target may change. */

import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ExecutionContext } from 'ava';
import { MIB, type Node, type NodeOptions, startNode } from '../../server/http/harness.js';

export interface Proxy {
  readonly url: string;
  readonly host: string;
  /** The path of every request so far. */
  readonly paths: string[];
  /** Breaks pending requests. Without a target, it answers 404, as while it has no routes. */
  pointTo(target: string | undefined): void;
  /** Passes an answer on. */
  relay: (answer: IncomingMessage, response: ServerResponse, path: string) => void;
}

interface ProxyOptions {
  /** The path below which it serves the node. */
  readonly prefix?: string;
  /** It drops `KV-Cluster` and `KV-Format` both ways, so its node can't refuse a request. */
  readonly dropsHeaders?: boolean;
}

export async function startProxy(
  t: ExecutionContext,
  first: string,
  options: ProxyOptions = {},
): Promise<Proxy> {
  const { prefix = '', dropsHeaders = false } = options;
  let target: string | undefined = first;
  const filter = ({ headers }: IncomingMessage) =>
    Object.fromEntries(
      Object.entries(headers).filter(([name]) => !dropsHeaders || !/^kv-(cluster|format)$/.test(name)),
    );
  const server = createServer((incoming, response) => {
    const { method, url = '' } = incoming;
    const path = url.slice(prefix.length);
    proxy.paths.push(path);
    if (target === undefined || !url.startsWith(`${prefix}/`)) {
      response.writeHead(404).end('404 page not found');
      return;
    }
    const outgoing = request(target + path, { method, headers: filter(incoming), agent: false }, (answer) => {
      answer.on('error', () => response.destroy());
      proxy.relay(answer, response.writeHead(answer.statusCode!, filter(answer)), path);
    });
    incoming.pipe(outgoing).on('error', () => response.destroy());
    response.on('close', () => outgoing.destroy());
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const proxy: Proxy = {
    url: `http://${host}${prefix}`,
    host,
    paths: [],
    pointTo(next) {
      target = next;
      for (const response of open) response.destroy();
    },
    relay: (answer, response) => void answer.pipe(response),
  };
  const open = new Set<ServerResponse>();
  server.on('request', (_, response) => open.add(response.on('close', () => open.delete(response))));
  return proxy;
}

/** A cluster of one node in memory. Without `advertised`, it names no address. */
export async function startNamed(
  t: ExecutionContext,
  id: string,
  advertised?: string,
  options?: NodeOptions,
): Promise<Node> {
  const node = await startNode(t, { valueBytes: MIB, ...options });
  describeAs(node.service, id, advertised);
  return node;
}

export function describeAs(service: Node['service'], clusterId: string, http: string | undefined): void {
  const [status, cluster] = [service.status(), service.clusterStatus()];
  const members = http === undefined ? [] : cluster.members.map((member) => ({ ...member, http }));
  service.clusterId = () => clusterId;
  service.status = () => ({ ...status, clusterId });
  service.clusterStatus = () => ({ ...cluster, clusterId, members });
  service.leaderMembers = () => Promise.resolve({ members, waitingFor: null });
  service.leaderHint = http === undefined ? undefined : { id: status.id, http };
}

export async function readValues({ service }: Pick<Node, 'service'>): Promise<Record<string, string>> {
  return Object.fromEntries([...(await service.entries())].map(([key, { value }]) => [key, String(value)]));
}
