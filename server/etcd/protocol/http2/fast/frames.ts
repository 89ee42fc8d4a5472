/** The frames of HTTP/2: their layout (RFC 9113 §4.1), and what makes each well-formed (§6). */

export const TYPE = {
  DATA: 0x0,
  HEADERS: 0x1,
  PRIORITY: 0x2,
  RST_STREAM: 0x3,
  SETTINGS: 0x4,
  PUSH_PROMISE: 0x5,
  PING: 0x6,
  GOAWAY: 0x7,
  WINDOW_UPDATE: 0x8,
  CONTINUATION: 0x9,
} as const;

export const FLAG = { ACK: 0x1, END_STREAM: 0x1, END_HEADERS: 0x4, PADDED: 0x8, PRIORITY: 0x20 } as const;

/** §7. */
export const ERROR = {
  NO_ERROR: 0x0,
  PROTOCOL_ERROR: 0x1,
  FLOW_CONTROL_ERROR: 0x3,
  STREAM_CLOSED: 0x5,
  FRAME_SIZE_ERROR: 0x6,
  REFUSED_STREAM: 0x7,
  COMPRESSION_ERROR: 0x9,
  ENHANCE_YOUR_CALM: 0xb,
} as const;
export type ErrorName = keyof typeof ERROR;

export const FRAME_HEADER_BYTES = 9;
/** Every endpoint accepts this much (§4.2). This one neither asks for more, nor sends more. */
export const PAYLOAD_BYTES_MAX = 16_384;
/** The size of every flow-control window at the start (§6.9.2). */
export const DEFAULT_WINDOW_BYTES = 65_535;
/** The largest window, and the mask for a field whose first bit is reserved. */
export const UINT31_MAX = 0x7fff_ffff;

export interface Frame {
  readonly type: number;
  readonly flags: number;
  /** 0: the frame concerns the connection. */
  readonly streamId: number;
  readonly payload: Buffer;
}

/** A violation that ends the connection (§5.4.1). The client gets the message as debug data. */
export class ConnectionError extends Error {
  override readonly name = 'ConnectionError';
  readonly code: ErrorName;

  constructor(code: ErrorName, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

export function encodeFrameHeader(type: number, flags: number, streamId: number, length: number): Buffer {
  const header = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
  header.writeUInt32BE((length << 8) | type, 0);
  header[4] = flags;
  header.writeUInt32BE(streamId, 5);
  return header;
}

/** A payload of 32-bit integers, as RST_STREAM, WINDOW_UPDATE and GOAWAY have. */
export function encodeUint32s(...values: readonly number[]): Buffer {
  const payload = Buffer.allocUnsafe(4 * values.length);
  for (const [at, value] of values.entries()) payload.writeUInt32BE(value, 4 * at);
  return payload;
}

/** §3.4. */
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const EMPTY = Buffer.alloc(0);

/** Splits the bytes that a client sends into frames. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => void;
  #rest: Buffer = EMPTY;
  /** The size of the buffer that `#rest` is a part of. */
  #chunkBytes = 0;
  #hasPreface = false;

  constructor(onFrame: (frame: Frame) => void) {
    this.#onFrame = onFrame;
  }

  /** The memory that it keeps for frames that it has not passed on. */
  get heldBytes(): number {
    return this.#rest.length === 0 ? 0 : this.#chunkBytes;
  }

  /**
   * Passes on the frames that this chunk completes. Returns false if it has stopped after
   * `framesMax` of them; it goes on when it is called without a chunk. Throws `ConnectionError`.
   */
  read(chunk: Buffer = EMPTY, framesMax = Infinity): boolean {
    let bytes = this.#rest;
    if (chunk.length > 0) {
      bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk]);
      this.#chunkBytes = bytes.length;
    }
    let at = this.#hasPreface ? 0 : this.#skipPreface(bytes);
    let frameCount = 0;
    for (
      ;
      frameCount < framesMax && this.#hasPreface && at + FRAME_HEADER_BYTES <= bytes.length;
      frameCount += 1
    ) {
      const length = bytes.readUIntBE(at, 3);
      if (length > PAYLOAD_BYTES_MAX)
        throw new ConnectionError('FRAME_SIZE_ERROR', `a frame has more than ${PAYLOAD_BYTES_MAX} bytes`);
      const end = at + FRAME_HEADER_BYTES + length;
      if (end > bytes.length) break;
      const frame = {
        type: bytes.readUInt8(at + 3),
        flags: bytes.readUInt8(at + 4),
        streamId: bytes.readInt32BE(at + 5) & UINT31_MAX,
        payload: bytes.subarray(at + FRAME_HEADER_BYTES, end),
      };
      checkShape(frame);
      this.#onFrame(frame);
      at = end;
    }
    this.#rest = at === bytes.length ? EMPTY : bytes.subarray(at);
    return frameCount < framesMax;
  }

  /** Returns the offset of the first frame, or 0 while the preface is incomplete. */
  #skipPreface(bytes: Buffer): number {
    if (bytes.length < PREFACE.length) return 0;
    if (!PREFACE.equals(bytes.subarray(0, PREFACE.length)))
      throw new ConnectionError('PROTOCOL_ERROR', 'the connection does not start with the preface');
    this.#hasPreface = true;
    return PREFACE.length;
  }
}

interface Shape {
  /** What a frame of this type concerns; absent: either. */
  readonly scope?: 'stream' | 'connection';
  readonly fits?: (length: number, flags: number) => boolean;
}

const SHAPES: Readonly<Record<number, Shape>> = {
  [TYPE.DATA]: { scope: 'stream' },
  [TYPE.HEADERS]: { scope: 'stream' },
  [TYPE.PRIORITY]: { scope: 'stream', fits: (length) => length === 5 },
  [TYPE.RST_STREAM]: { scope: 'stream', fits: (length) => length === 4 },
  [TYPE.SETTINGS]: {
    scope: 'connection',
    fits: (length, flags) => (flags & FLAG.ACK ? length === 0 : length % 6 === 0),
  },
  [TYPE.PING]: { scope: 'connection', fits: (length) => length === 8 },
  [TYPE.GOAWAY]: { scope: 'connection', fits: (length) => length >= 8 },
  [TYPE.WINDOW_UPDATE]: { fits: (length) => length === 4 },
  [TYPE.CONTINUATION]: { scope: 'stream' },
};

function checkShape({ type, flags, streamId, payload }: Frame): void {
  const { scope, fits } = SHAPES[type] ?? {};
  if (scope !== undefined && scope !== (streamId === 0 ? 'connection' : 'stream'))
    throw new ConnectionError(
      'PROTOCOL_ERROR',
      `a frame of type ${type} is not allowed on stream ${streamId}`,
    );
  if (fits?.(payload.length, flags) === false)
    throw new ConnectionError(
      'FRAME_SIZE_ERROR',
      `a frame of type ${type} can't have ${payload.length} bytes`,
    );
}

/** The payload of DATA or HEADERS without padding and priority (§6.1, §6.2). */
export function extractContent({ type, flags, payload }: Frame): Buffer {
  const isPadded = (flags & FLAG.PADDED) !== 0;
  const hasPriority = type === TYPE.HEADERS && (flags & FLAG.PRIORITY) !== 0;
  if (!isPadded && !hasPriority) return payload;
  const start = (isPadded ? 1 : 0) + (hasPriority ? 5 : 0);
  const end = payload.length - (isPadded ? (payload[0] ?? 0) : 0);
  if (end < start) throw new ConnectionError('PROTOCOL_ERROR', 'a frame is shorter than its padding');
  return payload.subarray(start, end);
}
