/** The payload of SETTINGS (RFC 9113 §6.5). */

import { HEADER_LIST_BYTES_MAX, STREAMS_MAX, STREAM_WINDOW_BYTES } from '../http2.js';
import { ConnectionError, PAYLOAD_BYTES_MAX, UINT31_MAX } from './frames.js';

export const SETTING = {
  HEADER_TABLE_SIZE: 0x1,
  ENABLE_PUSH: 0x2,
  MAX_CONCURRENT_STREAMS: 0x3,
  INITIAL_WINDOW_SIZE: 0x4,
  MAX_FRAME_SIZE: 0x5,
  MAX_HEADER_LIST_SIZE: 0x6,
} as const;

const SETTING_BYTES = 6;

export const SERVER_SETTINGS = encodeSettings([
  [SETTING.MAX_CONCURRENT_STREAMS, STREAMS_MAX],
  [SETTING.INITIAL_WINDOW_SIZE, STREAM_WINDOW_BYTES],
  [SETTING.MAX_HEADER_LIST_SIZE, HEADER_LIST_BYTES_MAX],
]);

export function encodeSettings(settings: readonly (readonly [id: number, value: number])[]): Buffer {
  const payload = Buffer.alloc(settings.length * SETTING_BYTES);
  for (const [at, [id, value]] of settings.entries()) {
    payload.writeUInt16BE(id, at * SETTING_BYTES);
    payload.writeUInt32BE(value, at * SETTING_BYTES + 2);
  }
  return payload;
}

/** The values by identifier; the last one counts. Throws `ConnectionError` (§6.5.2). */
export function decodeSettings(payload: Buffer): ReadonlyMap<number, number> {
  const settings = new Map<number, number>();
  for (let at = 0; at < payload.length; at += SETTING_BYTES) {
    const [id, value] = [payload.readUInt16BE(at), payload.readUInt32BE(at + 2)];
    if (id === SETTING.ENABLE_PUSH && value > 1)
      throw new ConnectionError('PROTOCOL_ERROR', `ENABLE_PUSH can't be ${value}`);
    if (id === SETTING.INITIAL_WINDOW_SIZE && value > UINT31_MAX)
      throw new ConnectionError('FLOW_CONTROL_ERROR', `INITIAL_WINDOW_SIZE can't be ${value}`);
    if (id === SETTING.MAX_FRAME_SIZE && (value < PAYLOAD_BYTES_MAX || value >= 2 ** 24))
      throw new ConnectionError('PROTOCOL_ERROR', `MAX_FRAME_SIZE can't be ${value}`);
    settings.set(id, value);
  }
  return settings;
}
