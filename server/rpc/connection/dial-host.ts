/** Opens bare TCP connections, to see whether a machine is up (`server/node/host-probes.ts`). */

import { connect, type NetConnectOpts } from 'node:net';
import { UNREACHABLE_CODES } from '../../../api/unreachable-codes.js';
import { readAddress } from '../../../configs/address.js';
import type { Dial } from '../../common/ports.js';
import { findAddresses } from './resolve-host.js';

/** Resolves with undefined if there is no address, or a name can't be resolved. */
export async function prepareDial(addresses: readonly string[]): Promise<Dial | undefined> {
  const targets: NetConnectOpts[] = [];
  for (const address of new Set(addresses)) {
    const target = readAddress(address);
    if (!target.ok) return undefined;
    const found = await findAddresses(target.value.host).catch(() => []);
    if (found.length === 0) return undefined;
    // Node.js would try a name's addresses in turn, and a filtered one can outlast the whole probe.
    for (const { address: host } of found) targets.push({ ...target.value, host });
  }
  if (targets.length === 0) return undefined;
  return (onAnswer) => {
    const sockets = targets.map((target) =>
      connect(target, onAnswer)
        .on('error', ({ code = '' }: NodeJS.ErrnoException) => {
          if (!UNREACHABLE_CODES.has(code)) onAnswer();
        })
        .unref(),
    );
    return () => {
      for (const socket of sockets) socket.destroy();
    };
  };
}
