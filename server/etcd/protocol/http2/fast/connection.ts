/**
 * The fast path of gRPC: the server side of HTTP/2 (RFC 9113), read straight from the socket.
 * node:http2 makes a duplex stream for every call, and crosses into C++ for each of its steps.
 *
 * Measured with 64 callers: a get takes a third of the CPU time, and a put less than half.
 * `etcd.fastPath: false` switches it off.
 *
 * It has no server push, ignores priorities (§5.3.2), and leaves the meaning of header fields to
 * its handler: some of etcd's clients send an `:authority` that is none.
 */

import type { Socket } from 'node:net';
import { type Account, Charge } from '../../../../common/memory-budget.js';
import { timeSlicedAnonymous, timeSlicedStart } from '../../../../http/time-slices.js';
import {
  CONNECTION_WINDOW_BYTES,
  STREAMS_MAX,
  type Http2Connection,
  type ServeHttp2,
  type StreamHandler,
} from '../http2.js';
import { FieldBlockReader, type FieldBlock } from './field-blocks.js';
import {
  ConnectionError,
  DEFAULT_WINDOW_BYTES,
  ERROR,
  FLAG,
  FrameReader,
  TYPE,
  UINT31_MAX,
  encodeUint32s,
  extractContent,
  type ErrorName,
  type Frame,
} from './frames.js';
import { Sender } from './sender.js';
import { SERVER_SETTINGS, SETTING, decodeSettings } from './settings.js';
import { FastStream } from './stream.js';

/** The time that a client has to read the last frames, before it sees a reset. */
const LINGER_MS = 1000;
/** Other connections get their turn after this many frames of one. */
export const FRAMES_PER_STEP = 256;
const NO_PAYLOAD = Buffer.alloc(0);
const PING_PAYLOAD = Buffer.alloc(8);

export const serveWithFastPath: ServeHttp2 = (socket, account, onStream) =>
  new FastConnection(socket, account, onStream);

class FastConnection implements Http2Connection {
  readonly #socket: Socket;
  readonly #onStream: StreamHandler;
  /** The frames and the field block that are not handled yet. */
  readonly #charge: Charge;
  readonly #frames = new FrameReader((frame) => this.#onFrame(frame));
  readonly #fieldBlocks = new FieldBlockReader();
  readonly #sender: Sender;
  readonly #streams = new Map<number, FastStream>();
  #state: 'open' | 'closing' | 'closed' = 'open';
  #hasSettings = false;
  #onPingAnswer: (() => void) | undefined;
  /** The highest stream that the client has opened, and the highest that was passed on. */
  #lastOpenedId = 0;
  #lastAcceptedId = 0;
  /** DATA that was received, and not yet given back to the client's window. */
  #receivedBytes = 0;

  constructor(socket: Socket, account: Account, onStream: StreamHandler) {
    this.#socket = socket;
    this.#onStream = onStream;
    this.#sender = new Sender(socket, account);
    this.#charge = new Charge(account);
    this.#sender.sendControl(TYPE.SETTINGS, 0, 0, SERVER_SETTINGS);
    this.#sendWindowUpdate(CONNECTION_WINDOW_BYTES - DEFAULT_WINDOW_BYTES);
    socket.on('error', () => socket.destroy()).on('close', () => this.#closeStreams());
    socket.on('data', (chunk: Buffer) => this.#onChunk(chunk));
    socket.setNoDelay().resume();
  }

  ping(onAnswer: () => void): void {
    this.#onPingAnswer = onAnswer;
    if (this.#state !== 'closed') this.#sender.sendControl(TYPE.PING, 0, 0, PING_PAYLOAD);
  }

  close(): void {
    if (this.#state !== 'open') return;
    this.#state = 'closing';
    this.#sendGoaway('NO_ERROR');
    if (this.#streams.size === 0) this.#end();
  }

  /** A chunk may start thousands of calls, and dozens may arrive in one turn of the event loop. */
  #onChunk(chunk: Buffer): void {
    const first = this.#step(chunk);
    if (first === true) return;
    this.#socket.pause();
    void this.#finishChunk(first);
  }

  async #finishChunk(first: boolean | Promise<boolean>): Promise<void> {
    for (let isDone = await first; !isDone;) isDone = await this.#step();
    this.#socket.resume();
  }

  /** False: the chunk has further frames. */
  #step(chunk?: Buffer): boolean | Promise<boolean> {
    const timeSliced = this.#charge.account.isAnonymous ? timeSlicedAnonymous : timeSlicedStart;
    const isDone = timeSliced(() => this.#read(chunk));
    if (isDone instanceof Promise && chunk !== undefined) this.#charge.set(this.#charge.bytes + chunk.length);
    return isDone;
  }

  #read(chunk: Buffer | undefined): boolean {
    if (this.#state === 'closed' || this.#charge.account.isClosed) return true;
    try {
      const isDone = this.#frames.read(chunk, FRAMES_PER_STEP);
      this.#charge.set(this.#frames.heldBytes + this.#fieldBlocks.heldBytes);
      this.#sender.updateCharge();
      if (this.#sender.isFlooded) throw new ConnectionError('ENHANCE_YOUR_CALM', 'too many unread replies');
      return isDone;
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.#sendGoaway(error.code, error.message);
      this.#end();
      return true;
    }
  }

  #onFrame(frame: Frame): void {
    const { type, flags, streamId, payload } = frame;
    if (!this.#hasSettings && type !== TYPE.SETTINGS)
      throw new ConnectionError('PROTOCOL_ERROR', 'the first frame must be SETTINGS');
    if (type === TYPE.HEADERS || type === TYPE.CONTINUATION || this.#fieldBlocks.isIncomplete) {
      const block = this.#fieldBlocks.read(frame);
      if (block !== undefined) this.#onFieldBlock(block);
      return;
    }
    switch (type) {
      case TYPE.DATA:
        this.#onData(frame);
        break;
      case TYPE.WINDOW_UPDATE: {
        const target = streamId === 0 ? this.#sender : this.#findStream(streamId);
        target?.growWindow(payload.readInt32BE() & UINT31_MAX);
        break;
      }
      case TYPE.RST_STREAM:
        this.#findStream(streamId)?.close();
        break;
      case TYPE.PING:
        if (flags & FLAG.ACK) this.#onPingAnswer?.();
        // Copied, or each unsent reply could keep a whole chunk in memory.
        else this.#sender.answerPing(Buffer.from(payload));
        break;
      case TYPE.SETTINGS:
        if (!(flags & FLAG.ACK)) this.#onSettings(decodeSettings(payload));
        break;
      case TYPE.PUSH_PROMISE:
        throw new ConnectionError('PROTOCOL_ERROR', 'a client must not push');
      default:
      // PRIORITY and unknown types mean nothing here (§5.5), nor does GOAWAY without push (§6.8).
    }
  }

  #onFieldBlock({ streamId, endsStream, headers }: FieldBlock): void {
    if (streamId % 2 === 0) throw new ConnectionError('PROTOCOL_ERROR', 'client stream ids must be odd');
    if (streamId <= this.#lastOpenedId) {
      // Trailers, which must end the request (§8.1).
      const stream = this.#streams.get(streamId);
      if (endsStream) stream?.receiveEnd();
      else stream?.reset('PROTOCOL_ERROR');
      return;
    }
    this.#lastOpenedId = streamId;
    const stream = new FastStream(streamId, this.#sender, this.#onStreamClosed);
    // The client may repeat a refused stream, whatever it does (§8.7).
    if (this.#state !== 'open' || this.#streams.size >= STREAMS_MAX) stream.reset('REFUSED_STREAM');
    else if (headers === undefined) stream.reset('ENHANCE_YOUR_CALM');
    else {
      this.#lastAcceptedId = streamId;
      this.#streams.set(streamId, stream);
      stream.open(this.#onStream, headers);
      if (endsStream) stream.receiveEnd();
    }
  }

  #onData(frame: Frame): void {
    const { flags, streamId, payload } = frame;
    const data = extractContent(frame);
    const stream = this.#findStream(streamId);
    stream?.receiveData(data, payload.length);
    if (flags & FLAG.END_STREAM) stream?.receiveEnd();
    // The data of a closed stream counts as well (§6.9).
    this.#receivedBytes += payload.length;
    if (this.#receivedBytes < CONNECTION_WINDOW_BYTES / 2) return;
    this.#sendWindowUpdate(this.#receivedBytes);
    this.#receivedBytes = 0;
  }

  #onSettings(settings: ReadonlyMap<number, number>): void {
    this.#hasSettings = true;
    const windowBytes = settings.get(SETTING.INITIAL_WINDOW_SIZE);
    if (windowBytes !== undefined) this.#sender.initialWindowBytes = windowBytes;
    if (settings.has(SETTING.HEADER_TABLE_SIZE)) this.#sender.confirmTableSize();
    this.#sender.sendControl(TYPE.SETTINGS, FLAG.ACK, 0, NO_PAYLOAD);
  }

  /** Undefined for a closed stream, whose frames may still be on their way (§5.1). */
  #findStream(id: number): FastStream | undefined {
    if (id > this.#lastOpenedId || id % 2 === 0)
      throw new ConnectionError('PROTOCOL_ERROR', `stream ${id} has not been opened`);
    return this.#streams.get(id);
  }

  readonly #onStreamClosed = (id: number): void => {
    this.#streams.delete(id);
    if (this.#state === 'closing' && this.#streams.size === 0) this.#end();
  };

  #sendWindowUpdate(bytes: number): void {
    this.#sender.sendControl(TYPE.WINDOW_UPDATE, 0, 0, encodeUint32s(bytes));
  }

  /** Tells the client which of its streams may have had an effect (§6.8). */
  #sendGoaway(code: ErrorName, reason = ''): void {
    const payload = Buffer.concat([encodeUint32s(this.#lastAcceptedId, ERROR[code]), Buffer.from(reason)]);
    this.#sender.sendControl(TYPE.GOAWAY, 0, 0, payload);
  }

  #end(): void {
    this.#closeStreams();
    this.#sender.end();
    setTimeout(() => this.#socket.destroy(), LINGER_MS).unref();
  }

  #closeStreams(): void {
    this.#state = 'closed';
    for (const stream of this.#streams.values()) stream.close();
  }
}
