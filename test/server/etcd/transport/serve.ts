/** A gRPC server with the handlers of a test, and a client that shows what is on the wire. */

import { once } from 'node:events';
import { connect, type ClientHttp2Stream, type OutgoingHttpHeaders } from 'node:http2';
import { createServer, type AddressInfo } from 'node:net';
import type { ExecutionContext } from 'ava';
import { pino } from 'pino';
import { Authenticator } from '../../../../server/access/authenticator.js';
import { MemoryBudget } from '../../../../server/common/memory-budget.js';
import { CallRunner } from '../../../../server/etcd/protocol/call-runner.js';
import { encode } from '../../../../api/etcd/codec.js';
import { MessageReader, frame } from '../../../../server/etcd/protocol/frames.js';
import { createGrpcServer, type GrpcOptions } from '../../../../server/etcd/protocol/grpc/server.js';
import { LeaderMonitor } from '../../../../server/etcd/protocol/leader-monitor.js';
import type { MessageName } from '../../../../api/etcd/messages.js';
import { methodsOf, type Handlers } from '../../../../server/etcd/protocol/methods.js';
import { accessCheck } from '../../../../server/access/access-check.js';
import { CONFIG } from '../../http/harness.js';
import { startMemoryNode } from '../../memory-node.js';
import { destroySession } from '../../../support/destroy-session.js';

export const BYTES_MAX = 4 * 1024 * 1024;

export const framed = (name: MessageName, message: object): Buffer => frame(encode(name, message));

/** What both transports need. `node.hasLeader` may be changed; `codes` are those of ended calls. */
export async function transportOptions(handlers: Handlers) {
  const service = await startMemoryNode();
  const node = { hasLeader: true };
  const codes: number[] = [];
  const leader = () => (node.hasLeader ? { id: 'n1', http: '' } : undefined);
  const authenticator = new Authenticator(CONFIG, service.users);
  const runner = new CallRunner({
    service,
    admit: accessCheck(service, CONFIG, pino({ level: 'silent' }), authenticator),
    authenticator,
    observe: () => () => undefined,
    onCall: () => (code) => void codes.push(code),
    logger: pino({ level: 'silent' }),
    leaderMonitor: new LeaderMonitor({ leader }, 5),
  });
  const methods = methodsOf(
    handlers,
    () => ({ revision: 1 }),
    () => BYTES_MAX,
  );
  return { methods, runner, bytesMax: BYTES_MAX, node, codes };
}

export interface Outcome {
  /** The gRPC code; NaN if the stream was reset. */
  readonly code: number;
  readonly details: string;
  readonly messages: readonly Buffer[];
}

export type ServeOptions = Partial<GrpcOptions> & { readonly poolBytes?: number };

export async function serveGrpc(
  t: ExecutionContext,
  handlers: Handlers,
  options: ServeOptions & Pick<GrpcOptions, 'serveHttp2'>,
) {
  const all = {
    ...(await transportOptions(handlers)),
    isLeaderless: () => false,
    keepAliveTimeoutMs: 60_000,
    requestTimeoutMs: 60_000,
    ...options,
  };
  const memory = new MemoryBudget(options);
  const grpc = createGrpcServer(all);
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    grpc.accept(socket, memory.open(socket)),
  ).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const session = connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 1000 }).on(
    'error',
    () => undefined,
  );
  t.teardown(async () => {
    await destroySession(session);
    server.close();
    await grpc.stop(0);
  });
  const open = (method: string, headers: OutgoingHttpHeaders = {}): ClientHttp2Stream =>
    session
      .request({ ':method': 'POST', ':path': `/${method}`, 'content-type': 'application/grpc', ...headers })
      .on('error', () => undefined);
  const call = (method: string, bytes: Buffer, headers?: OutgoingHttpHeaders): Promise<Outcome> =>
    readOutcome(open(method, headers).end(bytes));
  return { ...all, pool: memory.pools.client, grpc, port, session, open, call };
}

/** Reads the stream until it has a status, or is closed. */
export function readOutcome(stream: ClientHttp2Stream): Promise<Outcome> {
  const reader = new MessageReader(Infinity);
  const messages: Buffer[] = [];
  let status: Readonly<Record<string, unknown>> = {};
  stream
    .on('response', (fields) => (status = fields))
    .on('trailers', (fields: typeof status) => (status = fields));
  stream.on('data', (chunk: Buffer) => {
    reader.push(chunk);
    for (let next; (next = reader.next()) !== undefined;) messages.push(next.bytes);
  });
  return new Promise((resolve) => {
    const done = (): void => {
      const { 'grpc-status': code, 'grpc-message': details } = status;
      resolve({
        code: Number(code),
        details: typeof details === 'string' ? decodeURIComponent(details) : '',
        messages,
      });
    };
    stream.on('end', done).on('close', done).resume();
  });
}
