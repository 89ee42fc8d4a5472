/** The ways by which an application reaches a cluster. */

import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import type * as Sdk from 'quorumkv-client';
import { clientOf, QUICK } from '../helpers.js';
import { gatewayFor } from '../../apps/gateway/fake-node.js';

type Options = Omit<Sdk.KVClientOptions, 'endpoints'>;
type Connect = (t: ExecutionContext, url: string, options?: Options) => Sdk.KVClient | Promise<Sdk.KVClient>;

export const CLIENTS: readonly (readonly [string, Connect])[] = [
  ['the SDK', (t, url, options) => clientOf(t, url, { autoPipeline: true, ...options })],
  ['the SDK with its fast path', (t, url, options) => clientOf(t, url, { fastPath: true, ...options })],
  [
    'the SDK for the web',
    async (t, url, options) => {
      const sdk = (await import(pathToFileURL(resolve('client/dist/index.web.mjs')).href)) as typeof Sdk;
      const kv = new sdk.KVClient(url, { retry: QUICK, timeoutMs: 20_000, ...options });
      t.teardown(() => kv.close());
      return kv;
    },
  ],
];

/** Each resolves with a function that increments the key `n`. It rejects with an `outcome`. */
export const WRITERS: readonly (readonly [
  string,
  (t: ExecutionContext, url: string) => Promise<() => Promise<number>>,
])[] = [
  ...CLIENTS.map(
    ([name, connect]) =>
      [name, async (t: ExecutionContext, url: string) => incrementBy(await connect(t, url))] as const,
  ),
  ['the SDK behind a gateway', async (t, url) => incrementBy(clientOf(t, await gatewayFor(t, [url])))],
  [
    'a gateway',
    async (t, url) => {
      const gateway = await gatewayFor(t, [url]);
      return async () => {
        const response = await fetch(`${gateway}/increment`, { method: 'POST', body: '{"key":"n"}' });
        const body = (await response.json()) as { counter: number; detail: string };
        if (response.ok) return body.counter;
        throw Object.assign(new Error(body.detail), body);
      };
    },
  ],
];

const incrementBy = (kv: Sdk.KVClient) => () => kv.increment('n');
