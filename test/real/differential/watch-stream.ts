/** The watches of a sequence, on one stream. Their events are compared when all have caught up. */

import { EventEmitter, once } from 'node:events';
import type { ServiceError } from '@grpc/grpc-js';
import type { Id64, Received } from '../../../api/etcd/messages.js';
import { type Connection, type Stream, TIMEOUT_MS, describeFailure } from './connection.js';
import type { Fields } from './step.js';

type Response = Received<'WatchResponse'>;

/** A watch that is always open, since etcd reports no progress on a stream without one. */
export const SENTINEL_ID = 1_000_000;
const SENTINEL = { create_request: { key: Buffer.from('sentinel'), watch_id: SENTINEL_ID } };
const NO_WATCH = -1;
/** etcd ignores a request for progress while a watch lags. */
const PROGRESS_RETRY_MS = 15;

export class WatchStream {
  readonly #stream: Stream;
  readonly #emitter = new EventEmitter();
  readonly #compacted = new Set<Id64>();
  readonly #received: Response[] = [];
  #failure: Fields | undefined;

  private constructor(connection: Connection) {
    this.#stream = connection.open('Watch/Watch');
    this.#stream.on('data', (response: Response) => this.#receive(response));
    this.#stream.on('error', (error: ServiceError) => {
      this.#failure = describeFailure(error);
      this.#emitter.emit('created', this.#failure);
    });
  }

  static async open(connection: Connection): Promise<WatchStream> {
    const stream = new WatchStream(connection);
    await stream.create(SENTINEL);
    return stream;
  }

  #receive(response: Response): void {
    const { watch_id: id, created, canceled, compact_revision: compacted, header } = response;
    if (created) this.#emitter.emit('created', response);
    else if (id === NO_WATCH) this.#emitter.emit('progress', header?.revision);
    else if (!canceled || !this.#compacted.has(id)) this.#received.push(response);
    if (compacted === 0) return;
    // Like etcd's client. Until then, etcd counts the watch as lagging.
    this.#compacted.add(id);
    this.#stream.write({ cancel_request: { watch_id: id } });
  }

  async create(request: Fields): Promise<Fields> {
    if (this.#failure !== undefined) return this.#failure;
    const created = once(this.#emitter, 'created', { signal: AbortSignal.timeout(TIMEOUT_MS) });
    this.#stream.write(request);
    const [response] = (await created) as [Fields];
    return response;
  }

  /** Resolves with the responses to the request: none if there is no such watch. */
  async cancel(request: Fields): Promise<readonly Response[]> {
    this.#stream.write(request);
    // Refused, but only after the cancellation has been answered.
    await this.create(SENTINEL);
    return this.#received.splice(0);
  }

  /** Resolves with the further responses, once the server reports progress up to this revision. */
  async receiveUpTo(revision: number): Promise<readonly Response[]> {
    const progress = new EventEmitter();
    const onProgress = (reached: number): void => {
      if (reached >= revision) progress.emit('reached');
    };
    const ask = (): void => void this.#stream.write({ progress_request: {} });
    const timer = setInterval(ask, PROGRESS_RETRY_MS);
    this.#emitter.on('progress', onProgress);
    try {
      ask();
      await once(progress, 'reached', { signal: AbortSignal.timeout(TIMEOUT_MS) });
    } catch (cause) {
      throw new Error(`a watch stream reports no progress: ${JSON.stringify(this.#failure)}`, { cause });
    } finally {
      clearInterval(timer);
      this.#emitter.off('progress', onProgress);
    }
    return this.#received.splice(0);
  }

  close(): void {
    this.#stream.cancel();
  }
}
