/** The requests of a server that wait for the responses of the others. */

import { TIMER_MS_MAX } from '../../../api/limits.js';
import { TYPES, type Response } from './messages.js';

export interface RequestHandlers {
  readonly timeoutMs: number;
  /** Gets each response. A server that is gone counts as one that lacks the namespace. */
  readonly onResponse: (response: Response) => void;
  /**
   * Called once: when every server has responded, or with the error of the timeout. A request
   * without it lasts until its timeout, since the acknowledgements of clients come later.
   */
  readonly onEnd?: (error?: Error) => void;
}

interface PendingRequest extends RequestHandlers {
  readonly timer: NodeJS.Timeout;
  /** The servers that it waits for, and whether each has responded. Undefined until known. */
  servers?: Map<string, boolean>;
  /** The servers that have left while `servers` was undefined. */
  readonly gone: string[];
}

export class Requests {
  readonly #pending = new Map<string, PendingRequest>();
  #lastId = 0;
  #onEnded: (() => void) | undefined;

  /** Returns the id of the new request. */
  add(handlers: RequestHandlers): string {
    const id = String((this.#lastId += 1));
    const timer = setTimeout(() => this.#timeOut(id), Math.min(handlers.timeoutMs, TIMER_MS_MAX));
    this.#pending.set(id, { timer: handlers.onEnd ? timer : timer.unref(), gone: [], ...handlers });
    return id;
  }

  /** Says which servers a request waits for. The responses of all others are ignored. */
  expect(id: string, servers: readonly string[]): void {
    const request = this.#pending.get(id);
    if (request === undefined) return;
    request.servers = new Map(servers.map((uid) => [uid, false]));
    for (const uid of request.gone) this.#stopWaiting(id, request, uid);
    this.#endIfComplete(id, request);
  }

  receive(id: string, uid: string, response: Response): void {
    const request = this.#pending.get(id);
    // A server responds once, and only then passes on the acknowledgements of its clients.
    if (request?.servers?.get(uid) !== (response.type === TYPES.clientAck)) return;
    request.servers.set(uid, true);
    request.onResponse(response);
    this.#endIfComplete(id, request);
  }

  /** Stops waiting for a server that has not responded, and ignores it if it does so later. */
  forget(uid: string): void {
    for (const [id, request] of this.#pending) this.#stopWaiting(id, request, uid);
  }

  /** Resolves when the requests so far have ended, as far as they have an `onEnd`. */
  async drain(): Promise<void> {
    for (const [id, { onEnd }] of [...this.#pending])
      while (onEnd !== undefined && this.#pending.has(id))
        await new Promise<void>((resolve) => (this.#onEnded = resolve));
  }

  #stopWaiting(id: string, { servers, gone }: PendingRequest, uid: string): void {
    if (servers === undefined) gone.push(uid);
    if (servers?.get(uid) !== false) return;
    this.receive(id, uid, { type: TYPES.noNamespace, data: {} });
    servers.delete(uid);
  }

  #endIfComplete(id: string, { servers, onEnd }: PendingRequest): void {
    if (onEnd !== undefined && countMissing(servers) === 0) this.#end(id);
  }

  #end(id: string, error?: Error): void {
    const request = this.#pending.get(id);
    this.#pending.delete(id);
    clearTimeout(request?.timer);
    request?.onEnd?.(error);
    this.#onEnded?.();
  }

  #timeOut(id: string): void {
    const request = this.#pending.get(id);
    const cause =
      request?.servers === undefined
        ? 'this server is not connected to quorumkv'
        : `missing ${countMissing(request.servers)} responses`;
    this.#end(id, new Error(`timeout reached: ${cause}`));
  }
}

function countMissing(servers: ReadonlyMap<string, boolean> | undefined): number {
  return [...(servers?.values() ?? [])].filter((hasResponded) => !hasResponded).length;
}
