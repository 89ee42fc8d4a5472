/** Reads the keys of an etcd cluster through its v3 JSON gateway, as JSON lines for `kv import`. */

import { got } from 'got';
import { z } from 'zod';
import { keyFromBytes } from '../../api/byte-keys.js';
import { tryParseJson } from '../http.js';
import { jsonLine } from '../output.js';

const PAGE_KEYS = 500;
const STALL_MS_MAX = 300_000;
const EVERY_KEY = { key: 'AA==', range_end: 'AA==' };

const rangeResponse = z.object({
  header: z.object({ revision: z.string() }),
  kvs: z
    .array(z.object({ key: z.base64(), value: z.base64().default(''), lease: z.string().optional() }))
    .default([]),
  more: z.boolean().default(false),
});
const authenticateResponse = z.object({ token: z.string() });
const errorResponse = z.object({ message: z.string() });

/**
 * Yields all keys at one revision, except those attached to a lease: their owners will recreate
 * them.
 *
 * @param address `http://host:2379`, with `user:password@` before the host if etcd requires
 * authentication
 */
export async function* etcdEntries(address: string, signal: AbortSignal): AsyncGenerator<Buffer, void> {
  const url = addressOf(address);
  const { username, password } = url;
  const headers: Record<string, string> = { 'Content-Type': 'application/json' };
  const post = async <T>(path: string, body: object, schema: z.ZodType<T>): Promise<T> => {
    const response = await got
      .post(new URL(path, url.origin), {
        retry: { limit: 0 },
        throwHttpErrors: false,
        timeout: { socket: STALL_MS_MAX },
        headers,
        signal,
        body: JSON.stringify(body),
      })
      .catch((error: unknown) => {
        signal.throwIfAborted();
        throw new Error(`${url.origin} does not respond; give the client URL of an etcd member`, {
          cause: error,
        });
      });
    const text = response.body;
    if (response.ok) return schema.parse(JSON.parse(text));
    const parsed = errorResponse.safeParse(tryParseJson(text));
    throw new Error(`${url.origin}: ${parsed.success ? parsed.data.message : `HTTP ${response.statusCode}`}`);
  };
  if (username !== '') {
    const login = { name: decodeURIComponent(username), password: decodeURIComponent(password) };
    headers['Authorization'] = (await post('/v3/auth/authenticate', login, authenticateResponse)).token;
  }
  let revision: string | undefined;
  let key = EVERY_KEY.key;
  for (let more = true; more;) {
    const page = await post('/v3/kv/range', { ...EVERY_KEY, key, revision, limit: PAGE_KEYS }, rangeResponse);
    revision ??= page.header.revision;
    for (const { key: bytes, value: valueBase64, lease } of page.kvs)
      if (lease === undefined)
        yield Buffer.from(jsonLine({ key: keyFromBytes(Buffer.from(bytes, 'base64')), valueBase64 }));
    const last = page.kvs.at(-1);
    more = page.more && last !== undefined;
    if (last !== undefined) key = Buffer.from(`${atob(last.key)}\0`, 'latin1').toString('base64');
  }
}

function addressOf(address: string): URL {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url?.protocol === 'http:' || url?.protocol === 'https:') return url;
  throw new Error(`${address} is not an etcd URL; use the form http://host:2379`);
}
