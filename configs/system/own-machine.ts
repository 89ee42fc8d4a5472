/** Tells the addresses of this machine from those of others. */

import { isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';

export interface Connection {
  readonly remoteAddress?: string | undefined;
  readonly localAddress?: string | undefined;
}

/** Removes the prefix that a listener for both families gives to IPv4, and the zone of IPv6. */
function normalize(ip: string): string {
  return ip.replace(/^::ffff:(?=\d+\.)|%.*$/g, '').toLowerCase();
}

export function isLoopbackIp(ip: string): boolean {
  const plain = normalize(ip);
  return plain === '::1' || (isIPv4(plain) && plain.startsWith('127.'));
}

export function isOwnIp(ip: string): boolean {
  return isLoopbackIp(ip) || listInterfaceIps().includes(normalize(ip));
}

function listInterfaceIps(): string[] {
  try {
    return Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  } catch {
    // A sandbox may forbid the call, as systemd does without AF_NETLINK.
    return [];
  }
}

/** Listing the interfaces takes a system call, so each connection is examined once. */
const examined = new WeakMap<Connection, boolean>();

/** False if the other end is unknown, as it is once a connection has been reset. */
export function isFromOwnMachine(connection: Connection): boolean {
  const known = examined.get(connection);
  if (known !== undefined) return known;
  const { remoteAddress: remote, localAddress: local } = connection;
  const isOwn = remote !== undefined && (remote === local || isOwnIp(remote));
  examined.set(connection, isOwn);
  return isOwn;
}
