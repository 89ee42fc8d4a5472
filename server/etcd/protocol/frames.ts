/** The framing of gRPC messages: compressed flag (1), length (4), message. */

import type { BodyBudget } from '../../http/body.js';
import { EtcdError } from './status.js';

export const PREFIX_BYTES = 5;
/** The limit for each message of a request stream: those have few keys, and no value. */
const STREAMED_BYTES_MAX = 64 * 1024;

export function frame(message: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  bytes.writeUInt32BE(message.length, 1);
  bytes[0] = 0;
  bytes.set(message, PREFIX_BYTES);
  return bytes;
}

/** The first message, or undefined if it is incomplete. */
export function firstMessage(bytes: Buffer, bytesMax = Infinity): Buffer | undefined {
  if (bytes.length < PREFIX_BYTES) return undefined;
  if (bytes[0] !== 0) throw new EtcdError('UNIMPLEMENTED', 'quorumkv: messages must not be compressed');
  const length = bytes.readUInt32BE(1);
  if (length > bytesMax) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: request is too large');
  return bytes.length < PREFIX_BYTES + length
    ? undefined
    : bytes.subarray(PREFIX_BYTES, PREFIX_BYTES + length);
}

/**
 * The messages of a stream, as soon as each is complete. Throws `EtcdError`.
 *
 * @param bodies is charged for incomplete messages
 */
export async function* messagesOf(
  chunks: AsyncIterable<Buffer>,
  bodies: BodyBudget,
): AsyncGenerator<Buffer, void> {
  let held: Buffer = Buffer.alloc(0);
  const hold = (bytes: Buffer): void => {
    bodies.heldBytes += bytes.length - held.length;
    held = bytes;
  };
  try {
    for await (const chunk of chunks) {
      hold(Buffer.concat([held, chunk]));
      for (let message; (message = firstMessage(held, STREAMED_BYTES_MAX)) !== undefined;) {
        hold(held.subarray(PREFIX_BYTES + message.length));
        yield message;
      }
      if (bodies.heldBytes > bodies.bytesMax)
        throw new EtcdError('RESOURCE_EXHAUSTED', 'etcdserver: too many requests');
    }
  } finally {
    hold(Buffer.alloc(0));
  }
}
