/** Sends requests to S3, with cancellation, a time limit and retries. */

import { setMaxListeners } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { setTimeout as delay } from 'node:timers/promises';
import { errorCode } from '../../../persistence/files.js';
import { ArchiveError } from '../../errors.js';
import type { S3Address } from './address.js';
import { createAgent, findProxy } from './agent.js';
import {
  CredentialChain,
  configuredCredentials,
  usesChain,
  type CredentialSource,
  type Credentials,
} from './credentials.js';
import { S3Error, readAnswer, signRequest, type S3Answer, type S3Request } from './messages.js';

export interface RequestLimits {
  /** How long a connection may be silent. */
  readonly idleMs: number;
  /** The longest pause before each retry. */
  readonly retryDelaysMs: readonly number[];
}

/** Errors that a retry may avoid. */
const TRANSIENT_STATUSES = [408, 429, 500, 502, 503, 504];
const TRANSIENT_CODES = ['RequestTimeout', 'InternalError', 'SlowDown', 'ConditionalRequestConflict'];

/** Errors that fresh credentials may avoid. */
const STALE_CODES = [
  'ExpiredToken',
  'InvalidToken',
  'InvalidAccessKeyId',
  'SignatureDoesNotMatch',
  'AccessDenied',
];

const CHECK_CREDENTIALS = 'check the access key, its secret and its permissions';
const CHECK_REGION = "check the bucket's region";
const TRUST_AUTHORITY = "set AWS_CA_BUNDLE or NODE_EXTRA_CA_CERTS to a file with the server's CA certificate";
const NAME_BUCKET_IN_HOST = 'set backups.s3.pathStyle: false, or pass --no-s3-path-style to kv';
/** Advice for the user, keyed by S3 or TLS error code. */
const REMEDIES: Readonly<Record<string, string>> = {
  AccessDenied: CHECK_CREDENTIALS,
  InvalidAccessKeyId: CHECK_CREDENTIALS,
  SignatureDoesNotMatch: CHECK_CREDENTIALS,
  ExpiredToken: 'set a new key and token, or let backups.s3.credentialChain renew them',
  SecondLevelDomainForbidden: NAME_BUCKET_IN_HOST,
  PathStyleDomainForbidden: NAME_BUCKET_IN_HOST,
  NoSuchBucket: 'create the bucket first',
  AuthorizationHeaderMalformed: CHECK_REGION,
  PermanentRedirect: CHECK_REGION,
  RequestTimeTooSkewed: "correct this machine's clock",
  DEPTH_ZERO_SELF_SIGNED_CERT: TRUST_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: TRUST_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: TRUST_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: TRUST_AUTHORITY,
};

/** A request must be safe to repeat. Every failure is an ArchiveError; see `refusalOf`. */
export class S3Requests {
  readonly #address: S3Address;
  readonly #limits: RequestLimits;
  readonly #transport: typeof http | typeof https;
  readonly #credentials: CredentialSource;
  /**
   * Created by the first request, so that an invalid variable stops only the backups, not the node.
   */
  #agent: http.Agent | undefined;
  #proxy: URL | undefined;

  constructor(address: S3Address, limits: RequestLimits) {
    this.#address = address;
    this.#limits = limits;
    this.#transport = address.endpoint.protocol === 'https:' ? https : http;
    this.#credentials = usesChain(address)
      ? new CredentialChain(address, (url) => createAgent(url, address.env, limits.idleMs))
      : configuredCredentials(address);
  }

  /** Resolves with the whole answer. */
  send(request: S3Request, signal?: AbortSignal): Promise<S3Answer> {
    return this.#repeat(request, signal, (response) => readAnswer(response, request.result));
  }

  /** Resolves when the content of an object, from `offset` on, begins to arrive. */
  download(key: string, offset: number, signal?: AbortSignal): Promise<AsyncIterable<Buffer>> {
    const headers = offset === 0 ? {} : { Range: `bytes=${offset}-` };
    return this.#repeat({ method: 'GET', key, headers }, signal, async (response) => {
      const { statusCode = 0 } = response;
      if (statusCode === (offset === 0 ? 200 : 206)) return response;
      if (statusCode >= 300) await readAnswer(response);
      throw new Error(`the server did not resume the object at byte ${offset}`);
    });
  }

  /** Waits before the next attempt, or throws if no retry is allowed. Attempts count from 0. */
  async pauseOrThrow(error: unknown, attempt: number, signal: AbortSignal | undefined): Promise<void> {
    const delayMs = this.#limits.retryDelaysMs[attempt];
    if (delayMs === undefined || !isTransient(error)) throw this.describe(error);
    await delay(delayMs * (0.5 + Math.random() / 2), undefined, { signal }).catch(() => {
      throw this.describe(signal?.reason);
    });
  }

  describe(error: unknown): ArchiveError {
    if (error instanceof ArchiveError) return error;
    const { location, endpoint, bucket } = this.#address;
    const why = describeError(error).replace(/\.?\s*$/, '');
    const server = endpoint.href.replace(/\/$/, '');
    const isBucketRepeated = error instanceof S3Error && endpoint.pathname.split('/').includes(bucket);
    const remedy = isBucketRepeated
      ? 'remove the bucket from the endpoint'
      : REMEDIES[errorCode(error) ?? ''];
    const route = this.#proxy === undefined ? '' : ` through the proxy ${this.#proxy.host}`;
    const message = `${location} at ${server}${route}: ${why}${remedy === undefined ? '' : `; ${remedy}`}`;
    return new ArchiveError('unavailable', message.replace(/\s+/g, ' '), error);
  }

  close(): void {
    this.#agent?.destroy();
    this.#credentials.close();
  }

  async #repeat<T>(
    request: S3Request,
    signal: AbortSignal | undefined,
    read: (response: http.IncomingMessage) => Promise<T>,
  ): Promise<T> {
    // Concurrent requests share the signal, so it can have many listeners.
    if (signal !== undefined) setMaxListeners(0, signal);
    for (let attempt = 0; ; attempt += 1) {
      let outgoing: http.ClientRequest | undefined;
      try {
        signal?.throwIfAborted();
        const credentials = await unlessAborted(this.#credentials.get(), signal);
        const answered = new Promise<http.IncomingMessage>((resolve, reject) => {
          outgoing = this.#start(request, credentials, signal).once('response', resolve).on('error', reject);
        });
        return await read(await unlessAborted(answered, signal));
      } catch (error) {
        outgoing?.destroy();
        const isStale = error instanceof S3Error && STALE_CODES.includes(error.code);
        if (attempt === 0 && isStale && this.#credentials.invalidate()) continue;
        await this.pauseOrThrow(error, attempt, signal);
      }
    }
  }

  #start(request: S3Request, credentials: Credentials, signal: AbortSignal | undefined): http.ClientRequest {
    const { idleMs } = this.#limits;
    const signed = signRequest(this.#address, request, credentials);
    if (this.#agent === undefined) {
      const { endpoint, bucket, pathStyle, env } = this.#address;
      const server = pathStyle ? endpoint : new URL(`${endpoint.protocol}//${bucket}.${endpoint.host}`);
      this.#proxy = findProxy(server, env);
      this.#agent = createAgent(server, env, idleMs);
    }
    const options = {
      ...signed,
      protocol: this.#address.endpoint.protocol,
      agent: this.#agent,
      signal,
      timeout: idleMs,
    };
    const outgoing = this.#transport.request(options);
    outgoing.once('timeout', () => outgoing.destroy(new Error(`no response for ${idleMs / 1000} s`)));
    return outgoing.end(request.body);
  }
}

/** The answer with which S3 has refused a request, if that is why it has failed. */
export function refusalOf(error: unknown): S3Error | undefined {
  return error instanceof ArchiveError && error.cause instanceof S3Error ? error.cause : undefined;
}

/**
 * Needed because credential lookups, and requests that wait for their proxy, ignore abort signals.
 */
function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal?.reason as Error);
    if (signal?.aborted === true) abort();
    signal?.addEventListener('abort', abort);
    void work.then(resolve, reject).finally(() => signal?.removeEventListener('abort', abort));
  });
}

function isTransient(error: unknown): boolean {
  if (!(error instanceof S3Error)) return !(error instanceof ArchiveError);
  return TRANSIENT_STATUSES.includes(error.status) || TRANSIENT_CODES.includes(error.code);
}

function describeError(error: unknown): string {
  // A connection to a host with several addresses fails with one error for each.
  if (error instanceof AggregateError) return describeError(error.errors[0]);
  return error instanceof Error ? error.message : String(error);
}
