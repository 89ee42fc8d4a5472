/**
 * A load balancer that now and then loses the answer of a node. It then repeats the request, as
 * nginx and Envoy can, or breaks the connection of its client. It may also limit the size of
 * request bodies.
 */

import { readRequest } from '../../../../../api/pipeline-codec.js';
import { HEADERS } from '../../../../../api/types.js';
import type { SimulatedCluster } from '../../../../../apps/testing/cluster/cluster.js';
import type { Response, Server } from '../../../../../apps/testing/http/server.js';
import { originOf } from '../../../../../apps/testing/http/transport.js';
import type { Request, StreamExchange, Transport } from '../../../../../client/transport/transport.js';
import type { Outages } from '../checks/outages.js';
import type { Draws } from '../plan.js';

const TIMEOUT_MS = 120_000;
/** So few connections break that a client which tries again gets through. */
const BREAK_EVERY_MS = 1000;
/** The longest first backoff of a client, and a round trip. */
const RETRY_MS = 60;
/** More than a request takes that no limit holds. */
const HELD_MS_MIN = 20;
const BATCH_BYTES_MAX = 200;

export function createProxy(
  cluster: SimulatedCluster,
  outages: Outages,
  transport: Transport,
  random: Draws,
): Server {
  const repeatedShare = random.choose('repeats', [0.1, 0.5, 0.5]);
  const brokenShare = random.choose('breaks', [0, 0.1]);
  const isSpreading = random.choose('spreads', [false, false, true]);
  const limitsBodies = random.choose('limits-bodies', [false, false, true]);
  let brokenMs = -Infinity;
  const pickNode = (): string | undefined => {
    const ready = cluster.hostList.filter(({ service }) => service?.leader() !== undefined);
    const host = isSpreading && ready.length > 0 ? random.pick(ready) : ready[0];
    return host && originOf(host);
  };
  /** Claimed jobs age while a limit holds the copy, whose answer is thus late. */
  const countAsDelay = (repeated: Promise<unknown>): void => {
    const cancel = cluster.world.after(HELD_MS_MIN, () => {
      outages.addDelay(HELD_MS_MIN);
      countAsDelay(repeated);
    });
    repeated.then(cancel, cancel);
  };
  return async ({ method, url, headers, body }, signal) => {
    if (limitsBodies && isLargeBatch(url, body)) return { status: 413, headers: {}, body: Buffer.alloc(0) };
    const send = async (): Promise<Response | undefined> => {
      const origin = pickNode();
      if (origin === undefined) return undefined;
      const limits = { signal, remainingMs: TIMEOUT_MS, phaseMs: TIMEOUT_MS };
      const request = { ...limits, method, origin, url: origin + url, headers, body: () => body } as Request;
      return toResponse(await (method === 'GET' ? transport.stream(request) : transport.exchange(request)));
    };
    const startMs = cluster.world.nowMs;
    const response = await send();
    if (response?.events !== undefined) return response;
    if (random.chance(brokenShare) && cluster.world.nowMs >= brokenMs + BREAK_EVERY_MS) {
      brokenMs = cluster.world.nowMs;
      outages.addDelay(RETRY_MS);
      return undefined;
    }
    // Nothing promises that a write without a session survives its repetition.
    const isRepeatable =
      method === 'GET' || HEADERS.session.toLowerCase() in headers || url.startsWith('/pipeline');
    if (!isRepeatable || !random.chance(repeatedShare)) return response;
    // A node holds each copy for up to half of the client's time.
    const tookMs = cluster.world.nowMs - startMs;
    if (tookMs > HELD_MS_MIN) outages.addDelay(RETRY_MS);
    const repeated = send();
    if (hasClaimed(response)) countAsDelay(repeated);
    return repeated;
  };
}

/** The actors expect every single call to pass, so only batches can be too large. */
function isLargeBatch(url: string, body: Buffer): boolean {
  return (
    url.startsWith('/pipeline') && body.length > BATCH_BYTES_MAX && (readRequest(body)?.ops.length ?? 0) > 1
  );
}

function hasClaimed(response: Response | undefined): boolean {
  return Buffer.from(response?.body ?? []).includes('"jobs":[{"claim":');
}

function toResponse(exchange: StreamExchange): Response | undefined {
  if (!('headers' in exchange)) return undefined;
  const headers = exchange.headers as Response['headers'];
  if (exchange.kind === 'response')
    return { status: exchange.status, headers, body: Buffer.from(exchange.body) };
  return { status: 200, headers, body: Buffer.alloc(0), events: decodeChunks(exchange.chunks) };
}

async function* decodeChunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  for await (const chunk of chunks) yield Buffer.from(chunk).toString();
}
