/**
 * Log entries, commands and snapshot chunks on the wire. Their `data` is either base64 in the JSON,
 * or the number of attached bytes that it takes.
 */

import { z } from 'zod';
import { decodeConfiguration } from '../../../membership/configuration.js';
import type { Entry } from '../../../raft/entry.js';
import { invalidParams } from '../connection/errors.js';

/** Zod's `int` allows only safe integers: beyond 2^53, two terms could look equal. */
export const counter = z.int().nonnegative();

export const dataSchema = z.union([z.string(), counter]);

type WireData = z.infer<typeof dataSchema>;

export const entrySchema = z.strictObject({
  index: counter,
  term: counter,
  type: z.enum(['command', 'noop', 'configuration']),
  data: dataSchema,
});

/**
 * Decodes base64; undefined if it is invalid. Node.js skips invalid characters, which makes the
 * result too short.
 */
function decodeBase64(base64: string): Buffer | undefined {
  if (base64.length % 4 !== 0) return undefined;
  const padding = base64.endsWith('==') ? 2 : base64.endsWith('=') ? 1 : 0;
  const bytes = Buffer.from(base64, 'base64');
  return bytes.length === (base64.length / 4) * 3 - padding ? bytes : undefined;
}

/** Reads the `data` of a call, in order. Throws -32602, which names the field. */
export class DataReader {
  /** The attached bytes that were not read yet; undefined for `POST /rpc`, which has none. */
  #left: Buffer | undefined;

  constructor(attached: Buffer | undefined) {
    // What is read may be kept, and would retain all that was received together with it.
    const isAlone = attached !== undefined && attached.length * 2 > attached.buffer.byteLength;
    this.#left = isAlone ? attached : attached && Buffer.from(attached);
  }

  read(data: WireData, field: string): Buffer {
    if (typeof data === 'number' && this.#left !== undefined) {
      const left = this.#left;
      if (data > left.length) throw invalidParams(field, `only ${left.length} attached bytes remain`);
      this.#left = left.subarray(data);
      return left.subarray(0, data);
    }
    const bytes = typeof data === 'string' ? decodeBase64(data) : undefined;
    if (bytes === undefined) throw invalidParams(field, 'must be base64');
    return bytes;
  }

  /** Throws if attached bytes are left. */
  end(field: string): void {
    const bytes = this.#left?.length ?? 0;
    if (bytes > 0) throw invalidParams(field, `${bytes} attached bytes were not used`);
  }
}

interface WireEntries {
  readonly term: number;
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly z.infer<typeof entrySchema>[];
}

/**
 * The entries of an AppendEntries. Throws -32602 unless they follow `prevIndex` without a gap, with
 * terms that never decrease and never exceed the sender's. No leader sends anything else (§5.3),
 * and the log could not store it.
 */
export function decodeEntries(
  { term, prevIndex, prevTerm, entries }: WireEntries,
  attached: Buffer | undefined,
): Entry[] {
  if (prevTerm > term) throw invalidParams('prevTerm', `must not be above term ${term}`);
  let last = prevTerm;
  const reader = new DataReader(attached);
  const decoded = entries.map((entry, i): Entry => {
    const at = `entries.${i}`;
    if (entry.index !== prevIndex + 1 + i) throw invalidParams(`${at}.index`, `must be ${prevIndex + 1 + i}`);
    if (entry.term < last || entry.term > term)
      throw invalidParams(`${at}.term`, `must be between ${last} and ${term}`);
    last = entry.term;
    const data = reader.read(entry.data, `${at}.data`);
    if (entry.type === 'configuration') checkConfiguration(data, `${at}.data`);
    return { index: entry.index, term: entry.term, type: entry.type, data };
  });
  reader.end('entries');
  return decoded;
}

/**
 * The core uses a configuration as soon as it is in the log, so an invalid one must not get there.
 */
function checkConfiguration(data: Buffer, field: string): void {
  try {
    decodeConfiguration(data);
  } catch {
    throw invalidParams(field, 'must be a configuration');
  }
}
