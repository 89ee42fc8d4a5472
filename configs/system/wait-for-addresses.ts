/**
 * At a boot, an address or its name may appear after systemd has started the program, as with DHCP
 * or a VPN. The program waits by itself, since systemd gives up after five quick starts.
 */

import { createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { parseAddress } from '../address.js';

/** Our units set it. Earlier releases run under them too, and warn of unknown `KV_` variables. */
const VARIABLE = 'QUORUMKV_WAIT_FOR_ADDRESS';
const RETRY_MS = 1000;

/** If the variable is 1, waits until this machine has the hosts. Reports each new reason once. */
export async function waitForAddresses(
  addresses: Iterable<string>,
  env: NodeJS.ProcessEnv,
  warn: (message: string) => void,
): Promise<void> {
  if (env[VARIABLE] !== '1') return;
  for (const address of addresses) {
    const { host } = parseAddress(address);
    if (host === undefined) continue;
    let reported: string | undefined;
    for (;;) {
      const reason = await findReasonToWait(host);
      if (reason === undefined) break;
      if (reason !== reported)
        warn(`waiting to listen on ${address}: ${reason}; if the address is wrong, correct it and restart`);
      reported = reason;
      await delay(RETRY_MS);
    }
  }
}

/** Other errors are left to the real listener, which reports them. */
function findReasonToWait(host: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', ({ code, syscall }: NodeJS.ErrnoException) => {
      if (syscall === 'getaddrinfo') resolve('its name does not resolve');
      else resolve(code === 'EADDRNOTAVAIL' ? 'this machine has no such address' : undefined);
    });
    server.listen({ host, port: 0 }, () => server.close(() => resolve(undefined)));
  });
}
