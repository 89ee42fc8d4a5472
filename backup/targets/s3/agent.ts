/** Connections to S3, using the proxy and certificate authorities from the environment. */

import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { BlockList, isIP, type Socket } from 'node:net';
import { checkServerIdentity, createSecureContext, rootCertificates, type SecureContext } from 'node:tls';
import { HttpProxyAgent } from 'http-proxy-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { ArchiveError } from '../../errors.js';
import { firstGiven } from './address.js';

/**
 * Creates the agent for requests to the server at `url`.
 *
 * @param connectMs how long a proxy may take to open a tunnel
 * @throws ArchiveError if a variable is invalid
 */
export function createAgent(url: URL, env: NodeJS.ProcessEnv, connectMs: number): http.Agent {
  const proxy = findProxy(url, env);
  const isSecure = url.protocol === 'https:';
  const trust = isSecure || proxy?.protocol === 'https:' ? readAuthorities(env) : {};
  if (proxy === undefined) return new (isSecure ? https : http).Agent({ keepAlive: true, ...trust });
  return isSecure
    ? new TunnelAgent(proxy, trust, connectMs)
    : new HttpProxyAgent(proxy, { keepAlive: true, ...trust });
}

/** Undefined: the server is reached directly. */
export function findProxy(url: URL, env: NodeJS.ProcessEnv): URL | undefined {
  const name = url.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY';
  const given = firstGiven(env[name.toLowerCase()], env[name]);
  const exceptions = (firstGiven(env['no_proxy'], env['NO_PROXY']) ?? '').toLowerCase().split(/[\s,]+/);
  if (given === undefined || exceptions.some((pattern) => matchesServer(pattern, url))) return undefined;
  const proxy = given.includes('://') ? given : `http://${given}`;
  if (URL.canParse(proxy) && /^https?:/i.test(proxy)) return new URL(proxy);
  // The value is not shown, since it may contain a password.
  const remedy = `use http://host:port, or add ${url.hostname} to NO_PROXY`;
  throw new ArchiveError('unavailable', `${name} is not an HTTP proxy URL; ${remedy}`);
}

/** As in curl and Go: `*`, a domain with its subdomains, an address, or a subnet. */
function matchesServer(pattern: string, url: URL): boolean {
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const [, network = '', bits] = /^(.+)\/(\d{1,3})$/.exec(pattern) ?? [];
  if (isIP(network) !== 0) {
    const family = isIP(network) === 4 ? 'ipv4' : 'ipv6';
    if (Number(bits) > (family === 'ipv4' ? 32 : 128)) return false;
    const subnet = new BlockList();
    subnet.addSubnet(network, Number(bits), family);
    return subnet.check(host, family);
  }
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  const domain = pattern.replace(/^\*?\./, '');
  return [host, url.hostname, `${url.hostname}:${port}`].some(
    (name) => pattern === '*' || name === domain || (isIP(host) === 0 && name.endsWith(`.${domain}`)),
  );
}

interface Trust {
  readonly secureContext?: SecureContext;
}

/** `AWS_CA_BUNDLE` adds to what Node.js trusts, since it may be set for another server. */
function readAuthorities(env: NodeJS.ProcessEnv): Trust {
  const bundle = firstGiven(env['AWS_CA_BUNDLE']);
  if (bundle === undefined) return {};
  const ca = [...rootCertificates];
  for (const name of ['AWS_CA_BUNDLE', 'NODE_EXTRA_CA_CERTS']) {
    const file = firstGiven(env[name]);
    if (file === undefined) continue;
    try {
      const pem = readFileSync(file, 'utf8');
      // Validates the file, since TLS silently ignores anything that is not a certificate.
      new X509Certificate(pem);
      ca.push(pem);
    } catch (error) {
      const message = `${name}: ${file} is not a readable file of PEM certificates; correct or unset the variable`;
      throw new ArchiveError('unavailable', message, error);
    }
  }
  return { secureContext: createSecureContext({ ca }) };
}

/**
 * Adds what the library lacks: a timeout, custom certificate authorities, and servers named by IP
 * address.
 */
class TunnelAgent extends HttpsProxyAgent<string> {
  readonly #trust: Trust;
  readonly #connectMs: number;
  readonly #connecting = new Set<AbortController>();

  constructor(proxy: URL, trust: Trust, connectMs: number) {
    super(proxy, { keepAlive: true });
    this.#trust = trust;
    this.#connectMs = connectMs;
  }

  override async connect(
    ...[request, options]: Parameters<HttpsProxyAgent<string>['connect']>
  ): Promise<Socket> {
    const attempt = new AbortController();
    const timer = setTimeout(() => attempt.abort(), this.#connectMs);
    this.#connecting.add(attempt);
    const tunnel = new HttpsProxyAgent(this.proxy, {
      keepAlive: true,
      signal: attempt.signal,
      ...this.#trust,
    });
    let status = 0;
    tunnel.once('proxyConnect', ({ statusCode }: { statusCode: number }) => (status = statusCode));
    try {
      const socket = await tunnel.connect(request, {
        ...options,
        ...this.#trust,
        secureEndpoint: true,
        checkServerIdentity: (_, certificate) => checkServerIdentity(options.host ?? '', certificate),
      });
      if (status !== 200) throw new Error(`the proxy returned ${status}`);
      return socket;
    } catch (error) {
      throw attempt.signal.aborted ? new Error('the proxy is not responding') : error;
    } finally {
      clearTimeout(timer);
      this.#connecting.delete(attempt);
    }
  }

  override destroy(): void {
    for (const attempt of this.#connecting) attempt.abort();
    super.destroy();
  }
}
