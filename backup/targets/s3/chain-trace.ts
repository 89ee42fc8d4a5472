/**
 * Finds out which provider of AWS's credential chain failed, and why. The chain's own error only
 * says that all providers failed, so this class reads the chain's log lines.
 */

import { hideSecretsIn } from '../../../api/secrets.js';
import { firstGiven } from './address.js';

const STEP = / - (?:\w+::)?(from\w+)/;
const FAILURE = /^@smithy\/property-provider -> (.*)/s;
/** Matches the messages of unconfigured providers, and the chain's final message. */
const NOT_A_CAUSE =
  /AWS_PROFILE is set|environment variable credentials|Skipping SSO|did not contain credential_process|could not be found in shared|using profile: \[default\]|configuration not specified|access disabled|from any providers/;

const ignore = (): void => undefined;

export class ChainTrace {
  readonly logger = { debug: (line: unknown) => this.#read(line), info: ignore, warn: ignore, error: ignore };
  /** Display names for error messages, keyed by the provider's name in AWS's SDK. */
  readonly #names: Readonly<Record<string, string>>;
  readonly #failures = new Map<string, string>();
  /** The addresses of providers, which their errors may quote. */
  readonly #urls: readonly (string | undefined)[];
  #current: string | undefined;

  constructor(env: NodeJS.ProcessEnv) {
    this.#urls = ['AWS_CONTAINER_CREDENTIALS_FULL_URI', 'AWS_EC2_METADATA_SERVICE_ENDPOINT'].map(
      (name) => env[name],
    );
    const profile = `profile ${firstGiven(env['AWS_PROFILE']) ?? 'default'}`;
    this.#names = {
      fromIni: profile,
      fromProcess: `the credential_process of ${profile}`,
      fromTokenFile: 'the web identity',
      fromHttp: 'the container role',
      fromInstanceMetadata: 'the instance role',
    };
  }

  /** Explains a failed lookup in one line. */
  explain(error: unknown): string {
    this.#record(this.#current ?? 'initialization', error instanceof Error ? error.message : String(error));
    const causes = [...this.#failures].map(([provider, why]) => `${provider}: ${why}`);
    return causes.join('; ') || 'no key, profile, web identity or role was found';
  }

  #read(line: unknown): void {
    if (typeof line !== 'string') return;
    const failure = FAILURE.exec(line)?.[1];
    if (failure === undefined) this.#current = this.#names[STEP.exec(line)?.[1] ?? ''] ?? this.#current;
    else if (this.#current !== undefined) this.#record(this.#current, failure);
  }

  /** Keeps a provider's first failure, since later failures come from its fallbacks. */
  #record(provider: string, message: string): void {
    if (NOT_A_CAUSE.test(message) || this.#failures.has(provider)) return;
    const why = hideSecretsIn(message, this.#urls)
      // The arguments of a command may be secrets.
      .replace(/^Command failed: .*/, 'the command failed.')
      // The SDK does not log a refusal, but falls back on a client that knows fewer hosts.
      .replace('is not a valid container metadata service hostname', 'returned no credentials');
    this.#failures.set(provider, why.replace(/\s+/g, ' ').trim());
  }
}
