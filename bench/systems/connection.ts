/** Connections with one request at a time, for systems whose clients don't use HTTP. */

import { connect, type Socket } from 'node:net';
import type { ClusterNode, NodeAddresses, Product } from './cluster.js';
import type { RequestTemplate } from '../load/workloads.js';

/**
 * Encodes requests and decodes responses. Requests are written as for HTTP: `GET` reads the key
 * in `path`, `POST` sets it, `PUT` creates it.
 */
export interface Protocol {
  /** Sent first. The next message of the server, whatever it is, completes the connection. */
  readonly greeting?: string | Buffer;
  encode(request: RequestTemplate): string | Buffer;
  /** Length of the first message in `received`; undefined if its header is incomplete. */
  lengthOf(received: Buffer): number | undefined;
  /**
   * The value, or the response to a write; undefined if the message is not a response.
   * @throws Error if the server refuses
   */
  decode(message: Buffer): string | undefined;
}

/** A system that has its own protocol. */
export interface SocketPeer {
  readonly product: Product;
  /** For one connection. */
  readonly protocol: () => Protocol;
  /** See `System`. */
  readonly revision: (node: ClusterNode) => Promise<number>;
}

/** A server that is starting may accept a connection and never answer. */
export const RESPONSE_TIMEOUT_MS = 5000;

export class Connection {
  readonly #socket: Socket;
  readonly #protocol: Protocol;
  #isGreeted: boolean;
  #received: Buffer = Buffer.alloc(0);
  #pending: { resolve: (text: string) => void; reject: (error: unknown) => void } | undefined;

  private constructor(socket: Socket, protocol: Protocol) {
    this.#socket = socket;
    this.#protocol = protocol;
    this.#isGreeted = protocol.greeting === undefined;
    socket.setNoDelay(true);
    socket.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy());
    socket.on('data', (chunk) => this.#onData(chunk));
    socket.on('error', (error) => this.#pending?.reject(error));
    socket.on('close', () => this.#pending?.reject(new Error('the server closed the connection')));
  }

  /** @param address `host:port` */
  static async open(address: string, protocol: Protocol): Promise<Connection> {
    const [host, port] = address.split(':');
    const connection = new Connection(connect(Number(port), host), protocol);
    if (protocol.greeting !== undefined) await connection.#exchange(protocol.greeting);
    return connection;
  }

  /** Resolves with the answer. Must not be called again before that. */
  send(request: RequestTemplate): Promise<string> {
    return this.#exchange(this.#protocol.encode(request));
  }

  close(): void {
    this.#socket.destroy();
  }

  #exchange(request: string | Buffer): Promise<string> {
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
      this.#socket.write(request);
    });
  }

  #onData(chunk: Buffer): void {
    this.#received = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk]);
    for (;;) {
      const length = this.#protocol.lengthOf(this.#received);
      if (length === undefined || length > this.#received.length) return;
      const message = this.#received.subarray(0, length);
      this.#received = this.#received.subarray(length);
      try {
        const text = this.#isGreeted ? this.#protocol.decode(message) : '';
        this.#isGreeted = true;
        if (text !== undefined) this.#pending?.resolve(text);
      } catch (error) {
        this.#pending?.reject(error);
      }
    }
  }
}

/** Sends one request over a new connection. */
export async function sendOnce(
  { http }: Pick<NodeAddresses, 'http'>,
  protocol: Protocol,
  request: RequestTemplate,
): Promise<string> {
  const connection = await Connection.open(http, protocol);
  try {
    return await connection.send(request);
  } finally {
    connection.close();
  }
}
