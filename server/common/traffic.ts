/** Counts the bytes of connections. Sockets count by themselves, so a message costs nothing. */

import type { Socket } from 'node:net';

export class Traffic {
  readonly #open = new Set<Socket>();
  readonly #closed = { bytesRead: 0, bytesWritten: 0 };

  add(socket: Socket): void {
    this.#open.add(socket);
    socket.once('close', () => {
      this.#open.delete(socket);
      this.#closed.bytesRead += socket.bytesRead;
      this.#closed.bytesWritten += socket.bytesWritten;
    });
  }

  total(direction: 'bytesRead' | 'bytesWritten'): number {
    let bytes = this.#closed[direction];
    for (const socket of this.#open) bytes += socket[direction];
    return bytes;
  }
}

/** The connections of this process to other nodes and from them. */
export const PEER_TRAFFIC = new Traffic();
