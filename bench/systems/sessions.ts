/** Connections with one request at a time, for systems whose clients don't use HTTP. */

import { connect, type Socket } from 'node:net';
import type { ClusterNode, Peer, Product } from './cluster.js';
import type { RequestForm } from '../load/workloads.js';

/**
 * How requests are written, and answers read. Requests have the form of HTTP: `GET` reads the key
 * in `path`, `POST` sets it, `PUT` creates it.
 */
export interface Protocol {
  /** Sent first. The next message of the server, whatever it is, completes the connection. */
  readonly greeting?: string | Buffer;
  encode(form: RequestForm): string | Buffer;
  /** Length of the first message in `received`; undefined if its header is incomplete. */
  lengthOf(received: Buffer): number | undefined;
  /**
   * The value, or what the server says about a write; undefined if the message is no answer.
   * @throws Error if the server refuses
   */
  decode(message: Buffer): string | undefined;
}

/** A system with a protocol of its own. */
export interface SocketPeer {
  readonly product: Product;
  /** For one connection. */
  readonly protocol: () => Protocol;
  /** See `System`. */
  readonly revision: (node: ClusterNode) => Promise<number>;
}

/** A server that is starting may accept a connection and never answer. */
export const ANSWER_MS = 5000;

export class Session {
  readonly #socket: Socket;
  readonly #protocol: Protocol;
  #isGreeted: boolean;
  #received: Buffer = Buffer.alloc(0);
  #waiting: { answer: (text: string) => void; failed: (error: unknown) => void } | undefined;

  private constructor(socket: Socket, protocol: Protocol) {
    this.#socket = socket;
    this.#protocol = protocol;
    this.#isGreeted = protocol.greeting === undefined;
    socket.setNoDelay(true);
    socket.setTimeout(ANSWER_MS, () => socket.destroy());
    socket.on('data', (chunk) => this.#onData(chunk));
    socket.on('error', (error) => this.#waiting?.failed(error));
    socket.on('close', () => this.#waiting?.failed(new Error('the server closed the connection')));
  }

  /** @param address `host:port` */
  static async open(address: string, protocol: Protocol): Promise<Session> {
    const [host, port] = address.split(':');
    const session = new Session(connect(Number(port), host), protocol);
    if (protocol.greeting !== undefined) await session.#exchange(protocol.greeting);
    return session;
  }

  /** Resolves with the answer. Must not be called again before that. */
  send(form: RequestForm): Promise<string> {
    return this.#exchange(this.#protocol.encode(form));
  }

  close(): void {
    this.#socket.destroy();
  }

  #exchange(request: string | Buffer): Promise<string> {
    return new Promise((answer, failed) => {
      this.#waiting = { answer, failed };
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
        if (text !== undefined) this.#waiting?.answer(text);
      } catch (error) {
        this.#waiting?.failed(error);
      }
    }
  }
}

/** A request and its answer over a connection of its own. */
export async function askOnce(
  { http }: Pick<Peer, 'http'>,
  protocol: Protocol,
  form: RequestForm,
): Promise<string> {
  const session = await Session.open(http, protocol);
  try {
    return await session.send(form);
  } finally {
    session.close();
  }
}
