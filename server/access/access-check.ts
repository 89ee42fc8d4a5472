/** Checks each request: its credentials, its rights, and `limits.requestsPerSecond`. */

import type { BaseLogger } from 'pino';
import type { RequiredRights } from '../../api/operations/operation.js';
import type { Config } from '../../configs/config.js';
import { ServiceError } from '../../api/service-error.js';
import type { RateLimits } from '../admission/throttle.js';
import type { Authenticator, AuthRequest } from './authenticator.js';
import { throttledWarn } from '../common/throttled-warn.js';
import type { Service } from '../service/service.js';
import { CATCH_UP_MS, Permit } from './permit.js';

/**
 * Throws or rejects with `unauthenticated`, `forbidden` or `rate-limited`, or because this node
 * can't tell. Returns a promise only if the node has to catch up first.
 */
export type AccessCheck = (
  request: AuthRequest,
  required: Exclude<RequiredRights, 'public'>,
) => Permit | Promise<Permit>;

/**
 * The most requests of a listener that wait for its node to catch up before they are refused. They
 * share one round of heartbeats at a time with all reads, so they cost little else.
 */
export const REFUSED_WAITING_MAX = 1024;

export function accessCheck(
  service: Service,
  config: { readonly limits: Pick<Config['limits'], 'requestsPerSecond'> & Partial<RateLimits> },
  logger: Pick<BaseLogger, 'warn'>,
  authenticator: Authenticator,
): AccessCheck {
  const { requestsPerSecond, operationsPerSecond = 0, bytesPerSecond = 0 } = config.limits;
  const limits = { operationsPerSecond, bytesPerSecond };
  const rate = new RateLimit();
  let refusedWaiting = 0;
  const catchUpForRefused = async (): Promise<boolean> => {
    if (refusedWaiting >= REFUSED_WAITING_MAX) return false;
    refusedWaiting += 1;
    const freshness = await service.catchUp(CATCH_UP_MS);
    refusedWaiting -= 1;
    return freshness === 'current';
  };
  const parts = { service, authenticator, catchUpForRefused, limits, warn: throttledWarn(logger) };

  const limit = (permit: Permit, { socket }: AuthRequest): void => {
    const client = permit.principal;
    const perSecond = client?.limits?.requestsPerSecond ?? requestsPerSecond;
    if (perSecond === 0 || client?.isPeer === true) return;
    const key = client === undefined ? `address ${socket.remoteAddress ?? ''}` : `token ${client.name}`;
    const waitMs = rate.take(key, performance.now(), perSecond);
    if (waitMs <= 0) return;
    // A wrong token makes nobody a tenant.
    if (client !== undefined || !authenticator.isRequired) permit.admitter?.recordRefusal();
    const detail = `this client may make ${perSecond} requests per second (limits.requestsPerSecond, or that of its user)`;
    throw new ServiceError('rate-limited', detail, { retryAfterSeconds: waitMs / 1000 });
  };

  return (request, required) => {
    const permit = new Permit(parts, request, required);
    // Before a wrong token is refused, so that guessing is limited as well.
    limit(permit, request);
    return permit.admit()?.then(() => permit) ?? permit;
  };
}

/** The most clients that are tracked. The least recently seen one is dropped, and starts afresh. */
const CLIENTS_MAX = 10_000;

const SECOND_MS = 1000;

/**
 * The generic cell rate algorithm (GCRA), which keeps one number per client. A client may send a
 * burst of one second's worth of requests; then it has to wait.
 */
export class RateLimit {
  /**
   * GCRA's theoretical arrival time by client: when its requests so far would have ended at the
   * allowed rate. At most `CLIENTS_MAX` entries, the least recently seen first.
   */
  readonly #arrivalMs = new Map<string, number>();

  /**
   * Counts a request at this monotonic time. Returns 0 if it is allowed, else the milliseconds
   * until the next one is.
   */
  take(client: string, nowMs: number, requestsPerSecond: number): number {
    const intervalMs = SECOND_MS / requestsPerSecond;
    const freeMs = Math.max(this.#arrivalMs.get(client) ?? 0, nowMs);
    const waitMs = freeMs + intervalMs - nowMs - Math.max(SECOND_MS, intervalMs);
    // Tolerates rounding errors.
    if (waitMs > 1e-6) return waitMs;
    this.#arrivalMs.delete(client);
    this.#arrivalMs.set(client, freeMs + intervalMs);
    const [oldest] = this.#arrivalMs.keys();
    if (this.#arrivalMs.size > CLIENTS_MAX && oldest !== undefined) this.#arrivalMs.delete(oldest);
    return 0;
  }
}
