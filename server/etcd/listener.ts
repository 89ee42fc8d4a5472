/**
 * `etcd.addr`: the API of etcd v3 for this store. gRPC and JSON share a port, and are distinguished
 * by the first bytes of a connection.
 */

import type { Socket } from 'node:net';
import type { Logger } from 'pino';
import { batchBodyBytesMax } from '../../api/limits.js';
import type { Config } from '../../configs/config.js';
import type { NodeTls } from '../common/credentials.js';
import type { Authenticator } from '../access/authenticator.js';
import type { UserAdmin } from '../access/user-admin.js';
import { type AccessCheck, accessCheck } from '../http/guards/access.js';
import { bodyBudget } from '../http/body.js';
import { crossSiteCheck } from '../http/guards/cross-site.js';
import { createHttpServer, type HttpServer, type HttpServerOptions } from '../http/server.js';
import type { EtcdMetrics } from '../metrics/etcd-metrics.js';
import type { RequestRecorder } from '../metrics/http-metrics.js';
import type { ClusterObserver } from '../observability/cluster-observer.js';
import type { Service } from '../service/service.js';
import { authHandlers } from './auth.js';
import { clusterHandlers, headerFactory } from './cluster.js';
import { concurrencyHandlers } from './concurrency.js';
import { infoRoutes } from './info-routes.js';
import { kvHandlers } from './kv/handlers.js';
import { leaseHandlers } from './lease.js';
import { maintenanceHandlers } from './maintenance.js';
import { CallRunner } from './protocol/call-runner.js';
import { createGateway } from './protocol/gateway/gateway.js';
import { grpcHealthHandlers } from './protocol/grpc/health.js';
import { createGrpcServer } from './protocol/grpc/server.js';
import { serveWithFastPath } from './protocol/http2/fast/connection.js';
import { serveWithNodeHttp2 } from './protocol/http2/node-http2.js';
import { methodsOf } from './protocol/methods.js';
import { watchHandlers } from './watch/handlers.js';

interface EtcdListenerOptions {
  readonly config: Config;
  readonly service: Service;
  readonly observer: Pick<ClusterObserver, 'latestVitals'>;
  readonly users: UserAdmin;
  readonly metrics: { readonly request: RequestRecorder };
  readonly etcdMetrics: Pick<EtcdMetrics, 'startCall' | 'contentType' | 'text'>;
  readonly authenticator: Authenticator;
  readonly logger: Logger;
  readonly tls: NodeTls | undefined;
  readonly limits: HttpServerOptions['limits'];
}

export function createEtcdListener(options: EtcdListenerOptions) {
  const { config, service, observer, users, metrics, etcdMetrics, logger, tls, limits, authenticator } =
    options;
  let check = accessCheck(service, config, logger, authenticator);
  // `reload` replaces the check.
  const admit: AccessCheck = (...args) => check(...args);
  let { valueBytes } = config.limits;
  const runner = new CallRunner({
    service,
    logger,
    authenticator,
    observe: metrics.request,
    onCall: ({ name, handler }) => etcdMetrics.startCall(name, 'stream' in handler),
    admit,
  });
  const handlers = {
    ...kvHandlers(service),
    ...watchHandlers(service, config.watch.progressIntervalMs),
    ...leaseHandlers,
    ...concurrencyHandlers,
    ...grpcHealthHandlers,
    ...authHandlers(users, runner, service),
    ...clusterHandlers(service, tls === undefined ? 'http' : 'https'),
    ...maintenanceHandlers(service, observer),
  };
  const shared = {
    methods: methodsOf(handlers, headerFactory(service), () => valueBytes),
    runner,
    bytesMax: batchBodyBytesMax(config.limits.valueBytes),
    bodies: bodyBudget(),
  };
  const { addr, advertisedAddr } = config.etcd;
  const crossSite = crossSiteCheck(config.http.cors, [addr, advertisedAddr]);
  const gateway = createGateway({
    ...shared,
    crossSite,
    infoRoutes: infoRoutes(service, etcdMetrics, admit),
  });
  const grpc = createGrpcServer({
    ...shared,
    serveHttp2: config.etcd.fastPath ? serveWithFastPath : serveWithNodeHttp2,
    keepAliveTimeoutMs: limits.keepAliveTimeoutMs,
  });
  const http = createHttpServer({
    listener: gateway,
    limits,
    tls,
    service,
    logger,
    // HTTP/2 is for gRPC, whose clients offer nothing else. curl and probes offer both.
    alpnProtocols: ['http/1.1', 'h2'],
  });
  divertHttp2(http.server, tls === undefined ? 'connection' : 'secureConnection', limits, (socket) =>
    grpc.accept(socket),
  );
  return {
    server: http.server,
    stop: async (graceMs: number): Promise<void> => {
      await Promise.all([http.stop(graceMs), grpc.stop(graceMs)]);
    },
    /** Applies changed credentials and limits. */
    reload(next: Config): void {
      check = accessCheck(service, next, logger, authenticator);
      ({ valueBytes } = next.limits);
    },
  };
}

/** The start of every HTTP/2 connection (RFC 9113 §3.4); no HTTP/1.1 method starts like this. */
const PREFACE = Buffer.from('PRI ');

/** Passes HTTP/2 connections to `accept`, and all others to the existing listeners of `event`. */
function divertHttp2(
  server: HttpServer['server'],
  event: 'connection' | 'secureConnection',
  { headersTimeoutMs }: HttpServerOptions['limits'],
  accept: (socket: Socket) => void,
): void {
  const listeners = server.listeners(event);
  server.removeAllListeners(event);
  server.on(event, (socket: Socket) => {
    let first: Buffer = Buffer.alloc(0);
    const end = (): void => void socket.destroy();
    const sniff = (chunk: Buffer): void => {
      first = Buffer.concat([first, chunk]);
      const isPreface = PREFACE.subarray(0, first.length).equals(first.subarray(0, PREFACE.length));
      if (isPreface && first.length < PREFACE.length) return;
      socket.off('data', sniff).off('end', end).off('timeout', end).off('error', end);
      socket.setTimeout(0).pause().unshift(first);
      if (isPreface) accept(socket);
      else {
        for (const listener of listeners) Reflect.apply(listener, server, [socket]);
        socket.resume();
      }
    };
    socket.on('data', sniff).on('end', end).on('timeout', end).on('error', end).setTimeout(headersTimeoutMs);
  });
}
