/** `kv-gateway` with its real listener and forwarder, on the simulated network. */

import { EventEmitter } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { PassThrough, Readable } from 'node:stream';
import { pino } from 'pino';
import { batchBodyBytesMax } from '../../../../../api/limits.js';
import { createForwarder } from '../../../../../apps/gateway/forward.js';
import { createListener } from '../../../../../apps/gateway/listener.js';
import type { GatewayMetrics } from '../../../../../apps/gateway/metrics.js';
import type { Upstream } from '../../../../../apps/gateway/upstream.js';
import type { Response, Server } from '../../../../../apps/testing/http/server.js';
import { type Channel, createChannel } from '../../../../../client/calls/attempt.js';
import { MemberDiscovery } from '../../../../../client/background/member-discovery.js';
import type { KVClientOptions } from '../../../../../client/options.js';
import type { Platform } from '../../../../../client/platform.js';
import { DEFAULTS, settingsOf } from '../../../../../client/settings.js';
import { onAbort } from '../../../../../client/transport/signals.js';
import type { Request, Transport } from '../../../../../client/transport/transport.js';
import { DEFAULTS as CONFIG } from '../../../../../configs/config.js';

const ignore = (): void => undefined;

export function createGateway(options: KVClientOptions, platform: Platform): Server {
  const channel = createChannel(settingsOf(options), platform);
  // The channel keeps it alive.
  new MemberDiscovery(channel);
  const upstream = createUpstream(channel, platform.createTransport({}, platform.clock));
  const listener = createListener({
    settings: {
      timeoutMs: DEFAULTS.timeoutMs,
      bodyBytes: batchBodyBytesMax(CONFIG.limits.valueBytes),
      checkProtection: () => undefined,
    },
    forward: createForwarder(channel, upstream, ignore),
    metrics: { begin: () => ignore } as Partial<GatewayMetrics> as GatewayMetrics,
    logger: pino({ level: 'silent' }, { write: ignore }),
    localRoutes: undefined,
  });
  return (request, closed) =>
    new Promise((resolve) => {
      const incoming = Object.assign(emitBody(request.body), request, { complete: true });
      const outgoing = new Outgoing(resolve);
      onAbort(closed, () => outgoing.destroy());
      listener(incoming as unknown as IncomingMessage, outgoing as unknown as ServerResponse);
    });
}

/** A real stream would need `process.nextTick`, during which the simulated time moves on. */
function emitBody(body: Uint8Array): EventEmitter {
  const emitter = new EventEmitter();
  const emit = (): void => {
    emitter.emit('data', body);
    emitter.emit('end');
  };
  return emitter.on('newListener', (name) => name === 'data' && queueMicrotask(emit));
}

/** As much of a `ServerResponse` as the listener uses. */
class Outgoing extends PassThrough {
  statusCode = 0;
  #headers: Response['headers'] = {};
  #isStream = false;
  readonly #respond: (response: Response | undefined) => void;

  constructor(respond: (response: Response | undefined) => void) {
    super();
    this.#respond = respond;
    this.once('close', () => respond(undefined));
  }

  writeHead(status: number, headers: Readonly<Record<string, string | number>>): void {
    this.statusCode = status;
    this.#headers = Object.fromEntries(
      Object.entries(headers).map(([name, value]) => [name.toLowerCase(), String(value)]),
    );
  }

  flushHeaders(): void {
    this.#isStream = true;
    const events = this.setEncoding('utf8')[Symbol.asyncIterator]();
    this.#respond({ status: this.statusCode, headers: this.#headers, body: Buffer.alloc(0), events });
  }

  override end(body?: unknown): this {
    if (this.#isStream) return super.end();
    this.#respond({ status: this.statusCode, headers: this.#headers, body: Buffer.from(body as Uint8Array) });
    return this;
  }
}

/** Takes the place of `apps/gateway/upstream.ts`, which needs sockets. */
function createUpstream({ identity }: Channel, transport: Transport): Upstream {
  return {
    send: (given) =>
      identity.guard(given, async ({ headers: own, remainingMs }) => {
        const [url, headers] = [given.origin + given.path, { ...own, ...given.headers }];
        const request = { ...given, url, headers, remainingMs, body: () => given.body ?? '' } as Request;
        if (!given.isStream || given.method !== 'GET') return transport.exchange(request);
        const exchange = await transport.stream({ ...request, phaseMs: given.responseMs ?? given.phaseMs });
        if (exchange.kind !== 'streaming') return exchange;
        const response = Object.assign(Readable.from(exchange.chunks), {
          headers: exchange.headers,
        }) as IncomingMessage;
        return { kind: 'streaming', response, headers: response.headers, received: [] } as const;
      }),
    destroy: () => transport.destroy(),
  };
}
