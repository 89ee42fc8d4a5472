/** Real HTTP servers with scripted responses, in place of nodes. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import type { ExecutionContext } from 'ava';
import { ERRORS, type ErrorCode, type Outcome } from '../../api/errors.js';
import { PATHS } from '../../api/paths.js';
import { encodeResults, decodeRequest } from './binary-pipeline.js';

/** All scripted servers belong to this cluster. */
export const CLUSTER_ID = 'scripted';

export interface Seen {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  /** `KV-Session`. */
  readonly session: string | undefined;
  /** `Last-Event-ID`. */
  readonly lastEventId: string | undefined;
  /** For a binary pipeline, its JSON form. */
  readonly body: unknown;
  /** A binary pipeline, which needs a binary response. */
  readonly isPacked: boolean;
  readonly headers: IncomingMessage['headers'];
  readonly bytes: Buffer;
  readonly at: number;
}

export type Step = (response: ServerResponse, seen: Seen, socket: Socket) => void;

export interface Scripted {
  readonly address: string;
  readonly origin: string;
  /** All requests except those for `/sessions` and the SDK's for `/status`, in order of arrival. */
  readonly seen: Seen[];
  /** Every `POST /sessions`. */
  readonly openings: Seen[];
  /** Every `DELETE /sessions/{id}`. */
  readonly closings: Seen[];
  /** Connections accepted. */
  readonly connections: () => number;
  /** Steps for the next requests, one each; the last one repeats. */
  script(...steps: Step[]): void;
  /** The same for `POST /sessions`, which succeeds by default. */
  scriptSessions(...steps: Step[]): void;
  /** The same for `DELETE /sessions/{id}`, which succeeds by default. */
  scriptClosings(...steps: Step[]): void;
  /** Resolves once this number of requests has arrived. */
  arrived(count: number, kind?: 'seen' | 'openings'): Promise<void>;
  /** Refuses connections from now on, and breaks the open ones. */
  stop(): Promise<void>;
}

/** A server on a free port, stopped when the test ends. */
export async function scripted(t: ExecutionContext, ...steps: Step[]): Promise<Scripted> {
  const arrivals = { seen: [] as Seen[], openings: [] as Seen[], closings: [] as Seen[] };
  const scripts = { seen: steps, openings: [] as Step[], closings: [ok({ closed: true })] };
  const waiters = new Set<() => void>();
  let connections = 0;
  const server = createServer((request, response) => {
    response.setHeader('kv-cluster', CLUSTER_ID);
    // What a client asks a node that it has discovered.
    if (request.url === PATHS.status && request.headers['user-agent'] === 'quorumkv-client') {
      response.end('{}');
      return;
    }
    const isPacked = request.headers['content-type'] === 'application/octet-stream';
    void readBody(request).then((bytes) => {
      const url = new URL(request.url ?? '/', 'http://x');
      const text = isPacked ? JSON.stringify(decodeRequest(bytes)) : bytes.toString('utf8');
      const entry = {
        method: request.method ?? '',
        path: url.pathname,
        query: url.searchParams,
        session: request.headers['kv-session'] as string | undefined,
        lastEventId: request.headers['last-event-id'] as string | undefined,
        body: text === '' ? undefined : (JSON.parse(text) as unknown),
        isPacked,
        headers: request.headers,
        bytes,
        at: Date.now(),
      };
      const kind = kindOf(entry.path);
      arrivals[kind].push(entry);
      const script = scripts[kind];
      const step = script.length > 1 ? script.shift() : script[0];
      for (const waiter of waiters) waiter();
      if (step === undefined) throw new Error('the script is empty');
      step(response, entry, request.socket);
    });
  });
  server.on('connection', () => (connections += 1));
  const port = await listen(server);
  // Names itself as the leader, so that the client stays with the node that it started with.
  scripts.openings = [granted(undefined, { leader: `127.0.0.1:${port}` })];
  const stop = () =>
    new Promise<void>((resolve) => {
      server.close(() => resolve());
      server.closeAllConnections();
    });
  t.teardown(stop);
  return {
    address: `127.0.0.1:${port}`,
    origin: `http://127.0.0.1:${port}`,
    ...arrivals,
    connections: () => connections,
    script: (...next) => {
      scripts.seen = next;
    },
    scriptSessions: (...next) => {
      scripts.openings = next;
    },
    scriptClosings: (...next) => {
      scripts.closings = next;
    },
    arrived: (count, kind = 'seen') =>
      new Promise((resolve) => {
        const check = () => {
          if (arrivals[kind].length < count) return;
          waiters.delete(check);
          resolve();
        };
        waiters.add(check);
        check();
      }),
    stop,
  };
}

function kindOf(path: string): 'seen' | 'openings' | 'closings' {
  if (path === PATHS.openSession) return 'openings';
  return path.startsWith(`${PATHS.openSession}/`) ? 'closings' : 'seen';
}

/** An address that nothing listens on. */
export async function refusing(): Promise<string> {
  const server = createServer();
  const port = await listen(server);
  await new Promise((resolve) => server.close(resolve));
  return `127.0.0.1:${port}`;
}

function listen(server: Server): Promise<number> {
  return new Promise((resolve) => {
    server.listen(0, '127.0.0.1', () => resolve((server.address() as AddressInfo).port));
  });
}

async function readBody(request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

export interface Extra {
  /** Default: 200. */
  readonly status?: number;
  readonly leader?: string;
  readonly headers?: Record<string, string>;
}

/** A successful response with this body. */
export const ok =
  (body: unknown, extra: Extra = {}): Step =>
  (response, { isPacked }) => {
    const bytes = isPacked ? encodeResults(body) : undefined;
    const type = bytes === undefined ? 'application/json' : 'application/octet-stream';
    response.writeHead(extra.status ?? 200, { 'content-type': type, ...headersOf(extra) });
    response.end(bytes ?? JSON.stringify(body));
  };

let sessions = 100;

/** The response to `POST /sessions`, with `clientId` or a new id each time. */
export const granted =
  (clientId?: string, extra: Extra = {}): Step =>
  (response) => {
    response.writeHead(201, { 'content-type': 'application/json', ...headersOf(extra) });
    response.end(JSON.stringify({ clientId: clientId ?? String((sessions += 1)), ttlMsMin: 60_000 }));
  };

/** The response to a write that was applied. */
export const written = (revision = '7', extra: Extra = {}): Step =>
  ok({ success: true, key: 'k', revision }, extra);

/** The response to a read of a key that exists. */
export const found = (value = 'v', extra: Extra = {}): Step => ok({ key: 'k', value, revision: '7' }, extra);

/** A problem document; `retryAfter` is in seconds. */
export const problem =
  (
    code: ErrorCode,
    extra: Extra & { readonly retryAfter?: number; readonly outcome?: Outcome; readonly body?: object } = {},
  ): Step =>
  (response) => {
    const { status, title, retryable, outcome } = ERRORS[code];
    response.writeHead(status, {
      'content-type': 'application/problem+json',
      'kv-request-id': 'r-1',
      ...(extra.retryAfter === undefined ? {} : { 'retry-after': String(extra.retryAfter) }),
      ...headersOf(extra),
    });
    response.end(
      JSON.stringify({
        type: `urn:quorumkv:${code}`,
        title,
        status,
        detail: title,
        code,
        requestId: 'r-1',
        retryable,
        outcome: extra.outcome ?? outcome,
        ...extra.body,
      }),
    );
  };

/** The request has arrived; the connection breaks without a response. */
export const broken: Step = (_response, _seen, socket) => void socket.destroy();

/** The response breaks off in the middle. */
export const cut: Step = (response, _seen, socket) => {
  response.writeHead(200, { 'content-type': 'application/json', 'content-length': '1000' });
  response.write('{"success":true', () => void socket.destroy());
};

/** Never responds. */
export const hung: Step = () => undefined;

/** Switches to a protocol that was not requested. */
export const switched: Step = (_response, _seen, socket) =>
  void socket.write('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: other\r\n\r\n');

export const redirect =
  (address: string): Step =>
  (response, seen) => {
    response.writeHead(307, {
      location: `http://${address}${seen.path}`,
      'content-type': 'application/json',
    });
    response.end(JSON.stringify({ leaderId: 'n', leaderAddr: address }));
  };

/** Any status and text, as a proxy would answer. */
export const raw =
  (status: number, text: string): Step =>
  (response) => {
    response.writeHead(status, { 'content-type': 'text/html' });
    response.end(text);
  };

function headersOf({ leader, headers }: Extra): Record<string, string> {
  return { 'kv-revision': '7', ...(leader === undefined ? {} : { 'kv-leader': `n1 ${leader}` }), ...headers };
}
