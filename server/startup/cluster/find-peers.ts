/** Finds the initial voters, and gets their identities before there is a cluster. */

import { JSONRPCErrorException } from 'json-rpc-2.0';
import { z } from 'zod';
import type { Config, Peer } from '../../../configs/config.js';
import type { Departure, Member, NodeId } from '../../../membership/configuration.js';
import { addressesOf } from '../options.js';
import type { HelloResponse } from './first-configuration.js';
import { deriveAddressToken, type Credentials } from '../../common/credentials.js';
import { createControlClient } from '../../rpc/control-client.js';
import { askStatus } from '../../rpc/ask-status.js';
import { ATTEMPT_TIMEOUT_MS, retry, type Search } from './find-cluster.js';
import { readDeparture } from '../../rpc/connection/errors.js';
import { HELLO_METHOD, helloParams } from '../../rpc/methods/hello.js';
import type { AddressBook } from '../../members/address-book.js';
import { describePeerWait } from '../decision/describe-wait.js';
import type { Settings } from '../settings.js';

type PeerSearch = Search & { readonly settings: Settings };

/**
 * The configured peers. If only their HTTP addresses are known, they are asked for their ids and
 * other addresses. Without any peers, this node alone.
 */
export async function findPeers(search: PeerSearch): Promise<readonly Peer[]> {
  const { config } = search.options;
  const { peers, peerUrls } = config.cluster;
  if (peers.length > 0) return peers;
  const self = { id: config.raft.nodeID, ...addressesOf(config) };
  const others = await Promise.all(
    peerUrls.map((url) =>
      retry(
        search,
        () => fetchPeer(config, search.settings.credentials, url),
        (why) => describePeerWait(url, why),
      ),
    ),
  );
  return [self, ...others.filter(({ id }) => id !== self.id)];
}

const statusSchema = z.object({
  id: z.string(),
  addresses: z.object({ raft: z.string(), rpc: z.string(), http: z.string() }),
});

/** Asks the node at an address of `cluster.peerUrls` for its id and other addresses. */
export async function fetchPeer({ raft }: Config, credentials: Credentials, url: string): Promise<Peer> {
  const status = await askStatus(url.replace(/^http:\/\//, ''), credentials, ATTEMPT_TIMEOUT_MS);
  const { id, addresses } = statusSchema.parse(status);
  // The list may contain this node. Another node with the same id would be omitted, and start a
  // cluster of its own.
  if (id === raft.nodeID && addresses.raft !== raft.advertisedAddr)
    throw new Error(`its id is also ${id}; give each node a unique id`);
  return { id, ...addresses };
}

const helloSchema = z.object({
  incarnation: z.string(),
  clusterId: z.string().nullable(),
  firstVoters: z.string().nullable(),
  peersDigest: z.string().optional(),
  introduction: z
    .object({ version: z.string().default('unknown'), features: z.array(z.string()).default([]) })
    .optional(),
});

/**
 * Like `sendHello`, but calls a node that has this node's id under a different id, since a node
 * refuses calls that come with its own.
 */
export async function askNode(search: Search, { id, raft }: Peer): Promise<HelloResponse> {
  if (raft === '' || raft.endsWith(':0')) throw new Error('it has no address');
  const self = search.roster.self();
  const caller = id === self.id ? { ...self, id: `another ${id}` } : self;
  return sendHello({ ...search, roster: { ...search.roster, self: () => caller } }, id, raft);
}

/** Like `askNode`, for an address at which anybody may listen: it does not get the peer secret. */
export async function askUntrustedNode(search: PeerSearch, node: Peer): Promise<HelloResponse> {
  const { options, roster, settings } = search;
  const { tls, peerSecret } = settings.credentials;
  const credentials = { tls, peerSecret: peerSecret && deriveAddressToken(peerSecret, node.raft) };
  const control = createControlClient({ roster, credentials, logger: options.logger, addressesOf: () => [] });
  try {
    return await askNode({ ...search, control }, node);
  } finally {
    control.close();
  }
}

/**
 * Calls `raft.hello` at `raft`, where the node `id` is expected: a member, or a node that waits to
 * be added. Rejects if it does not answer, or refuses.
 */
export async function sendHello(
  { options, roster, control }: Search,
  id: NodeId,
  raft: string,
): Promise<HelloResponse> {
  const params = helloParams(roster, id, options.config.raft.electionTimeoutMs);
  return helloSchema.parse(await control.callAddress(raft, HELLO_METHOD, params, ATTEMPT_TIMEOUT_MS));
}

/** Asks a member, at all its known addresses, whether this node was removed or replaced. */
export async function askDeparture(
  search: Search & { readonly addressBook: AddressBook },
  member: Member,
): Promise<Departure | undefined> {
  const { addressBook } = search;
  const addresses = [...new Set(addressBook.addressesOf(member.id).map(({ raft }) => raft))];
  const answers = await Promise.allSettled(addresses.map((address) => sendHello(search, member.id, address)));
  const refusals = answers.flatMap((answer): unknown[] =>
    answer.status === 'rejected' ? [answer.reason] : [],
  );
  // A refusal shows that the member is reachable, too.
  addressBook.recordCall(
    member.id,
    refusals.length < answers.length || refusals.some((why) => why instanceof JSONRPCErrorException),
  );
  return refusals.map(readDeparture).find((departure) => departure !== undefined);
}
