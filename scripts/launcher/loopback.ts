/** Addresses for servers on this machine that are stopped and restarted. */

import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { PORT_MAX } from '../../configs/address.js';

/**
 * A loopback address that only this process uses: 127.64.0.0 to 127.127.255.255, derived from the
 * process id, which has at most 22 bits. So no other process gets a port of a server that is down.
 * Only Linux supports all of 127.0.0.0/8; elsewhere it is 127.0.0.1, and a port may be taken.
 */
export const LOOPBACK_HOST =
  process.platform === 'linux'
    ? `127.${64 + ((process.pid >> 16) & 63)}.${(process.pid >> 8) & 255}.${process.pid & 255}`
    : '127.0.0.1';

/** Addresses in use; the kernel would assign them again while a node is down. */
const allocated = new Set<string>();

/** Returns `count` different `host:port`, with ports chosen by the kernel. */
export async function freeAddresses(count: number, host = LOOPBACK_HOST): Promise<readonly string[]> {
  const addresses: string[] = [];
  while (addresses.length < count) {
    const server = createServer().listen(0, host);
    await once(server, 'listening');
    const address = `${host}:${(server.address() as AddressInfo).port}`;
    await new Promise((resolve) => server.close(resolve));
    if (allocated.has(address)) continue;
    allocated.add(address);
    addresses.push(address);
  }
  return addresses;
}

/** A port of `LOOPBACK_HOST`. Listening on port 0 could take that of a node which is down. */
export async function freePort(): Promise<number> {
  const [address = ''] = await freeAddresses(1);
  return Number(address.split(':')[1]);
}

/** A free `host:port` whose next port is free too, as a node of `kv init` needs. */
export async function freeAddressPair(): Promise<readonly [string, string]> {
  for (;;) {
    const port = await freePort();
    const next = `${LOOPBACK_HOST}:${port + 1}`;
    if (port === PORT_MAX || allocated.has(next)) continue;
    allocated.add(next);
    const server = createServer().listen(port + 1, LOOPBACK_HOST);
    const isFree = await once(server, 'listening').then(
      () => true,
      () => false,
    );
    await new Promise((resolve) => server.close(resolve));
    if (isFree) return [`${LOOPBACK_HOST}:${port}`, next];
  }
}
