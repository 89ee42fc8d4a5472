/** Finds ports for the nodes of `npm start` if those of their files are taken. */

import { once } from 'node:events';
import { createServer } from 'node:net';
import { formatAddress, parseAddress } from '../../configs/address.js';
import type { Config } from '../../configs/config.js';
import { checkAddresses, keysByAddress, ListenError } from '../../server/startup/addresses.js';

/** More than the span of the shipped ports, so that 8080 becomes 8180, and 8102 becomes 8202. */
const STEP = 100;
const STEPS_MAX = 20;

export interface MovedPorts {
  /** Says which address is taken, and which ports are used instead. */
  readonly note: string;
  /** For each node, the variables that override the addresses of its file. */
  readonly variables: readonly Readonly<Record<string, string>>[];
}

/** Throws with a line for each node that can't listen. */
export async function checkPortsFree(configs: readonly Config[]): Promise<void> {
  const problems: string[] = [];
  for (const config of configs)
    await checkAddresses(config).catch((error: unknown) => {
      if (!(error instanceof ListenError)) throw error;
      problems.push(error.message);
    });
  if (problems.length > 0) throw new Error(problems.join('\n'));
}

/**
 * Raises all ports by the same number until all are free, so that a later start finds the same
 * ones. Undefined if those of the files are free.
 */
export async function findFreePorts(configs: readonly Config[]): Promise<MovedPorts | undefined> {
  const addresses = configs.flatMap((config) => [...keysByAddress(config).keys()]);
  const taken = await findTaken(addresses);
  if (taken === undefined) return undefined;
  for (let offset = STEP; offset <= STEPS_MAX * STEP; offset += STEP) {
    const move = (address: string): string => {
      const { host, port } = parseAddress(address);
      return formatAddress({ host, port: port + offset });
    };
    if ((await findTaken(addresses.map(move))) !== undefined) continue;
    const clients = configs.map(({ httpAddr }) => move(httpAddr)).join(', ');
    return {
      note: `${taken} is taken, so all ports are shifted by ${offset}: clients use ${clients}.`,
      variables: configs.map(({ httpAddr, rpcAddr, raft, cluster }) => ({
        KV_HTTP_ADDR: move(httpAddr),
        KV_RPC_ADDR: move(rpcAddr),
        KV_RAFT_ADDR: move(raft.bindAddr),
        KV_PEERS: cluster.peers
          .map((peer) => `${peer.id}=${[peer.raft, peer.rpc, peer.http].map(move).join('|')}`)
          .join(','),
      })),
    };
  }
  // Names what is wrong with the ports of the files.
  await checkPortsFree(configs);
  return undefined;
}

async function findTaken(addresses: readonly string[]): Promise<string | undefined> {
  for (const address of addresses) {
    const server = createServer().listen(parseAddress(address));
    try {
      await once(server, 'listening');
    } catch {
      return address;
    }
    await once(server.close(), 'close');
  }
  return undefined;
}
