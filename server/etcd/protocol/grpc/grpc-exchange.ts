/** One gRPC call on its HTTP/2 stream: messages in both directions, a deadline, and a status. */

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { unshare } from '../../../../raft/unshare.js';
import { BUFFER_OVERHEAD_BYTES, Charge } from '../../../common/memory-budget.js';
import { limitArrival } from '../../../http/arrival.js';
import { ClientGone } from '../../../http/errors.js';
import { timeSlicedStart } from '../../../http/time-slices.js';
import { encodeInPieces } from '../../../../api/etcd/codec.js';
import { chargeResponse, parseMetadata, type Exchange, type Metadata } from '../exchange.js';
import { MessageReader, PREFIX_BYTES, encodePrefix } from '../frames.js';
import type { Fields, Http2Stream, StreamListener } from '../http2/http2.js';
import type { Method } from '../methods.js';
import { SHORT_REQUEST_BYTES_MAX, requestTooLarge, tooManyRequests } from '../request-size.js';
import { EtcdError } from '../status.js';
import { decodeRequest } from './decode-request.js';
import {
  OK_TRAILERS,
  RESPONSE_HEADERS,
  encodeRefusal,
  encodeStatus,
  measureFields,
  startDeadline,
} from './metadata.js';

/** From this many unsent bytes on, the handler of a stream waits. */
export const HIGH_WATER_BYTES = 64 * 1024;
/** A response is two buffers: its prefix and its content. */
const RESPONSE_OVERHEAD_BYTES = 2 * BUFFER_OVERHEAD_BYTES;

const SETTLED = Promise.resolve();
const ignore = (): void => undefined;

export interface GrpcLimits {
  /** The longest request of a unary call. */
  readonly bytesMax: number;
  /** The time in which a request must arrive, once it has begun. */
  readonly requestTimeoutMs: number;
}

export interface OpenedCall {
  readonly socket: Socket;
  readonly stream: Http2Stream;
  readonly headers: IncomingHttpHeaders;
  readonly method: Method;
  /** Already has the stream with its headers. The requests are added to it. */
  readonly charge: Charge;
}

export class GrpcExchange implements Exchange, StreamListener {
  readonly socket: Socket;
  readonly metadata: Metadata;
  readonly responseCharge: Charge;
  readonly #charge: Charge;
  readonly #headBytes: number;
  readonly #stream: Http2Stream;
  readonly #method: Method;
  readonly #limits: GrpcLimits;
  readonly #isUnary: boolean;
  readonly #bytesMax: number;
  readonly #isGzip: boolean;
  readonly #reader: MessageReader;
  /** `ended`: the status is written, but may not have left. */
  #state: 'new' | 'responding' | 'ended' | 'closed' = 'new';
  #expectsRequests = true;
  #isHandled = false;
  /** The request that the handler has. */
  #takenBytes = 0;
  #cancelArrival: (() => void) | undefined;
  readonly #deadline: NodeJS.Timeout | undefined;
  #abort: (() => void) | undefined;
  #wakeReader: (() => void) | undefined;
  /** Shared, since all watches of a stream may wait. */
  #drained: Promise<void> | undefined;
  #wakeWriters: (() => void) | undefined;

  constructor({ socket, stream, headers, method, charge }: OpenedCall, limits: GrpcLimits) {
    this.responseCharge = new Charge(charge.account);
    this.#charge = charge;
    this.#headBytes = charge.bytes;
    this.socket = socket;
    this.metadata = parseMetadata(headers);
    this.#stream = stream;
    this.#method = method;
    this.#limits = limits;
    this.#isUnary = 'unary' in method.handler;
    this.#bytesMax = this.#isUnary && method.rights !== 'none' ? limits.bytesMax : SHORT_REQUEST_BYTES_MAX;
    this.#isGzip = headers['grpc-encoding'] === 'gzip';
    this.#reader = new MessageReader(this.#bytesMax);
    this.#deadline = startDeadline(headers, (failure) => this.refuse(failure));
  }

  /** A call is charged until both its handler is done and its stream is closed. */
  onHandled(): void {
    this.#isHandled = true;
    this.#takenBytes = 0;
    if (this.#state === 'closed') this.#charge.release();
    else this.#chargeRequests();
  }

  // For the call runner.

  get isOver(): boolean {
    // The streams of a connection that the budget has closed learn of it a turn later.
    return this.#state === 'ended' || this.#state === 'closed' || this.#charge.account.isClosed;
  }

  abortOnClose(abort: () => void): void {
    if (this.isOver) abort();
    else this.#abort = abort;
  }

  async request(): Promise<object> {
    // Most requests arrive in the same chunk as their headers, and need no timer.
    await SETTLED;
    while (this.#expectsRequests) await this.#nextData();
    const request = await this.#takeRequest();
    this.#discardRequests();
    if (this.isOver) throw new ClientGone('the call was closed before it started');
    if (request === undefined) throw new EtcdError('INTERNAL', 'the call ended without a message');
    return request;
  }

  respond(response: object): void {
    if (this.isOver) return;
    const pieces = encodeInPieces(this.#method.response, response);
    const length = totalLength(pieces);
    chargeResponse(this.responseCharge, this.#method, length);
    this.#write(pieces, length);
    this.end();
  }

  async *requests(): AsyncGenerator<object, void> {
    for (;;) {
      const request = this.#takeRequest();
      if (request !== undefined) {
        yield request;
        this.#takenBytes = 0;
        this.#chargeRequests();
        // A window holds 200,000 empty requests, which must not be handled in one turn.
        await timeSlicedStart(() => undefined);
      } else if (this.#expectsRequests) await this.#nextData();
      else return;
    }
  }

  async send(response: object): Promise<void> {
    if (this.isOver) throw new ClientGone('the client has closed its stream');
    const pieces = encodeInPieces(this.#method.response, response);
    const length = totalLength(pieces);
    this.responseCharge.set(this.responseCharge.bytes + length + RESPONSE_OVERHEAD_BYTES);
    this.#write(pieces, length);
    if (this.responseCharge.bytes < HIGH_WATER_BYTES) return;
    await (this.#drained ??= new Promise((resolve) => (this.#wakeWriters = resolve)));
  }

  end(): void {
    this.#sendHeaders();
    this.#end(OK_TRAILERS);
  }

  refuse(failure: EtcdError): void {
    if (this.isOver) return;
    const isNew = this.#state === 'new';
    const fields = isNew ? encodeRefusal(failure) : encodeStatus(failure);
    // The pages that a range has read are given up; the responses of a stream are still sent.
    this.responseCharge.set((isNew ? 0 : this.responseCharge.bytes) + measureFields(fields));
    this.#end(fields);
    this.#abort?.();
  }

  // For the stream.

  onData(chunk: Buffer): void {
    if (!this.#expectsRequests) return;
    this.#reader.push(chunk);
    if (!this.#chargeRequests()) this.refuse(tooManyRequests());
    else if (this.#isUnary && this.#reader.heldBytes > PREFIX_BYTES + this.#bytesMax)
      this.refuse(requestTooLarge());
    else if (this.#wakeReader !== undefined) this.#wakeReader();
    // The handler is busy with an earlier request.
    else if (this.#reader.heldBytes > SHORT_REQUEST_BYTES_MAX) this.#stream.pause();
  }

  onEnd(): void {
    this.#expectsRequests = false;
    this.#wakeReader?.();
  }

  onDrain(): void {
    if (!this.isOver) this.responseCharge.set(0);
    this.#resumeWriters();
  }

  onClose(): void {
    this.#state = 'closed';
    this.responseCharge.release();
    this.#stopWaiting();
    this.#abort?.();
    if (this.#isHandled) this.#charge.release();
  }

  /** Undefined if no request is complete. */
  #takeRequest(): object | Promise<object> | undefined {
    const { capacityBytes } = this.#reader;
    const message = this.#reader.next();
    if (message === undefined) return undefined;
    this.#stopArrival();
    // The message shares the reader's buffer.
    this.#takenBytes = this.#reader.heldBytes === 0 || this.#isUnary ? capacityBytes : 0;
    if (this.#isUnary) this.#reader.clear();
    // An idle stream keeps its last request.
    const kept = this.#isUnary ? message : { ...message, bytes: unshare(message.bytes) };
    return decodeRequest(this.#method.request, kept, this.#isGzip, this.#bytesMax, (bytes) => {
      this.#takenBytes += bytes;
      if (!this.#chargeRequests()) throw tooManyRequests();
    });
  }

  /** False: there is no room for them. */
  #chargeRequests(): boolean {
    return this.#charge.trySet(this.#headBytes + this.#takenBytes + this.#reader.capacityBytes);
  }

  /** Also resolves after the last request, and when the call is over. */
  async #nextData(): Promise<void> {
    // A stream may be silent between its requests for any time.
    if (this.#isUnary || this.#reader.heldBytes > 0)
      this.#cancelArrival ??= limitArrival(this.socket, this.#limits.requestTimeoutMs, () =>
        this.refuse(
          new EtcdError(
            'DEADLINE_EXCEEDED',
            'quorumkv: timed out waiting for the complete request (http.requestTimeout)',
          ),
        ),
      );
    this.#stream.resume();
    await new Promise<void>((resolve) => {
      // Resolving a promise a second time makes Node.js queue an event.
      this.#wakeReader = () => {
        this.#wakeReader = ignore;
        resolve();
      };
    });
    this.#wakeReader = undefined;
  }

  #stopArrival(): void {
    this.#cancelArrival?.();
    this.#cancelArrival = undefined;
  }

  #discardRequests(): void {
    this.#expectsRequests = false;
    this.#stopArrival();
    this.#reader.clear();
    this.#chargeRequests();
  }

  #resumeWriters(): void {
    this.#wakeWriters?.();
    this.#drained = this.#wakeWriters = undefined;
  }

  #sendHeaders(): void {
    if (this.#state !== 'new') return;
    this.#state = 'responding';
    this.#stream.respond(RESPONSE_HEADERS);
  }

  #write(pieces: readonly Uint8Array[], length: number): void {
    this.#sendHeaders();
    this.#stream.write([encodePrefix(length), ...pieces]);
  }

  #end(fields: Fields): void {
    if (this.isOver) return;
    this.#state = 'ended';
    this.#stream.end(fields);
    this.#stopWaiting();
  }

  #stopWaiting(): void {
    clearTimeout(this.#deadline);
    this.#discardRequests();
    this.#wakeReader?.();
    this.#resumeWriters();
  }
}

function totalLength(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0);
}
