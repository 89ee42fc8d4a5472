/** Raw connections to a node of a test, which send what they are told, and read only if asked. */

import { connect, type Socket } from 'node:net';
import { parseAddress } from '../../../configs/address.js';
import { FLAG, PAYLOAD_BYTES_MAX, PREFACE, TYPE } from '../../../server/etcd/protocol/http2/fast/frames.js';
import { encodeFieldBlock } from '../../../server/etcd/protocol/http2/fast/hpack/encoder.js';
import { SETTING } from '../../../server/etcd/protocol/http2/fast/settings.js';
import { frameOf, headers, settings } from '../etcd/transport/frame-client.js';

/** A node may stop reading a connection for good. */
const STALL_MS = 15_000;
const MARK = Buffer.from('handled?');
const PIECE_BYTES = 256 * 1024;
/** Below the backlog of a port, beyond which the kernel delays a connection by a second. */
const CONNECTING_MAX = 100;

export class Flood {
  readonly #sockets: Socket[] = [];

  get closedCount(): number {
    return this.#sockets.filter(({ destroyed }) => destroyed).length;
  }

  /** Opens a connection, and resolves when the node has taken the bytes, or takes no more. */
  async send(address: string, parts: readonly Buffer[], { isReading = false } = {}): Promise<void> {
    const socket = connect(parseAddress(address)).on('error', () => undefined);
    this.#sockets.push(socket);
    if (isReading) socket.resume();
    else socket.pause();
    await new Promise((resolve) => socket.once('connect', resolve).once('close', resolve));
    for (const part of parts)
      for (let at = 0; at < part.length; at += PIECE_BYTES)
        if (!(await write(socket, part.subarray(at, at + PIECE_BYTES)))) return;
  }

  /** Like `send` for HTTP/2, but resolves only when the node has handled the frames, or hung up. */
  async sendAndPing(address: string, parts: readonly Buffer[]): Promise<void> {
    const sent = this.send(address, [...parts, frameOf(TYPE.PING, 0, 0, MARK)], { isReading: true });
    const socket = this.#sockets.at(-1)!;
    let tail = Buffer.alloc(0);
    const handled = new Promise((resolve) =>
      socket.once('close', resolve).on('data', (chunk: Buffer) => {
        tail = Buffer.concat([tail.subarray(-MARK.length), chunk]);
        if (tail.includes(MARK)) resolve(undefined);
      }),
    );
    await Promise.all([sent, handled]);
  }

  async sendMany(count: number, ...what: Parameters<Flood['send']>): Promise<void> {
    for (let left = Math.ceil(count); left > 0; left -= CONNECTING_MAX)
      await Promise.all(Array.from({ length: Math.min(left, CONNECTING_MAX) }, () => this.send(...what)));
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }
}

function write(socket: Socket, bytes: Buffer): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, STALL_MS, false);
    socket.write(bytes, (error) => {
      clearTimeout(timer);
      resolve(!(error instanceof Error));
    });
  });
}

export function repeat(count: number, bytes: Buffer | string): Buffer {
  return Buffer.alloc(Math.ceil(count) * bytes.length, bytes);
}

/** The start of HTTP/2, by a client whose streams take no data. */
export const NO_WINDOW = Buffer.concat([PREFACE, settings([SETTING.INITIAL_WINDOW_SIZE, 0])]);

/** A field that is added to the dynamic table, where the next block finds it as `NEWEST_FIELD`. */
export function indexedField(name: string, value: string): Buffer {
  const encodeString = (text: string): Buffer => encodeFieldBlock({ x: text }).subarray(3);
  return Buffer.concat([Buffer.of(0x40), encodeString(name), encodeString(value)]);
}
export const NEWEST_FIELD = Buffer.of(0xbe);

export function callBlock(method: string, more: Readonly<Record<string, string>> = {}): Buffer {
  const pseudo = { ':method': 'POST', ':scheme': 'http', ':authority': 'node', ':path': `/${method}` };
  return encodeFieldBlock({ ...pseudo, 'content-type': 'application/grpc', ...more });
}

export function dataFrames(id: number, bytes: Buffer, endsStream: boolean): Buffer {
  const frames = [];
  for (let at = 0; at < bytes.length; at += PAYLOAD_BYTES_MAX) {
    const flags = endsStream && at + PAYLOAD_BYTES_MAX >= bytes.length ? FLAG.END_STREAM : 0;
    frames.push(frameOf(TYPE.DATA, flags, id, bytes.subarray(at, at + PAYLOAD_BYTES_MAX)));
  }
  return Buffer.concat(frames);
}

/** The frames of the streams 1, 3, 5 and so on. */
export function streams(count: number, framesOf: (id: number) => readonly Buffer[]): Buffer {
  return Buffer.concat(Array.from({ length: Math.ceil(count) }, (_, at) => framesOf(2 * at + 1)).flat());
}

/** Calls with the same headers, and the same complete request. */
export function calls(count: number, block: Buffer, request: Buffer): Buffer {
  return streams(count, (id) => [headers(id, 0, block), dataFrames(id, request, true)]);
}
