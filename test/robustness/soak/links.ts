/**
 * Proxies in front of each node's consensus port, which a test can interrupt without closing
 * connections.
 */

import { type Server, type Socket, connect, createServer } from 'node:net';
import type { AddressInfo } from 'node:net';

export class Links {
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #cut = new Set<string>();

  /** Returns the address of a proxy to `target`, which works until the link to `id` is cut. */
  async open(id: string, target: string): Promise<string> {
    const [host = '', port = ''] = target.split(':');
    const server = createServer((client) => {
      const upstream = connect({ host, port: Number(port) });
      for (const [from, to] of [
        [client, upstream],
        [upstream, client],
      ] as const) {
        this.#sockets.add(from);
        from.on('data', (chunk: Buffer) => {
          if (!this.#cut.has(id)) to.write(chunk);
          // A partition never drops bytes from the middle of a stream.
          else this.#stall(client, upstream);
        });
        from.on('error', () => undefined);
        from.on('close', () => {
          this.#sockets.delete(from);
          to.destroy();
        });
      }
    });
    this.#servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  cut(id: string): void {
    this.#cut.add(id);
  }

  /** Data in flight is lost; new connections get through. */
  heal(): void {
    this.#cut.clear();
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** The connection hangs until the partition heals, and is then closed. */
  #stall(client: Socket, upstream: Socket): void {
    client.pause();
    upstream.pause();
    const poll = setInterval(() => {
      if (this.#cut.size > 0 && !client.destroyed) return;
      clearInterval(poll);
      client.destroy();
      upstream.destroy();
    }, 50);
  }
}
