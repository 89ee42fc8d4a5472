/** Creates a gateway: its connections to the nodes, and its server. */

import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { Logger } from 'pino';
import { formatAddress, listenProblem } from '../../configs/address.js';
import { ConfigError } from '../../configs/problem.js';
import { createChannel } from '../../client/calls/attempt.js';
import { MemberDiscovery } from '../../client/background/member-discovery.js';
import { createForwarder } from './forward.js';
import { createListener, type LocalRoutes } from './listener.js';
import { createMetrics } from './metrics.js';
import type { GatewaySettings } from './settings.js';
import { createUpstream, timeSliced } from './upstream.js';

export interface Gateway {
  readonly port: number;
  /** Uses this certificate for new connections. Does nothing without TLS. */
  setCertificate(tls: GatewaySettings['tls']): void;
  /** Lets pending requests finish for up to `graceMs`. */
  stop(graceMs: number): Promise<void>;
}

const CONNECTIONS_MAX = 20_000;
const HEADERS_TIMEOUT_MS = 10_000;
const KEEP_ALIVE_MS = 60_000;

function withTimeSlices(listener: RequestListener): RequestListener {
  return (request, response) =>
    void timeSliced(() => {
      // The listener would wait in vain for the close of a connection that has ended meanwhile.
      if (!response.destroyed) listener(request, response);
    });
}

/** @throws ConfigError if the address is not available */
export async function startGateway(
  settings: GatewaySettings,
  logger: Logger,
  localRoutes?: LocalRoutes,
): Promise<Gateway> {
  const { client, listen, tls } = settings;
  const channel = createChannel(client);
  const members = new MemberDiscovery(channel);
  const upstream = createUpstream(settings.ca, channel.identity);
  const metrics = createMetrics();
  const forward = createForwarder(channel, upstream, (origin, code) => {
    metrics.onRetry(origin, code);
    logger.debug({ node: origin, code }, 'retrying a request');
  });
  const close = (): void => {
    members.stop();
    channel.transport.destroy();
    upstream.destroy();
  };
  const listener = withTimeSlices(createListener({ settings, forward, metrics, logger, localRoutes }));
  const options = {
    requestTimeout: settings.timeoutMs + HEADERS_TIMEOUT_MS,
    headersTimeout: HEADERS_TIMEOUT_MS,
    keepAliveTimeout: KEEP_ALIVE_MS,
  };
  const server =
    tls === undefined ? createServer(options, listener) : createTlsServer({ ...options, ...tls }, listener);
  server.maxConnections = CONNECTIONS_MAX;
  server.listen({ port: listen.port, ...(listen.host !== undefined && { host: listen.host }) });
  try {
    await once(server, 'listening');
  } catch (error) {
    close();
    throw new ConfigError([listenProblem(formatAddress(listen), error as NodeJS.ErrnoException)]);
  }
  return {
    port: (server.address() as AddressInfo).port,
    setCertificate(next) {
      if (next !== undefined && server instanceof TlsServer) server.setSecureContext(next);
    },
    async stop(graceMs) {
      const closed = once(server, 'close');
      server.close();
      const timer = setTimeout(() => server.closeAllConnections(), graceMs);
      await closed;
      clearTimeout(timer);
      close();
    },
  };
}
