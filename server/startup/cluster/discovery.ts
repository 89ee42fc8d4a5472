/** Finds members through DNS (Consul, Kubernetes), so that containers need no fixed list. */

import { lookup, resolveSrv } from 'node:dns/promises';

/** `addresses` resolves to all addresses of a name, including those in the hosts file. */
const SYSTEM_RESOLVER = { srv: resolveSrv, addresses: (name: string) => lookup(name, { all: true }) };

/** More than any cluster has members. */
const ADDRESSES_MAX = 64;

/**
 * Resolves `host:port` to RPC addresses, without a cache: if the name has SRV records, their
 * hosts and ports, then the same hosts with `port`; otherwise all A and AAAA records with that
 * port. Rejects if the name is unknown.
 */
export async function discover(dns: string, resolver = SYSTEM_RESOLVER): Promise<readonly string[]> {
  const colon = dns.lastIndexOf(':');
  const [host, port] = [dns.slice(0, colon), dns.slice(colon + 1)];
  const services = await resolver.srv(host).catch(() => []);
  if (services.length > 0) {
    const records = services.slice(0, ADDRESSES_MAX);
    const targets = records.map((service) => `${service.name}:${service.port}`);
    // SRV records may only have the port for clients.
    return [...new Set([...targets, ...records.map((service) => `${service.name}:${port}`)])];
  }
  const found = await resolver.addresses(host);
  return found
    .slice(0, ADDRESSES_MAX)
    .map(({ address, family }) => (family === 6 ? `[${address}]:${port}` : `${address}:${port}`));
}
