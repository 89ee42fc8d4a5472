/** Gives every connection of a port an account in the node's memory budget. */

import type { Server, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { Server as TlsServer } from 'node:tls';
import { ConnectionLimit } from '../../common/connection-limit.js';
import type { Account, ClientCheck, MemoryBudget } from '../../common/memory-budget.js';

export class Accounts {
  readonly #budget: MemoryBudget;
  readonly #isClient: ClientCheck | undefined;
  readonly #bySocket = new WeakMap<Duplex, Account>();
  readonly #unused = new Map<Account, Duplex>();
  #openCount = 0;

  constructor(budget: MemoryBudget, isClient?: ClientCheck) {
    this.#budget = budget;
    this.#isClient = isClient;
  }

  /**
   * To be called after everything that replaces the server's listeners for new connections.
   *
   * @param allPorts the limit that this port shares with the others
   */
  attach(server: Server, connectionsMax: number, allPorts?: ConnectionLimit): void {
    const thisPort = new ConnectionLimit(connectionsMax);
    server.prependListener('connection', (socket) => {
      const account = this.#get(socket);
      this.#unused.set(account, socket);
      this.#openCount += 1;
      account.onClose(() => {
        this.#unused.delete(account);
        this.#openCount -= 1;
      });
      thisPort.add(account);
      allPorts?.add(account);
    });
    if (server instanceof TlsServer) this.#followHandshakes(server);
  }

  /** Counts all connections, also those that have sent nothing or use another protocol. */
  get hasConnections(): boolean {
    return this.#openCount > 0;
  }

  /** The account of a connection that has sent a request, or has begun another protocol. */
  use(socket: Duplex): Account {
    const account = this.#get(socket);
    this.#unused.delete(account);
    return account;
  }

  /** Closes the connections that have sent no request, also those within their TLS handshake. */
  closeUnused(): void {
    for (const socket of this.#unused.values()) socket.destroy();
  }

  #get(socket: Duplex): Account {
    let account = this.#bySocket.get(socket);
    if (account === undefined) {
      account = this.#budget.open(socket, this.#isClient);
      this.#bySocket.set(socket, account);
    }
    return account;
  }

  /** Node.js does not tell which TCP socket a TLS socket wraps, but they have the same ends. */
  #followHandshakes(server: TlsServer): void {
    const byEnds = new Map<string, Account>();
    const formatEnds = ({ localAddress, remoteAddress, remotePort }: Socket): string =>
      `${localAddress} ${remoteAddress} ${remotePort}`;
    server.on('connection', (socket: Socket) => {
      const ends = formatEnds(socket);
      byEnds.set(ends, this.#get(socket));
      socket.once('close', () => byEnds.delete(ends));
    });
    server.prependListener('secureConnection', (socket) => {
      const account = byEnds.get(formatEnds(socket));
      if (account !== undefined) this.#bySocket.set(socket, account);
    });
  }
}
