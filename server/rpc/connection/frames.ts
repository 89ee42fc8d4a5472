/**
 * Frames consist of JSON in UTF-8, and optional raw bytes that belong to it. They start with four
 * unsigned 32-bit big-endian numbers: the CRC-32 of everything from the next number to the end of
 * the text, the length of the text, that of the attached bytes, and their CRC-32. The 16-bit
 * checksum of TCP misses one in some ten thousand damaged segments, and this data ends up in logs.
 */

import { crc32 } from 'node:zlib';
import { utf8At } from '../../../api/pipeline-codec.js';
import { extendChecksum } from '../../../persistence/records.js';
import { BUFFER_OVERHEAD_BYTES } from '../../common/memory-budget.js';

const HEADER_BYTES = 16;
/** The first checksum covers everything after it. */
const CHECKSUM_BYTES = 4;

/** The data can't be parsed any further, so the connection must be closed. */
export class FrameError extends Error {
  override readonly name = 'FrameError';
}

/** Bytes to send after the JSON of a call, in parts. They must not be changed any more. */
export type Attached = readonly Uint8Array[];

/** The beginning of a frame, which the attached bytes follow. */
export function encodeFrame(text: string, attached: Attached): Buffer {
  const textBytes = Buffer.byteLength(text);
  const frame = Buffer.allocUnsafe(HEADER_BYTES + textBytes);
  frame.write(text, HEADER_BYTES);
  frame.writeUInt32BE(textBytes, 4);
  frame.writeUInt32BE(bytesIn(attached), 8);
  frame.writeUInt32BE(attached.reduce(extendChecksum, 0), 12);
  frame.writeUInt32BE(crc32(frame.subarray(CHECKSUM_BYTES)), 0);
  return frame;
}

export function bytesIn(attached: Attached): number {
  return attached.reduce((sum, part) => sum + part.length, 0);
}

export interface FrameParser {
  /**
   * Parses received data, and passes on every complete frame, in order. Throws `FrameError` as soon
   * as a header announces a frame that is too long, and for a wrong checksum.
   */
  push(chunk: Buffer): void;
  /** Whether the beginning of a frame was received, and not yet its end. */
  isWithinFrame(): boolean;
  /** The memory that the beginning of that frame takes. */
  heldBytes(): number;
}

/**
 * Receives the text of a frame, or undefined if it is not UTF-8, and the attached bytes: a slice of
 * the received data, which may contain other frames.
 */
export type OnFrame = (text: string | undefined, attached: Buffer) => void;

/**
 * Chunks of an incomplete frame are kept and joined once, when the last one has arrived, so that
 * the work is linear in the size.
 */
export function createFrameParser(frameBytesMax: number, onFrame: OnFrame): FrameParser {
  let pieces: Buffer[] = [];
  /** The total length of `pieces`. */
  let held = 0;
  /** The length up to which nothing can be parsed. */
  let needed = HEADER_BYTES;

  /** Passes on the complete frames in `buffer`, and returns the rest. */
  function parse(buffer: Buffer): Buffer {
    let rest = buffer;
    for (;;) {
      needed = HEADER_BYTES;
      if (rest.length < needed) return rest;
      const textBytes = rest.readUInt32BE(4);
      const attachedBytes = rest.readUInt32BE(8);
      const bytes = textBytes + attachedBytes;
      if (bytes > frameBytesMax) {
        throw new FrameError(`a frame of ${bytes} bytes exceeds the limit of ${frameBytesMax}`);
      }
      needed += bytes;
      if (rest.length < needed) return rest;
      const textEnd = HEADER_BYTES + textBytes;
      const attached = rest.subarray(textEnd, needed);
      if (crc32(rest.subarray(CHECKSUM_BYTES, textEnd)) !== rest.readUInt32BE(0)) throw checksumError();
      if (crc32(attached) !== rest.readUInt32BE(12)) throw checksumError();
      const text = utf8At(rest, HEADER_BYTES, textEnd);
      rest = rest.subarray(needed);
      onFrame(text, attached);
    }
  }

  return {
    push(chunk) {
      pieces.push(chunk);
      held += chunk.length;
      if (held < needed) return;
      const rest = parse(pieces.length === 1 ? chunk : Buffer.concat(pieces, held));
      pieces = rest.length === 0 ? [] : [rest];
      held = rest.length;
    },
    isWithinFrame: () => held > 0,
    heldBytes: () => held + pieces.length * BUFFER_OVERHEAD_BYTES,
  };
}

function checksumError(): FrameError {
  return new FrameError('a frame was damaged in transit: its checksum does not match');
}
