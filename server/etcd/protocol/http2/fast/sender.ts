/**
 * Everything that a connection sends. The frames of one turn of the event loop leave in one write.
 * Streams take turns frame by frame, so that a small response never waits for a large one.
 */

import type { Socket } from 'node:net';
import { unshare } from '../../../../../raft/unshare.js';
import { type Account, BUFFER_OVERHEAD_BYTES, Charge } from '../../../../common/memory-budget.js';
import type { Fields } from '../http2.js';
import {
  ConnectionError,
  DEFAULT_WINDOW_BYTES,
  FLAG,
  TYPE,
  UINT31_MAX,
  encodeFrameHeader,
} from './frames.js';
import { TABLE_SIZE_UPDATE, encodeFieldBlock } from './hpack/encoder.js';

/** A write ends with the frame that reaches this size; the rest waits for a later turn. */
export const WRITE_BYTES_MAX = 256 * 1024;
/** Replies that wait for a client which sends, but does not read (RFC 9113 §10.5). */
export const CONTROL_FRAMES_MAX = 100_000;

/** How long the answer to a ping waits for other frames. */
const PING_DELAY_MS = 5;

/** What a stream waits for after its turn: more to send, another turn, or a window (§5.2). */
export type Awaited = 'data' | 'turn' | 'stream-window' | 'connection-window';

export interface Sendable {
  /** Adds its next frames, at most one of them DATA, to the current write. */
  takeTurn(): Awaited;
}

export class Sender {
  readonly #socket: Socket;
  /** The frames that wait here and in the socket. */
  readonly #charge: Charge;
  #chunks: Uint8Array[] = [];
  #byteCount = 0;
  #controlFrameCount = 0;
  #isFlushScheduled = false;
  #pingTimer: NodeJS.Timeout | undefined;
  #owesTableSizeUpdate = false;
  #windowBytes = DEFAULT_WINDOW_BYTES;
  #initialWindowBytes = DEFAULT_WINDOW_BYTES;
  /** The streams that have something to send, in the order of their arrival. */
  readonly #waiting = {
    turn: new Set<Sendable>(),
    'stream-window': new Set<Sendable>(),
    'connection-window': new Set<Sendable>(),
  };

  constructor(socket: Socket, account: Account) {
    this.#charge = new Charge(account);
    this.#socket = socket.on('drain', () => this.#scheduleFlush());
  }

  /** How much DATA the client accepts on all streams together (§6.9.1). */
  get windowBytes(): number {
    return this.#windowBytes;
  }

  /** Whether no stream can send before the client has read more. */
  get isBlocked(): boolean {
    return this.#windowBytes === 0 || this.#socket.writableNeedDrain;
  }

  /** The window of a stream before any DATA or WINDOW_UPDATE (§6.9.2). */
  get initialWindowBytes(): number {
    return this.#initialWindowBytes;
  }

  set initialWindowBytes(bytes: number) {
    this.#initialWindowBytes = bytes;
    for (const stream of this.#waiting['stream-window']) this.schedule(stream);
  }

  growWindow(bytes: number): void {
    if (bytes === 0) throw new ConnectionError('PROTOCOL_ERROR', 'a window increment must not be 0');
    this.#windowBytes += bytes;
    if (this.#windowBytes > UINT31_MAX)
      throw new ConnectionError('FLOW_CONTROL_ERROR', 'the flow-control window overflowed');
    if (this.#waiting['connection-window'].size > 0) this.#scheduleFlush();
  }

  /** To be called when the client sets HEADER_TABLE_SIZE (§4.3.1). */
  confirmTableSize(): void {
    this.#owesTableSizeUpdate = true;
  }

  /** Gives the stream a turn in the next write. */
  schedule(stream: Sendable): void {
    if (this.#waiting['connection-window'].has(stream)) return;
    this.#waiting['stream-window'].delete(stream);
    this.#waiting.turn.add(stream);
    this.#scheduleFlush();
  }

  forget(stream: Sendable): void {
    this.#waiting.turn.delete(stream);
    this.#waiting['stream-window'].delete(stream);
    this.#waiting['connection-window'].delete(stream);
  }

  /** Whether the client has left more frames unread than it may. */
  get isFlooded(): boolean {
    return this.#controlFrameCount > CONTROL_FRAMES_MAX;
  }

  /** To be called after a client's frames were handled, since they may have caused replies. */
  updateCharge(): void {
    const queuedBytes = this.#byteCount + this.#chunks.length * BUFFER_OVERHEAD_BYTES;
    // Less than the socket's high-water mark counts as part of the connection.
    this.#charge.set(queuedBytes + (this.#socket.writableNeedDrain ? this.#socket.writableLength : 0));
  }

  /** Queues a frame that needs neither a turn nor a window. */
  sendControl(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.#controlFrameCount += 1;
    this.#add(type, flags, streamId, [payload], payload.length);
    this.#scheduleFlush();
  }

  /**
   * Go's client pings after every response, to estimate the bandwidth. An answer in a write of its
   * own would double the system calls on both sides, so it waits briefly for the next response.
   */
  answerPing(payload: Uint8Array): void {
    this.#controlFrameCount += 1;
    this.#add(TYPE.PING, FLAG.ACK, 0, [payload], payload.length);
    this.#pingTimer ??= setTimeout(() => {
      this.#pingTimer = undefined;
      this.#scheduleFlush();
    }, PING_DELAY_MS);
  }

  /** For a stream during its turn. */
  addFields(streamId: number, fields: Fields, flags: number): void {
    let block = encodeFieldBlock(fields);
    if (this.#owesTableSizeUpdate) block = Buffer.concat([TABLE_SIZE_UPDATE, block]);
    this.#owesTableSizeUpdate = false;
    this.#add(TYPE.HEADERS, flags | FLAG.END_HEADERS, streamId, [block], block.length);
  }

  /** For a stream during its turn. */
  addData(streamId: number, chunks: readonly Uint8Array[], length: number): void {
    this.#windowBytes -= length;
    this.#add(TYPE.DATA, 0, streamId, chunks, length);
  }

  /** Writes the frames that are queued, and nothing after them. */
  end(): void {
    if (this.#socket.writable) this.#socket.end(this.#takeBytes());
  }

  #add(type: number, flags: number, streamId: number, payload: readonly Uint8Array[], length: number): void {
    const header = encodeFrameHeader(type, flags, streamId, length);
    this.#chunks.push(header);
    for (const chunk of payload) this.#chunks.push(chunk);
    this.#byteCount += header.length + length;
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    setImmediate(() => this.#flush());
  }

  #flush(): void {
    const socket = this.#socket;
    const { turn, 'connection-window': blocked } = this.#waiting;
    // While the socket is full, responses stay with their streams, whose writers then wait.
    const isWritable = socket.writable && !socket.writableNeedDrain;
    if (isWritable) {
      this.#giveTurns(blocked);
      this.#giveTurns(turn);
      if (this.#byteCount > 0) socket.write(this.#takeBytes());
    }
    this.updateCharge();
    this.#isFlushScheduled = false;
    if (isWritable && (turn.size > 0 || (blocked.size > 0 && this.#windowBytes > 0))) this.#scheduleFlush();
  }

  /** A stream that wants another turn joins the end of the queue, and is reached again. */
  #giveTurns(queue: Set<Sendable>): void {
    const needsWindow = queue === this.#waiting['connection-window'];
    for (const stream of queue) {
      if (this.#byteCount >= WRITE_BYTES_MAX || (needsWindow && this.#windowBytes === 0)) return;
      queue.delete(stream);
      const awaited = stream.takeTurn();
      if (awaited !== 'data') this.#waiting[awaited].add(stream);
    }
  }

  #takeBytes(): Buffer {
    const bytes = Buffer.concat(this.#chunks, this.#byteCount);
    this.#chunks = [];
    this.#byteCount = 0;
    this.#controlFrameCount = 0;
    // Behind unsent bytes, they may wait for long.
    return this.#socket.writableLength > 0 ? unshare(bytes) : bytes;
  }
}
