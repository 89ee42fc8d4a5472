/** A node that responds as the test specifies, and records its requests. */

import type { ExecutionContext } from 'ava';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { pino } from 'pino';
import { startGateway } from '../../../apps/gateway/gateway.js';
import { WAIT_MS } from '../../support/wait-for.js';
import { gatewaySettings } from '../../../apps/gateway/settings.js';

interface RecordedRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

export interface FakeNode {
  readonly address: string;
  /** Only those of clients, not the gateway's own for sessions and members. */
  readonly requests: readonly RecordedRequest[];
  close(): void;
}

export type Handler = (request: RecordedRequest, response: ServerResponse, attempt: number) => void;

/** @param opensSessions if false, opening a session fails for lack of a token */
export async function fakeNode(
  t: ExecutionContext,
  handle: Handler,
  opensSessions = true,
): Promise<FakeNode> {
  const requests: RecordedRequest[] = [];
  let sessions = 0;
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { method = '', url = '', headers } = request;
    const body = String(await buffer(request));
    response.setHeader('kv-cluster', 'fake');
    const isOwn = headers['user-agent'] === 'quorumkv-client';
    if (isOwn && url !== '/sessions') response.writeHead(200).end('{"members":[]}');
    else if (!isOwn) {
      const one = { method, url, headers, body };
      requests.push(one);
      handle(one, response, requests.length);
    } else if (opensSessions)
      response.writeHead(201).end(`{"clientId":"${(sessions += 1)}","ttlMsMin":60000}`);
    else problem(response, 401, 'unauthenticated', 'not-applied');
  };
  const server = createServer((request, response) => void answer(request, response));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const close = (): void => {
    server.close();
    server.closeAllConnections();
  };
  t.teardown(close);
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, requests, close };
}

/** The URL of a gateway for these nodes; it ends with the test. */
export async function gatewayFor(
  t: ExecutionContext,
  nodes: readonly string[],
  options: {
    readonly timeout?: number;
    readonly bodyBytes?: number;
    readonly attemptTimeoutMs?: number;
  } = {},
): Promise<string> {
  const { timeout = WAIT_MS, attemptTimeoutMs = WAIT_MS, bodyBytes } = options;
  const settings = gatewaySettings(
    { listen: '127.0.0.1:0', endpoints: nodes.join(), timeout },
    {},
    '/nowhere',
  );
  const limited = bodyBytes === undefined ? settings : { ...settings, bodyBytes };
  const { client } = settings;
  const retry = { ...client.retry, attemptTimeoutMs, leavesSilentNodes: false };
  const gateway = await startGateway({ ...limited, client: { ...client, retry } }, pino({ level: 'silent' }));
  t.teardown(() => gateway.stop(0));
  return `http://127.0.0.1:${gateway.port}`;
}

export function problem(response: ServerResponse, status: number, code: string, outcome: string): void {
  const body = { code, status, outcome, retryable: status >= 500, detail: 'from the fake node' };
  response.writeHead(status, { 'content-type': 'application/problem+json' }).end(JSON.stringify(body));
}
