/** The examples of the guide "React to changes", and its browser. */

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import { createParser } from 'eventsource-parser';
import type { KVClient, Leadership } from 'quorumkv';
import { ROOT } from '../../scripts/launcher/cluster.js';
import type { Scope } from '../support/shared-fixture.js';
import { blocksOf, readPage } from './blocks.js';

export const GUIDE = 'docs/applications/changes.md';
export const EXAMPLE_FILES = ['presence', 'outage-counter', 'feed'].map((name) => `examples/${name}.mjs`);
export const FEED_SCRIPT = blocksOf(readPage(GUIDE)).find(({ text }) =>
  text.includes('new EventSource'),
)!.text;

interface Examples {
  readonly report: (kv: KVClient, id: string, ttlMs?: number) => Promise<unknown>;
  readonly followPresence: (
    kv: KVClient,
    onChange: (id: string, isOnline: boolean) => void,
    signal: AbortSignal,
  ) => Promise<never>;
  readonly countOutages: (kv: KVClient, leadership: Leadership) => Promise<never>;
  readonly sendFeed: (kv: KVClient, request: IncomingMessage, response: ServerResponse) => Promise<unknown>;
}

export async function importExamples(): Promise<Examples> {
  const modules = EXAMPLE_FILES.map(
    (file) => import(pathToFileURL(path.join(ROOT, file)).href) as Promise<object>,
  );
  return Object.assign({}, ...(await Promise.all(modules))) as Examples;
}

/** Runs the presence example until the test ends. Resolves with the list of its events. */
export async function recordPresence(t: Scope, kv: KVClient): Promise<readonly string[]> {
  const { followPresence } = await importExamples();
  const [events, stop] = [[] as string[], new AbortController()];
  t.teardown(() => stop.abort());
  followPresence(kv, (id, isOnline) => events.push(`${isOnline ? '+' : '-'}${id}`), stop.signal).catch(
    (error: unknown) => events.push(String(error)),
  );
  return events;
}

/** Serves the feed example, and runs the guide's script for browsers against it. */
export async function openBrowser(t: Scope, kv: KVClient) {
  const { sendFeed } = await importExamples();
  const server = createServer((request, response) => void sendFeed(kv, request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const source: { onmessage?: (message: { readonly data: string }) => void } = {};
  const EventSource = function () {
    return source;
  };
  const browser = {
    outages: runInNewContext(`${FEED_SCRIPT}; outages`, { EventSource, Map }) as Map<string, string>,
    messages: [] as unknown[],
    lastEventId: undefined as string | undefined,
    disconnect: () => server.closeAllConnections(),
    /** Resolves when the connection has ended. */
    async connect(): Promise<void> {
      const headers = browser.lastEventId === undefined ? {} : { 'last-event-id': browser.lastEventId };
      const parser = createParser({
        onEvent({ id, data }) {
          browser.lastEventId = id;
          browser.messages.push(JSON.parse(data));
          source.onmessage?.({ data });
        },
      });
      const read = async (): Promise<void> => {
        const { body } = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
          headers,
        });
        for await (const text of body!.pipeThrough(new TextDecoderStream())) parser.feed(text);
      };
      await read().catch(() => undefined);
    },
  };
  return browser;
}
