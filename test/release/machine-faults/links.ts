import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';

/** The TCP connections of one client. Like a slow proxy, they can hold back what it has sent. */
export class Links {
  #holdsNextWrite = false;
  readonly #held: (() => Promise<unknown>)[] = [];

  /** Resolves with an address that leads to this node. */
  async open(t: ExecutionContext, url: string): Promise<string> {
    const { hostname, port } = new URL(url);
    const sockets = new Set<Socket>();
    const track = (socket: Socket): Socket => {
      sockets.add(socket);
      return socket.on('error', () => undefined);
    };
    const server = createServer((client) =>
      this.#relay(track(client), () => track(connect(Number(port), hostname))),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => {
      server.close();
      for (const socket of sockets) socket.destroy();
    });
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  holdNextWrite(): void {
    this.#holdsNextWrite = true;
  }

  /** Resolves with the number of late requests, once the nodes have responded to them. */
  async deliver(): Promise<number> {
    return (await Promise.all(this.#held.splice(0).map((send) => send()))).length;
  }

  #relay(client: Socket, connectToNode: () => Socket): void {
    const node = connectToNode();
    let held: Buffer[] | undefined;
    const send = async (chunks: readonly Buffer[]): Promise<void> => {
      // The node may have restarted since the request was held back.
      const socket = connectToNode();
      socket.write(Buffer.concat(chunks));
      await once(socket, 'data');
      socket.destroy();
    };
    client.on('data', (chunk: Buffer) => {
      if (this.#holdsNextWrite && /^(POST|PUT|DELETE) (?!\/sessions)/.test(chunk.toString('latin1'))) {
        this.#holdsNextWrite = false;
        const chunks = (held = []);
        this.#held.push(() => send(chunks));
      }
      if (held === undefined) node.write(chunk);
      else held.push(chunk);
    });
    client.on('close', () => node.destroy());
    node.on('data', (chunk: Buffer) => client.write(chunk)).on('close', () => held ?? client.destroy());
  }
}
