/** Where an S3 target is, from the settings and from the variables that the tools of AWS use. */

import { hideQuery } from '../../../api/secrets.js';
import { ArchiveError } from '../../errors.js';

/** An empty string means that the setting is absent. */
export interface S3Key {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface S3Settings extends S3Key {
  readonly endpoint: string;
  readonly region: string;
  /** `auto`: true if there is an endpoint, or a dot in the name of the bucket. */
  readonly pathStyle: boolean | 'auto';
  /** Whether the credentials come from the provider chain of AWS's SDK. */
  readonly credentialChain?: boolean;
  /** Whether a provider may prompt the user, such as for an MFA code, and so take a long time. */
  readonly isInteractive?: boolean;
}

export interface S3Address {
  /** `s3://bucket/prefix`, for messages. */
  readonly location: string;
  readonly bucket: string;
  /** Empty, or with a slash at its end. */
  readonly prefix: string;
  /** The endpoint's path, if any, is prepended to every request's path. */
  readonly endpoint: URL;
  readonly region: string;
  readonly pathStyle: boolean;
  readonly credentialChain: boolean;
  readonly isInteractive: boolean;
  readonly currentKey: () => S3Key;
  /** The variables for credentials, proxies and certificate authorities. */
  readonly env: NodeJS.ProcessEnv;
}

/**
 * @param currentKey for settings that can be reloaded
 * @throws ArchiveError if the endpoint is not the URL of a server
 */
export function resolveAddress(
  to: string,
  settings: S3Settings,
  env: NodeJS.ProcessEnv,
  currentKey = (): S3Key => settings,
): S3Address {
  const [bucket = '', ...folders] = to.slice('s3://'.length).split('/');
  const prefix = folders.flatMap((folder) => (folder === '' ? [] : `${folder}/`)).join('');
  const location = hideQuery(`s3://${bucket}/${prefix}`.slice(0, -1));
  const region = firstGiven(settings.region, env['AWS_REGION'], env['AWS_DEFAULT_REGION']) ?? 'us-east-1';
  const given = firstGiven(settings.endpoint, env['AWS_ENDPOINT_URL_S3'], env['AWS_ENDPOINT_URL']);
  const url = given ?? `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
  const endpoint = URL.canParse(url) ? new URL(url) : undefined;
  if (
    endpoint === undefined ||
    !/^https?:$/.test(endpoint.protocol) ||
    endpoint.href !== endpoint.origin + endpoint.pathname
  )
    // The URL is not shown, since it may contain a password.
    throw new ArchiveError(
      'unavailable',
      `the endpoint of ${location} is not a server URL; use https://host[:port][/path], without credentials or a query`,
    );
  // The certificates of AWS don't cover a host whose bucket has a dot.
  const pathStyle =
    settings.pathStyle === 'auto' ? given !== undefined || bucket.includes('.') : settings.pathStyle;
  const { credentialChain = false, isInteractive = false } = settings;
  return {
    location,
    bucket,
    prefix,
    endpoint,
    region,
    pathStyle,
    credentialChain,
    isInteractive,
    currentKey,
    env,
  };
}

export function firstGiven(...values: readonly (string | undefined)[]): string | undefined {
  return values.map((value) => value?.trim()).find((value) => value !== undefined && value !== '');
}
