/** Each system's own client, with a watch on all keys that starts on the first endpoint. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ClientRequest } from 'node:http';
import { KVClient } from 'quorumkv-client';
import { PATHS } from '../../../api/paths.js';
import { ETCD_CLIENT, startTool } from './tools.js';

/** Makes one call, and resolves with whether it succeeded. A `get` ignores the value. */
export type Client = (operation: 'set' | 'get', key: string, value: string) => Promise<boolean>;

type OnEvent = (key: string) => void;

const REQUEST_CHANNEL = 'http.client.request.start';
const WATCH_ATTEMPTS_MAX = 20;

/** Resolves with the endpoint of this process's next watch request. */
function waitForWatchRequest(): Promise<unknown> {
  return new Promise((resolve) => {
    const onRequest = (message: unknown): void => {
      const { request } = message as { request: ClientRequest };
      if (!request.path.startsWith(PATHS.watch)) return;
      unsubscribe(REQUEST_CHANNEL, onRequest);
      resolve(request.getHeader('host'));
    };
    subscribe(REQUEST_CHANNEL, onRequest);
  });
}

export async function connectSdk(endpoints: readonly string[], onEvent: OnEvent): Promise<Client> {
  const kv = new KVClient([...endpoints]);
  const call: Client = (operation, key, value) =>
    (operation === 'set' ? kv.set(key, value) : kv.get(key)).then(
      () => true,
      () => false,
    );
  const watch = async (signal: AbortSignal): Promise<void> => {
    try {
      for await (const { key } of kv.watch({ prefix: '' }, { signal })) onEvent(key);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  };
  // The SDK spreads its watches over the nodes, so reopen the watch until it picks the right one.
  for (let attempt = 0; attempt < WATCH_ATTEMPTS_MAX; attempt += 1) {
    const stop = new AbortController();
    if ((await Promise.race([waitForWatchRequest(), watch(stop.signal)])) === endpoints[0]) return call;
    stop.abort();
  }
  throw new Error(`the SDK opened none of ${WATCH_ATTEMPTS_MAX} watches on ${endpoints[0]}`);
}

export async function connectEtcd(endpoints: readonly string[], onEvent: OnEvent): Promise<Client> {
  const resolvers: ((hasSucceeded: boolean) => void)[] = [];
  const send = await startTool([ETCD_CLIENT, ...endpoints], (line) => {
    const [kind, argument = ''] = line.split(' ');
    if (kind === 'event') onEvent(argument);
    else resolvers[Number(argument)]?.(kind === 'ok');
  });
  return (operation, key, value) =>
    new Promise((resolve) => {
      send(`${resolvers.length} ${operation} ${key} ${value}`);
      resolvers.push(resolve);
    });
}
