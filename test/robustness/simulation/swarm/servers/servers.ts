/** Everything that clients can connect to: the ports of the nodes, the gateway, and a proxy. */

import { EventEmitter } from 'node:events';
import { createPlatform } from '../../../../../apps/testing/client.js';
import type { SimulatedCluster } from '../../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../../apps/testing/cluster/host.js';
import type { Server } from '../../../../../apps/testing/http/server.js';
import {
  type FindPeer,
  type Peer,
  SimulatedTransport,
  originOf,
} from '../../../../../apps/testing/http/transport.js';
import { onAbort } from '../../../../../client/transport/signals.js';
import type { Outages } from '../checks/outages.js';
import type { Plan } from '../plan.js';
import { createGateway } from './gateway.js';
import { ADMIN_TOKEN, type Limits, NO_LIMITS, type NodePorts, createPorts } from './node.js';
import { createProxy } from './proxy.js';

export const GATEWAY = 'http://gateway:8000';
export const PROXY = 'http://proxy:8000';

export function etcdOriginOf({ id }: Host): string {
  return `http://${id}:2379`;
}

/** As much of a socket as the servers use. */
class Socket extends EventEmitter {
  readonly remoteAddress: string;
  destroyed = false;

  constructor(remoteAddress: string) {
    super();
    this.remoteAddress = remoteAddress;
  }

  setTimeout(): this {
    return this;
  }

  destroy(): void {
    this.destroyed = true;
    this.emit('close');
  }
}

export class Servers {
  /** Of the first members. */
  readonly nodeOrigins: readonly string[];
  /** While it is set, the nodes refuse new connections, and break those that they have. */
  isRefusing = false;
  readonly #plan: Plan;
  readonly #cluster: SimulatedCluster;
  readonly #outages: Outages;
  /** By the service of each process. */
  readonly #ports = new WeakMap<object, NodePorts>();
  #limits = NO_LIMITS;
  #gateway: Server | undefined;
  #proxy: Server | undefined;

  constructor(plan: Plan, cluster: SimulatedCluster, outages: Outages) {
    this.#outages = outages;
    this.#plan = plan;
    this.#cluster = cluster;
    this.nodeOrigins = cluster.hostList.map(originOf);
  }

  /** Changes the limits in the configuration of every node. */
  reload(limits: Limits): void {
    this.#limits = limits;
  }

  /** The way of one process at this address. It keeps its connections for further requests. */
  from(address: string): FindPeer {
    const idle = new WeakMap<Server, Socket[]>();
    const connect =
      (server: Server): Server =>
      async (request, closed) => {
        const sockets = idle.get(server) ?? [];
        idle.set(server, sockets);
        const socket = sockets.pop() ?? new Socket(address);
        const keep = onAbort(closed, () => socket.destroy());
        const response = await server({ ...request, socket }, closed);
        if (response === undefined || response.events !== undefined || socket.destroyed) return response;
        keep();
        sockets.push(socket);
        return response;
      };
    return (origin) => {
      const peer = this.#find(origin);
      return peer && { ...peer, arrive: (task) => peer.arrive((server) => task(connect(server))) };
    };
  }

  #find(origin: string): Peer | undefined {
    if (origin !== GATEWAY && origin !== PROXY) return this.#findNode(origin);
    const [id, server] =
      origin === GATEWAY ? ['gateway', this.#startGateway()] : ['proxy', this.#startProxy()];
    return { id, isUp: () => true, arrive: (task) => task(server) };
  }

  #findNode(origin: string): Peer | undefined {
    const host = this.#cluster.hostList.find(
      (one) => originOf(one) === origin || etcdOriginOf(one) === origin,
    );
    const service = host?.service;
    if (host === undefined || service === undefined || this.isRefusing) return undefined;
    const options = {
      id: host.id,
      hasUsers: this.#plan.has('users'),
      limits: () => this.#limits,
      fail: (error: Error) => this.#cluster.fail(error),
    };
    return {
      id: host.id,
      isUp: () => host.service === service && !this.isRefusing,
      arrive: (task) =>
        host.arrive((process) => {
          const ports = this.#ports.get(process.service) ?? createPorts(process, options);
          this.#ports.set(process.service, ports);
          task(origin === originOf(host) ? ports.http : ports.etcd);
        }),
    };
  }

  #startGateway(): Server {
    return (this.#gateway ??= createGateway(
      { endpoints: this.nodeOrigins, ...(this.#plan.has('users') && { auth: { token: ADMIN_TOKEN } }) },
      createPlatform('gateway', this.#cluster, this.#plan.cluster.fork(), this.from('gateway')),
    ));
  }

  #startProxy(): Server {
    return (this.#proxy ??= createProxy(
      this.#cluster,
      this.#outages,
      new SimulatedTransport('proxy', this.#cluster, this.from('proxy')),
      this.#plan.find('proxy') ?? this.#plan.cluster,
    ));
  }
}
