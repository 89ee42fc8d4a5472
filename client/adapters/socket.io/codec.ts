/**
 * Turns messages into values, and back. A value is a line of JSON, as Socket.IO sends it to
 * browsers, so that `toJSON` hides the same fields everywhere. Bytes follow the line as they are.
 */

import { randomUUID } from 'node:crypto';
import { codecs } from '../../codec.js';
import { createError } from '../../errors.js';
import { getTag } from '../../json.js';
import { TYPES, type Envelope, type Message, type Part } from './messages.js';

/** The default of `limits.valueBytes`. A longer message travels in parts. */
const VALUE_BYTES_MAX = 2 ** 20;
const PART_BYTES = VALUE_BYTES_MAX / 2;
const MESSAGE_BYTES_MAX = 128 * 2 ** 20;
/**
 * How long the next part may take: as long as the history lasts by default. That a sender is gone
 * does not tell, since the end of its lease may overtake its last parts.
 */
const PART_WAIT_MS = 600_000;

/** Bytes become `BYTES` and their length. Text that could be taken for that gets `TEXT`. */
const [MARK, BYTES, TEXT] = ['\0', '\0b', '\0t'];

/** Returns the values to publish, in their order. */
export function encodeMessage(message: Message): Buffer[] {
  const whole = encodeValue(message);
  if (whole.length <= VALUE_BYTES_MAX) return [whole];
  if (whole.length > MESSAGE_BYTES_MAX)
    throw createError({
      code: 'too-large',
      message: `a Socket.IO message is ${whole.length} bytes, but the limit is ${MESSAGE_BYTES_MAX}; send smaller messages`,
    });
  const { uid, nsp } = message;
  const id = randomUUID();
  const count = Math.ceil(whole.length / PART_BYTES);
  return Array.from({ length: count }, (_, index) => {
    const bytes = whole.subarray(index * PART_BYTES, (index + 1) * PART_BYTES);
    return encodeValue({ uid, nsp, type: TYPES.part, data: { id, index, count, bytes } });
  });
}

/** Decodes the values of one subscription. The parts of several senders may be interleaved. */
export class MessageDecoder {
  /** The parts so far, by the id of their message. */
  readonly #unfinished = new Map<string, { readonly parts: Uint8Array[]; readonly timer: NodeJS.Timeout }>();

  /** Returns undefined until a message is complete. A message that lacks a part is dropped. */
  decode(value: Uint8Array): Message | undefined {
    const message = decodeValue(value);
    if (message.type !== TYPES.part) return message;
    const { id, index, count, bytes } = message.data;
    const parts = this.#take(id);
    if (parts.length !== index) return undefined;
    parts.push(bytes);
    if (parts.length === count) return this.decode(Buffer.concat(parts));
    this.#unfinished.set(id, { parts, timer: setTimeout(() => this.#take(id), PART_WAIT_MS).unref() });
    return undefined;
  }

  #take(id: string): Uint8Array[] {
    const unfinished = this.#unfinished.get(id);
    this.#unfinished.delete(id);
    clearTimeout(unfinished?.timer);
    return unfinished?.parts ?? [];
  }
}

function encodeValue(message: Message | (Envelope & Part)): Buffer {
  const attachments: Uint8Array[] = [];
  const json = JSON.stringify(message, (_, given: unknown) => {
    if (typeof given === 'string') return given.startsWith(MARK) ? TEXT + given : given;
    const value = toPlainBytes(given);
    if (!(value instanceof Uint8Array)) return withoutBuffers(value);
    attachments.push(value);
    return BYTES + String(value.length);
  });
  return Buffer.concat([Buffer.from(`${json}\n`), ...attachments]);
}

/** Returns binary data as a `Uint8Array` on the same memory, and any other value as it is. */
function toPlainBytes(value: unknown): unknown {
  if (typeof value === 'object' && getTag(value) === 'ArrayBuffer')
    return new Uint8Array(value as ArrayBuffer);
  return ArrayBuffer.isView(value) ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength) : value;
}

/**
 * `JSON.stringify` calls `toJSON` before its replacer, and that of a `Buffer` creates an array with
 * eight bytes of heap for each byte. So an object's buffers are replaced before their turn.
 */
function withoutBuffers(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (!Object.values(value).some((item) => Buffer.isBuffer(item))) return value;
  if (Array.isArray(value)) return value.map(toPlainBytes);
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, toPlainBytes(item)]));
}

function decodeValue(bytes: Uint8Array): Message | (Envelope & Part) {
  let at = bytes.indexOf(0x0a) + 1;
  return JSON.parse(codecs.string.decode(bytes.subarray(0, at)), (_, value: unknown) => {
    if (typeof value !== 'string' || !value.startsWith(MARK)) return value;
    if (value.startsWith(TEXT)) return value.slice(TEXT.length);
    return Buffer.from(bytes.subarray(at, (at += Number(value.slice(BYTES.length)))));
  }) as Message | (Envelope & Part);
}
