/**
 * Node.js accepts one connection of a listening socket in each turn of its event loop, and a busy
 * node may have only 20 turns in a second. New connections would then queue up in the kernel, where
 * a probe or the renewal of a lock waits behind those of a greedy client. So a node also listens on
 * duplicates of the socket, each of which accepts one more connection in a turn.
 */

import cluster from 'node:cluster';
import { type Server, createServer } from 'node:net';

/** The socket and its duplicates together. */
export const ACCEPTS_PER_TURN = 16;

/** See fcntl(2). The number is that of Linux. */
const F_DUPFD_CLOEXEC = 1030;

/** The listening socket of a server. Node.js has no public way to get it. */
interface Handle {
  readonly fd?: number;
  onconnection?: (status: number, connection: unknown) => void;
}

const getHandle = (server: Server): Handle => (server as { _handle?: Handle | null })._handle ?? {};

export class Acceptors {
  readonly #server: Server;
  readonly #duplicates: Server[] = [];

  constructor(server: Server) {
    this.#server = server;
    server.on('close', () => this.close());
  }

  /**
   * Begins to hand connections to the server, if that is listening. It does nothing without Linux
   * and the native part of `koffi`.
   */
  async open(): Promise<void> {
    const duplicate = await loadDuplicate();
    const handle = getHandle(this.#server);
    if (duplicate === undefined || handle.fd === undefined || handle.onconnection === undefined) return;
    while (this.#duplicates.length < ACCEPTS_PER_TURN - 1) {
      const fd = duplicate(handle.fd);
      if (fd < 0) return;
      const acceptor = createServer().listen({ fd }).unref();
      // So the connection is the server's own: it gets its options, and counts against its maximum.
      getHandle(acceptor).onconnection = handle.onconnection.bind(handle);
      // Without this duplicate, the server only accepts fewer in a turn.
      this.#duplicates.push(acceptor.on('error', () => undefined));
    }
  }

  /** The port stays open until both the server and its acceptors are closed. */
  close(): void {
    for (const acceptor of this.#duplicates.splice(0)) acceptor.close();
  }
}

/** The function returns a new file descriptor, or -1. */
async function loadDuplicate(): Promise<((fd: number) => number) | undefined> {
  // A worker of `node:cluster` would ask its primary to listen on a descriptor with that number.
  if (process.platform !== 'linux' || cluster.isWorker) return undefined;
  try {
    const { default: koffi } = await import('#koffi');
    const fcntl = koffi.load(null).func('int fcntl(int fd, int command, int lowest)');
    return (fd) => Number(fcntl(fd, F_DUPFD_CLOEXEC, 0));
  } catch {
    // Not installed.
    return undefined;
  }
}
