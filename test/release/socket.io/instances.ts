/** Servers of Socket.IO on one adapter, with browsers that note what they get. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Namespace, Server, ServerOptions, Socket } from 'socket.io';
import { io as connect } from 'socket.io-client';
import type { Scope } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';

export const TIMEOUT_MS = 60_000;
/** The last server lacks the last namespace. */
export const NAMESPACES = ['/', '/chat', '/rare'];
export const BROWSERS = 2;

/** The function waits for the subscriptions of a new namespace, if the adapter needs that. */
export type Setup = readonly [typeof Server, ServerOptions['adapter'], (() => Promise<unknown>)?];

export class Instances {
  readonly servers: Server[] = [];
  /** By the name of the browser. */
  readonly sockets = new Map<string, Socket>();
  readonly #heard = new Map<string, unknown[]>();
  readonly #scope: Scope;
  readonly #setups: readonly Setup[];
  readonly #origins: string[] = [];

  private constructor(scope: Scope, setups: readonly Setup[]) {
    this.#scope = scope;
    this.#setups = setups;
  }

  static async start(t: Scope, setups: readonly Setup[]): Promise<Instances> {
    const instances = new Instances(t, setups);
    for (const [at, setup] of setups.entries())
      await instances.#add(setup, at < setups.length - 1 ? NAMESPACES : NAMESPACES.slice(0, -1));
    for (const io of instances.servers)
      for (const name of NAMESPACES.filter((one) => io._nsps.has(one))) {
        const count = instances.servers.filter(({ _nsps }) => _nsps.has(name)).length;
        await waitFor(`${count} servers have ${name}`, async () => {
          const others = await io
            .of(name)
            .serverSideEmitWithAck('mark')
            .catch(() => []);
          return others.length === count - 1;
        });
      }
    return instances;
  }

  async #add([SocketServer, adapter]: Setup, namespaces: readonly string[]): Promise<void> {
    const http = createServer().listen(0, '127.0.0.1');
    const io = new SocketServer(http, { adapter, maxHttpBufferSize: 2 ** 24 });
    const at = this.servers.push(io) - 1;
    this.#scope.teardown(() => io.close());
    await once(http, 'listening');
    this.#origins.push(`http://127.0.0.1:${(http.address() as AddressInfo).port}`);
    for (const name of namespaces) {
      const namespace = await this.openNamespace(at, name);
      namespace.on('mark', (answer: (at: number) => void) => answer(at));
      namespace.on('report', (answer: (at: number) => void) => {
        namespace.serverSideEmit('reported');
        answer(at);
      });
      namespace.on('event', this.#listen(`server ${at} ${name}`));
      for (let number = 0; number < BROWSERS; number += 1) {
        const label = `${at} ${name} ${number}`;
        const { browser, socket } = await this.connect(at, name);
        browser.on('event', this.#listen(label));
        browser.on('echo', (value: unknown, answer: (echo: unknown) => void) => answer({ label, value }));
        socket.data = { label };
        this.sockets.set(label, socket);
      }
    }
  }

  async openNamespace(server: number, name: string): Promise<Namespace> {
    const namespace = this.servers[server]!.of(name);
    await this.#setups[server]![2]?.();
    return namespace;
  }

  /** Returns both ends of a new connection. */
  async connect(server: number, name: string) {
    const browser = connect(this.#origins[server]! + name, { transports: ['websocket'], forceNew: true });
    this.#scope.teardown(() => void browser.close());
    const [socket] = (await once(this.servers[server]!.of(name), 'connection')) as [Socket];
    return { browser, socket };
  }

  #listen(label: string): (...values: unknown[]) => void {
    this.#heard.set(label, []);
    return (...values) => this.#heard.get(label)!.push(values);
  }

  /** Waits until what a server has sent has arrived, and returns who has got what. */
  async collect(server: number, name: string): Promise<unknown> {
    await this.servers[server]!.of(name).to('nobody').timeout(TIMEOUT_MS).fetchSockets();
    await Promise.all([...this.sockets.values()].map((socket) => socket.emitWithAck('echo', null)));
    return Object.fromEntries([...this.#heard].map(([label, values]) => [label, values.splice(0)]));
  }
}
