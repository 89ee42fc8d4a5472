/** The credentials with which requests to S3 are signed. They may change while a node runs. */

import type { Agent } from 'node:http';
import { ArchiveError } from '../../errors.js';
import { firstGiven, type S3Address } from './address.js';
import { ChainTrace } from './chain-trace.js';

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface CredentialSource {
  /** @throws ArchiveError if there are none */
  get(): Promise<Credentials>;
  /** Returns whether the next `get` looks them up again. */
  invalidate(): boolean;
  close(): void;
}

/** Uses the key from the settings, or else from the environment variables. */
export function configuredCredentials({ location, currentKey, env }: S3Address): CredentialSource {
  const read = (): Credentials => {
    const key = currentKey();
    const [accessKeyId, secretAccessKey, sessionToken] = (
      key.accessKeyId === ''
        ? [env['AWS_ACCESS_KEY_ID'], env['AWS_SECRET_ACCESS_KEY'], env['AWS_SESSION_TOKEN']]
        : [key.accessKeyId, key.secretAccessKey, key.sessionToken]
    ).map((value) => firstGiven(value));
    if (accessKeyId !== undefined && secretAccessKey !== undefined)
      return { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
    throw new ArchiveError(
      'unavailable',
      `no credentials were found for ${location}; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, ` +
        'or backups.s3.accessKeyId on a node; to use a profile, a pod role or an instance role, set ' +
        'backups.s3.credentialChain: true, or pass --s3-credential-chain to kv',
    );
  };
  return { get: () => Promise.resolve().then(read), invalidate: () => false, close: () => undefined };
}

const REQUEST_MS_MAX = 10_000;
/** Shorter than the archiver's stall timeout, which would blame the bucket for the delay. */
const LOOKUP_MS_MAX = 10_000;

interface Provider {
  readonly provide: () => Promise<Credentials>;
  readonly trace: ChainTrace;
}

/** AWS's SDK for JavaScript would let `AWS_PROFILE` override the variables, unlike its CLI. */
export function usesChain({ credentialChain, env }: S3Address): boolean {
  const key = [env['AWS_ACCESS_KEY_ID'], env['AWS_SECRET_ACCESS_KEY']];
  return credentialChain && key.some((part) => firstGiven(part) === undefined);
}

/**
 * The provider chain of AWS's SDK: profiles, and the roles of pods, containers and instances. The
 * chain renews expiring credentials, but permanently caches other credentials, and also a hanging
 * lookup. After a refusal or a failure, this class therefore creates a new chain, which rereads the
 * files.
 */
export class CredentialChain implements CredentialSource {
  readonly #address: S3Address;
  readonly #createAgent: (url: URL) => Agent;
  #agent: Agent | undefined;
  #provider: Provider | undefined;
  /** Many requests may be refused at once, and must share one new lookup. */
  #hasAnswered = false;

  /** @param createAgent for the requests to STS, which take the same proxy as those to S3 */
  constructor(address: S3Address, createAgent: (url: URL) => Agent) {
    this.#address = address;
    this.#createAgent = createAgent;
  }

  async get(): Promise<Credentials> {
    const { location, isInteractive } = this.#address;
    const provider = (this.#provider ??= this.#createProvider());
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise((resolve, reject) => {
        const giveUp = (): void => reject(new Error(`no response for ${LOOKUP_MS_MAX / 1000} s`));
        if (!isInteractive) timer = setTimeout(giveUp, LOOKUP_MS_MAX).unref();
        this.#ask(provider).then(resolve, reject);
      });
    } catch (error) {
      if (this.#provider === provider) this.#provider = undefined;
      const message = `the AWS credential chain found no credentials for ${location}: ${provider.trace.explain(error)}`;
      // Omits the cause, which may quote a command or a URL that contains secrets.
      throw new ArchiveError('unavailable', message);
    } finally {
      clearTimeout(timer);
    }
  }

  invalidate(): boolean {
    if (this.#hasAnswered) this.#provider = undefined;
    this.#hasAnswered = false;
    return true;
  }

  close(): void {
    this.#agent?.destroy();
  }

  async #ask(provider: Provider): Promise<Credentials> {
    const { accessKeyId, secretAccessKey, sessionToken } = await provider.provide();
    // Keeps the provider even after a timeout, so that a slow provider can serve the next request.
    this.#provider = provider;
    this.#hasAnswered = true;
    return { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
  }

  #createProvider(): Provider {
    const trace = new ChainTrace(this.#address.env);
    const loaded = this.#load(trace);
    return { trace, provide: async () => (await loaded)() };
  }

  async #load({ logger }: ChainTrace): Promise<Provider['provide']> {
    const { env, region } = this.#address;
    const { defaultProvider } = await import('@aws-sdk/credential-provider-node');
    const sts = firstGiven(env['AWS_ENDPOINT_URL_STS'], env['AWS_ENDPOINT_URL']);
    const url = new URL(sts ?? `https://sts.${region}.amazonaws.com`);
    this.#agent ??= this.#createAgent(url);
    const requestHandler = {
      [url.protocol === 'https:' ? 'httpsAgent' : 'httpAgent']: this.#agent,
      connectionTimeout: REQUEST_MS_MAX,
      socketTimeout: REQUEST_MS_MAX,
    };
    const provider = defaultProvider({ ignoreCache: true, logger, clientConfig: { requestHandler } });
    return () => provider({ callerClientConfig: { region: () => Promise.resolve(region) } });
  }
}
