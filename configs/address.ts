/** Addresses in the configuration: `host:port`, `:8080` for all interfaces, `[::1]:80` for IPv6. */

import { isIPv4, isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import { bad, good, show, type ParseResult } from './problem.js';

/** An address to listen on or to connect to. */
export interface Address {
  /**
   * A host name, an IPv4 address, or an IPv6 address without brackets; undefined: all interfaces.
   */
  readonly host: string | undefined;
  /** 0 to 65535; 0 lets the kernel choose. */
  readonly port: number;
}

export const PORT_MAX = 65_535;
/** RFC 1123 does not allow underscores, but container platforms use them. */
const HOST_NAME = /^(?!-)[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*\.?$/;
const HOST_NAME_LENGTH_MAX = 253;
const LOOKS_LIKE_IPV4 = /^[\d.]+$/;
const USAGE = 'use "host:port", ":port" for every interface, or "[IPv6]:port"';

function isHost(host: string): boolean {
  if (LOOKS_LIKE_IPV4.test(host)) return isIPv4(host);
  return host.length <= HOST_NAME_LENGTH_MAX && HOST_NAME.test(host);
}

function splitHost(text: string): { host: string; port: string } | undefined {
  const bracketed = /^\[([^\]]*)\]:(\d+)$/.exec(text);
  if (bracketed !== null) {
    const [, host = '', port = ''] = bracketed;
    return isIPv6(host) ? { host, port } : undefined;
  }
  const [host, port, ...rest] = text.split(':');
  if (host === undefined || port === undefined || rest.length > 0 || !/^\d+$/.test(port)) return undefined;
  return host === '' || isHost(host) ? { host, port } : undefined;
}

function hint(text: string): string {
  if (/^[a-z]+:\/\//i.test(text)) return 'remove the scheme and the path: use "host:port"';
  if (isIPv6(text) || /^[\da-f:]*::[\da-f:]*$/i.test(text))
    return 'put an IPv6 address in brackets: "[::1]:8080"';
  if (/^\d+$/.test(text)) return `use ":${text}" for port ${text} on every interface, or "host:${text}"`;
  if (isHost(text)) return `the port is missing: use "${text}:8080"`;
  return USAGE;
}

/** Parses an address; the error says how to write it. */
export function readAddress(value: unknown): ParseResult<Address> {
  if (typeof value !== 'string') {
    return bad(
      `${show(value)} is not an address; ${typeof value === 'number' ? hint(String(value)) : USAGE}`,
    );
  }
  const text = value.trim();
  const parts = splitHost(text);
  if (parts === undefined) return bad(`${show(value)} is not an address; ${hint(text)}`);
  const port = Number(parts.port);
  if (port > PORT_MAX) return bad(`${show(value)} has no valid port; use a port from 0 to ${PORT_MAX}`);
  return good({ host: parts.host === '' ? undefined : parts.host, port });
}

/**
 * Parses an address of a validated {@link ./config.js#Config}.
 *
 * @throws RangeError if it is not an address
 */
export function parseAddress(text: string): Address {
  const result = readAddress(text);
  if (!result.ok) throw new RangeError(result.problem);
  return result.value;
}

/** The text for {@link parseAddress}. */
export function formatAddress({ host, port }: Address): string {
  if (host === undefined) return `:${port}`;
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Whether this host is a wildcard, which listens on all interfaces. */
export function isWildcardHost(host: string | undefined): boolean {
  if (host === undefined) return true;
  if (isIPv4(host)) return host === '0.0.0.0';
  return isIPv6(host) && /^[0:]+$/.test(host);
}

/** The address at which others probably reach this one: the host name replaces a wildcard. */
export function reachableAddress(text: string): string {
  const { host, port } = parseAddress(text);
  return formatAddress({ host: isWildcardHost(host) ? hostname() : host, port });
}

/** Parses an address for other nodes to connect to, which needs a specific host. */
export function readReachableAddress(value: unknown, allowPort0: boolean): ParseResult<string> {
  const result = readAddress(value);
  if (!result.ok) return result;
  const { host, port } = result.value;
  if (isWildcardHost(host))
    return bad(`${show(value)} is not a specific host; use the host that other nodes use to reach that node`);
  if (port === 0 && !allowPort0)
    return bad(`${show(value)} has port 0, which can't be connected to; use the actual port`);
  return good(formatAddress(result.value));
}

/** Why a server can't listen on this address, and what to do about it. */
export function listenProblem(address: string, { code, message }: NodeJS.ErrnoException): string {
  const remedies: Readonly<Record<string, string>> = {
    EADDRINUSE: 'another process is listening on it; stop that process, or use a different address',
    EADDRNOTAVAIL:
      'this machine has no such address; listen on one of its own addresses, and set this one as the advertised address',
  };
  return `can't listen on ${address}: ${remedies[code ?? ''] ?? `${message}; use a different address`}`;
}
