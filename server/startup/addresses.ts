/** The addresses that a node listens on, and whether they are available. */

import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { listenProblem, parseAddress } from '../../configs/address.js';
import type { Config } from '../../configs/config.js';

/** Throws a `ListenError` if an address is not available now. Leaves none open. */
export async function checkAddresses(config: Config): Promise<void> {
  const opened: Server[] = [];
  try {
    // Each server stays open until the end, so that two spellings of one address collide.
    for (const [address, names] of listAllAddresses(config)) {
      const server = createServer((socket) => socket.destroy());
      await listenOn(server, address, names, config.source);
      opened.push(server);
    }
  } finally {
    await Promise.all(opened.map((server) => once(server.close(), 'close')));
  }
}

/** As `keysByAddress`, with the address of the etcd API. */
export function listAllAddresses(config: Config): Map<string, string[]> {
  const keys = keysByAddress(config);
  if (config.etcd.addr !== '') keys.set(config.etcd.addr, ['etcd.addr']);
  return keys;
}

/** The configuration keys of each address; several may share one. */
export function keysByAddress({ httpAddr, rpcAddr, pprofAddr, raft }: Config): Map<string, string[]> {
  const keys = new Map<string, string[]>();
  for (const [key, address] of Object.entries({
    pprofAddr,
    httpAddr,
    rpcAddr,
    'raft.bindAddr': raft.bindAddr,
  }))
    if (address !== '') keys.set(address, [...(keys.get(address) ?? []), key]);
  return keys;
}

/** An address is not available; the message is one line with the remedy. */
export class ListenError extends Error {
  override readonly name = 'ListenError';
}

/** The error for a member of a multi-node cluster that has no port for the other nodes. */
export function missingAddresses({ source, raft }: Config): ListenError {
  return new ListenError(
    `${source}: ${raft.dataDir} belongs to a multi-node cluster, but this node has no addresses for the other nodes to reach; set cluster.peers, or rpcAddr and raft.bindAddr`,
  );
}

/** @param keys the configuration keys with this address; an error names the last one */
export function listenOn(
  server: Server,
  address: string,
  keys: readonly string[],
  source: string,
): Promise<void> {
  const { host, port } = parseAddress(address);
  return new Promise((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      reject(new ListenError(`${source}: ${keys.at(-1)}: ${listenProblem(address, error)}`));
    });
    server.listen({ port, ...(host === undefined ? {} : { host }) }, () => resolve());
  });
}
