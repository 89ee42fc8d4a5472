/** Who may ask for what, and how often. */

import type { BaseLogger } from 'pino';
import type { Config, Rights } from '../../../configs/config.js';
import type { Authenticator, Shown } from '../../access/authenticator.js';
import { GuardedService } from '../../access/guarded-service.js';
import type { Principal } from '../../access/principal.js';
import { digestOfBearer } from '../../common/bearer.js';
import { warnOnce } from '../../common/repeats.js';
import { type JudgedService, type Service, ServiceError } from '../../service/service.js';
import { CHALLENGE, unauthenticated } from '../errors.js';
import { mayAsk, neededRights } from './route-rights.js';

/** A client, and the service as it may use it. */
export interface Admitted {
  readonly service: JudgedService;
  /** Undefined: it did not have to show who it is. */
  readonly principal: Principal | undefined;
}

/**
 * Throws `unauthenticated`, `forbidden` or `rate-limited`.
 *
 * @param required default: the rights that the HTTP route of this path needs
 */
export type AccessCheck = (
  request: Shown & { readonly method?: string | undefined },
  path: string,
  required?: Rights,
) => Admitted;

export function accessCheck(
  service: Service,
  { limits: { requestsPerSecond } }: Pick<Config, 'limits'>,
  logger: Pick<BaseLogger, 'warn'>,
  authenticator: Authenticator,
): AccessCheck {
  const rate = new RateLimit();
  const warn = warnOnce(logger);
  const everybody: Admitted = { service, principal: undefined };

  const limit = (client: Principal | undefined, remote: string | undefined): void => {
    const perSecond = client?.requestsPerSecond ?? requestsPerSecond;
    if (perSecond === 0 || client?.isPeer === true) return;
    const asker = client === undefined ? `address ${remote ?? ''}` : `token ${client.name}`;
    const waitMs = rate.take(asker, performance.now(), perSecond);
    if (waitMs <= 0) return;
    const detail = `this client may make ${perSecond} requests a second (limits.requestsPerSecond, or that of its user)`;
    throw new ServiceError('rate-limited', detail, { retryAfterSeconds: waitMs / 1000 });
  };

  return (request, path, required) => {
    const { isRequired } = authenticator;
    if (!isRequired && requestsPerSecond === 0) return everybody;
    const needed = required ?? neededRights(request.method ?? '', path);
    if (needed === undefined) return everybody;
    const client = isRequired ? authenticator.principalOf(request) : undefined;
    const remote = request.socket.remoteAddress;
    // Before a wrong token is answered: guesses are limited as well.
    limit(client, remote);
    if (!isRequired) return everybody;
    if (client === undefined) {
      const isUnknown = digestOfBearer(request) !== undefined;
      warn({ remote }, `a request was refused: it shows ${isUnknown ? 'an unknown token' : 'no token'}`);
      throw isUnknown
        ? unauthenticated('the token is none of those that this node knows', 'invalid_token')
        : unauthenticated('this node asks for a token: Authorization: Bearer <token>');
    }
    const refusal = (needs: Rights, where?: string): ServiceError => {
      const { name, level: rights } = client;
      warn({ remote, client: name, rights, needs }, 'a request was refused: its token does not allow it');
      return forbidden(client, needs, where);
    };
    if (!mayAsk(client, needed, path)) throw refusal(needed);
    return {
      service: client.isAdmin ? service : new GuardedService(service, client, refusal),
      principal: client,
    };
  };
}

/** RFC 6750 §3.1. */
function forbidden({ name, level }: Principal, needs: Rights, where?: string): ServiceError {
  const needed = where === undefined ? needs : `${needs} for ${where}`;
  const has =
    level === undefined
      ? `the roles of ${name} do not allow this`
      : `the token of ${name} has the rights ${level}`;
  return new ServiceError('forbidden', `${has}; this needs ${needed}`, {
    field: 'Authorization',
    headers: { 'WWW-Authenticate': `${CHALLENGE}, error="insufficient_scope", scope="${needs}"` },
  });
}

/**
 * Clients whose requests are counted, at most; the one that was not heard of for longest is
 * forgotten, and may begin anew.
 */
const COUNTED_MAX = 10_000;

const SECOND_MS = 1000;

/**
 * The generic cell rate algorithm, which keeps one number for each client. Of a second's worth a
 * client may make all at once; then it has to wait.
 */
export class RateLimit {
  /**
   * By client: when all that it has asked for is paid off. Invariant: at most `COUNTED_MAX`, the
   * longest unheard of first.
   */
  readonly #paidOffMs = new Map<string, number>();

  /**
   * Counts a request of this client at this time (monotonic, in ms); 0 when it may be carried out,
   * else the ms until one may.
   */
  take(client: string, nowMs: number, requestsPerSecond: number): number {
    const intervalMs = SECOND_MS / requestsPerSecond;
    const freeMs = Math.max(this.#paidOffMs.get(client) ?? 0, nowMs);
    const waitMs = freeMs + intervalMs - nowMs - Math.max(SECOND_MS, intervalMs);
    // By so little, it is the arithmetic.
    if (waitMs > 1e-6) return waitMs;
    this.#paidOffMs.delete(client);
    this.#paidOffMs.set(client, freeMs + intervalMs);
    const [oldest] = this.#paidOffMs.keys();
    if (this.#paidOffMs.size > COUNTED_MAX && oldest !== undefined) this.#paidOffMs.delete(oldest);
    return 0;
  }
}
