/**
 * Runs the calls of both transports: admits them, ends them when their rights end, and records
 * their errors and metrics.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { Logger } from 'pino';
import { PATHS } from '../../../api/paths.js';
import { ServiceError, type Service } from '../../service/service.js';
import type { Authenticator, AuthRequest } from '../../access/authenticator.js';
import type { AccessCheck } from '../../http/guards/access.js';
import { Permit } from '../../http/guards/permit.js';
import type { BodyBudget } from '../../http/body.js';
import { ClientGone } from '../../http/errors.js';
import type { RequestRecorder } from '../../metrics/http-metrics.js';
import type { Call } from './call.js';
import { type Admission, type Exchange, runStream, runUnary } from './exchange.js';
import type { Method } from './methods.js';
import { EtcdError, etcdErrorOf } from './status.js';

export interface CallRunnerOptions {
  readonly service: Service;
  readonly admit: AccessCheck;
  readonly authenticator: Authenticator;
  readonly observe: RequestRecorder;
  readonly logger: Logger;
}

/** What the transports have in common. */
export interface TransportOptions {
  readonly methods: readonly Method[];
  readonly runner: CallRunner;
  /** The longest message. */
  readonly bytesMax: number;
  readonly bodies: BodyBudget;
}

export class CallRunner {
  readonly #options: CallRunnerOptions;
  /** Cached, since the format of the state never decreases. */
  #hasVersions = false;

  constructor(options: CallRunnerOptions) {
    this.#options = options;
  }

  /** Runs a call, and records its metrics once it is answered or its stream has ended. */
  async run(method: Method, exchange: Exchange): Promise<void> {
    const { headers, socket, stream } = exchange;
    const { handler } = method;
    const startMs = performance.now();
    let status = 200;
    try {
      const admission = this.#admit(method, tokenOf(headers), socket ?? {});
      if ('unary' in handler) await runUnary(method, handler.unary, exchange, admission);
      else await runStream(handler.stream, exchange, admission);
    } catch (error) {
      if (error instanceof ClientGone || stream.destroyed) return;
      const failure = this.#failure(method, error);
      status = failure.httpStatus;
      exchange.refuse(failure);
    }
    this.#options.observe('POST', `/${method.name}`)(status, (performance.now() - startMs) / 1000);
  }

  /** Throws if the client may not make this call. */
  #admit(
    { rights }: Pick<Method, 'rights'>,
    token: string | undefined,
    socket: AuthRequest['socket'],
  ): Admission {
    const remote = socket.remoteAddress;
    if (rights === 'none') return { service: this.#options.service, by: { remote } };
    this.#checkFormat();
    const { admit, authenticator } = this.#options;
    const request = { headers: token === undefined ? {} : { authorization: `Bearer ${token}` }, socket };
    try {
      // Admitted like `/kv`, whose keys are also checked one by one.
      const { service, principal } = admit(request, PATHS.kv, rights);
      const by = { client: principal?.name, remote };
      return { service, by, permit: new Permit(authenticator, request, principal) };
    } catch (error) {
      if (token !== undefined || !isUnauthenticated(error)) throw error;
      if (authenticator.certifiedName(socket) !== undefined)
        throw new EtcdError('PERMISSION_DENIED', 'etcdserver: permission denied', { cause: error });
      // etcd has a special error for a missing token, which makes its clients log in.
      throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: user name is empty', { cause: error });
    }
  }

  /** The token for this user's further calls, if one is needed. Rejects a wrong password. */
  async authenticate(name: string, password: string, { by }: Call): Promise<string | undefined> {
    const { authenticator } = this.#options;
    if (!authenticator.isRequired) return undefined;
    const token = await authenticator.login(name, password);
    if (token !== undefined) return token;
    try {
      // Logs and limits wrong passwords like wrong tokens.
      this.#admit({ rights: 'read' }, password, { remoteAddress: by.remote });
    } catch (error) {
      if (!isUnauthenticated(error)) throw error;
    }
    throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: authentication failed, invalid user ID or password');
  }

  /** The etcd API needs the versions of keys, which exist from state format 2 on. */
  #checkFormat(): void {
    this.#hasVersions ||= (this.#options.service.status().stateFormat ?? 1) >= 2;
    if (!this.#hasVersions)
      throw new EtcdError('UNAVAILABLE', 'quorumkv: every node must run a release that supports this API');
  }

  /** Converts an error for the client; internal ones are only logged in detail. */
  #failure({ name }: Method, error: unknown): EtcdError {
    const known = etcdErrorOf(error);
    if (known !== undefined) return known;
    this.#options.logger.error({ err: error, method: name }, 'a call of the etcd API failed unexpectedly');
    return new EtcdError('INTERNAL', 'quorumkv: internal error; see the log of this node');
  }
}

/** etcd's clients send the token from `Authenticate` unchanged in one of these headers. */
function tokenOf({ token, authorization }: IncomingHttpHeaders): string | undefined {
  return typeof token === 'string' ? token : authorization?.replace(/^Bearer +/i, '').trim();
}

function isUnauthenticated(error: unknown): boolean {
  return error instanceof ServiceError && error.code === 'unauthenticated';
}
