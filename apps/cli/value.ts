/** Values on the command line: text if they are UTF-8, else bytes. */

import { codecs, type Codec } from 'quorumkv-client';
import { messageOf } from '../../configs/problem.js';
import type { WireValue } from '../../api/types.js';

export type Value = string | Uint8Array;

/** Preserves bytes that are not UTF-8. */
export const valueCodec: Codec<Value> = {
  encode: (value) => (typeof value === 'string' ? codecs.string.encode(value) : value),
  decode(bytes) {
    try {
      return codecs.string.decode(bytes);
    } catch {
      return bytes;
    }
  },
};

/** The value as fields in JSON, as in the HTTP API. */
export function wireValue(value: Value): WireValue {
  return typeof value === 'string' ? { value } : { valueBase64: Buffer.from(value).toString('base64') };
}

/** Parses JSON. `prefix` starts the error message. */
export function parseJson(text: string, prefix: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new Error(`${prefix}not JSON: ${messageOf(error)}`, { cause: error });
  }
}
