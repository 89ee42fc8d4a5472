/**
 * Finds a connection that has died in silence, as when a firewall forgets it. To a watch, that
 * looks just like a store without writes.
 */

import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';

/** etcd closes a connection that pings more often than every 5 s, or without an open call. */
const PING_INTERVAL_MS = 6000;

/** Destroys the session if nothing at all arrives between a ping and the time for the next one. */
export class Keepalive {
  readonly #session: ClientHttp2Session;
  #openStreams = 0;
  /** The number of bytes received when the unanswered ping was last checked. */
  #bytesAtPing: number | undefined;

  constructor(session: ClientHttp2Session) {
    this.#session = session;
    const timer = setInterval(() => this.#check(), PING_INTERVAL_MS).unref();
    session.once('close', () => clearInterval(timer));
  }

  add(stream: ClientHttp2Stream): void {
    this.#openStreams += 1;
    stream.once('close', () => (this.#openStreams -= 1));
  }

  #check(): void {
    const session = this.#session;
    if (session.connecting || session.destroyed) return;
    const { bytesRead } = session.socket;
    if (bytesRead === this.#bytesAtPing) session.destroy(new Error('no response to a ping'));
    // The answer may be behind a large response.
    else if (this.#bytesAtPing !== undefined) this.#bytesAtPing = bytesRead;
    else if (this.#openStreams > 0) {
      this.#bytesAtPing = bytesRead;
      session.ping(() => (this.#bytesAtPing = undefined));
    }
  }
}
