/** What a node needs of node:http beyond its documentation (`docs/internals/toolchain.md`). */

import type { Server } from 'node:http';

/**
 * Returns a sentence for each behaviour that this release of Node.js seems to lack.
 *
 * @param server a new server of node:http, to which nothing was added yet
 */
export function findMissingInternals(server: Server): readonly string[] {
  const missing: string[] = [];
  if (server.listenerCount('connection') !== 1)
    missing.push('node:http has no listener for connections, so the etcd port may hang');
  if (server.listenerCount('listening') !== 1)
    missing.push("node:http has no listener for 'listening', so an embedded node may be slow to stop");
  if (!('httpAllowHalfOpen' in server))
    missing.push(
      'node:http has no httpAllowHalfOpen, so clients that close their sending side may get no response',
    );
  return missing;
}
