/** Access control, metrics and error handling of calls, shared by both transports. */

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import type { Logger } from 'pino';
import { PATHS } from '../../../api/paths.js';
import { ServiceError, type Service } from '../../service/service.js';
import type { Authenticator } from '../../access/authenticator.js';
import type { AccessCheck } from '../../http/guards/access.js';
import type { BodyBudget } from '../../http/body.js';
import { ClientGone } from '../../http/errors.js';
import type { ObserveRequest } from '../../metrics/http-metrics.js';
import { Call } from './call.js';
import type { Method } from './methods.js';
import { EtcdError, etcdErrorOf } from './status.js';

export interface CallsOptions {
  readonly service: Service;
  readonly admit: AccessCheck;
  readonly authenticator: Authenticator;
  readonly observe: ObserveRequest;
  readonly logger: Logger;
}

/** What the transports have in common. */
export interface TransportOptions {
  readonly methods: readonly Method[];
  readonly calls: Calls;
  /** The longest message. */
  readonly bytesMax: number;
  readonly bodies: BodyBudget;
}

/** What a call came with. */
interface Connection {
  readonly headers: IncomingHttpHeaders;
  readonly socket: Socket | null | undefined;
  /** Takes the answer. */
  readonly stream: Writable;
}

export class Calls {
  readonly #options: CallsOptions;
  /** It never goes back. */
  #hasVersions = false;

  constructor(options: CallsOptions) {
    this.#options = options;
  }

  /**
   * Runs a call, and counts it once it is answered or its stream has ended. `refuse` gets the error
   * for the client, if that is still there.
   */
  async run(
    method: Method,
    { headers, socket, stream }: Connection,
    work: (call: Call) => Promise<void>,
    refuse: (failure: EtcdError) => void,
  ): Promise<void> {
    const startMs = performance.now();
    let status = 200;
    try {
      const call = this.#begin(method, tokenOf(headers), socket?.remoteAddress);
      stream.on('close', () => call.leave());
      await work(call);
    } catch (error) {
      if (error instanceof ClientGone || stream.destroyed) return;
      const failure = this.#failure(method, error);
      status = failure.httpStatus;
      refuse(failure);
    }
    this.#options.observe('POST', `/${method.name}`)(status, (performance.now() - startMs) / 1000);
  }

  /** Throws if the client may not make this call. */
  #begin({ rights }: Pick<Method, 'rights'>, token: string | undefined, remote: string | undefined): Call {
    if (rights === 'none') return new Call(this.#options.service, { remote });
    this.#checkFormat();
    const { admit, authenticator } = this.#options;
    const shown = {
      headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
      socket: { remoteAddress: remote },
    };
    try {
      // As for the HTTP route whose keys are judged one by one, too.
      const { service, principal } = admit(shown, PATHS.kv, rights);
      const by = { client: principal?.name, remote };
      return new Call(service, by, (end) => authenticator.follow(shown, principal, end));
    } catch (error) {
      // etcd has an error of its own for this, at which its clients log in.
      if (token !== undefined || !isUnauthenticated(error)) throw error;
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
      this.#begin({ rights: 'read' }, password, by.remote).leave();
    } catch (error) {
      if (!isUnauthenticated(error)) throw error;
    }
    throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: authentication failed, invalid user ID or password');
  }

  /** Keys have versions from format 2 of the state on. */
  #checkFormat(): void {
    this.#hasVersions ||= (this.#options.service.status().stateFormat ?? 1) >= 2;
    if (!this.#hasVersions)
      throw new EtcdError('UNAVAILABLE', 'quorumkv: every node has to run a release that knows this API');
  }

  /** Converts an error for the client; internal ones are only logged in detail. */
  #failure({ name }: Method, error: unknown): EtcdError {
    const known = etcdErrorOf(error);
    if (known !== undefined) return known;
    this.#options.logger.error({ err: error, method: name }, 'a call of the etcd API failed unexpectedly');
    return new EtcdError('INTERNAL', 'quorumkv: internal error; see the log of this node');
  }
}

/** etcd's clients send the token of `Authenticate` in one of these headers, as it is. */
function tokenOf({ token, authorization }: IncomingHttpHeaders): string | undefined {
  return typeof token === 'string' ? token : authorization?.replace(/^Bearer +/i, '').trim();
}

function isUnauthenticated(error: unknown): boolean {
  return error instanceof ServiceError && error.code === 'unauthenticated';
}

/** Resolves when the client has read on, or has left. */
export function readOn(stream: Writable): Promise<void> {
  return new Promise((resolve) => {
    const go = (): void => {
      stream.off('drain', go).off('close', go);
      resolve();
    };
    stream.on('drain', go).on('close', go);
  });
}
