/** Finds the initial voters, and gets their identities before there is a cluster. */

import { JSONRPCErrorException } from 'json-rpc-2.0';
import { z } from 'zod';
import type { Peer } from '../../../configs/config.js';
import type { Member, NodeId } from '../../../membership/configuration.js';
import { addressesOf } from '../options.js';
import type { Greeting } from './first-configuration.js';
import { askStatus } from '../../rpc/ask-status.js';
import { retry, type Search } from './find-cluster.js';
import { isDepartedRefusal } from '../../rpc/connection/errors.js';
import { HELLO_METHOD, helloParams } from '../../rpc/methods/hello.js';
import type { Reachable } from '../stages/listen.js';

const ATTEMPT_TIMEOUT_MS = 1000;

/**
 * The peers in the file. If it has only HTTP addresses, the peers are asked for the rest; without
 * any, this node alone.
 */
export async function findPeers(search: Search & Pick<Reachable, 'settings'>): Promise<readonly Peer[]> {
  const { config } = search.options;
  const { peers, peerUrls } = config.cluster;
  if (peers.length > 0) return peers;
  const self = { id: config.raft.nodeID, ...addressesOf(config) };
  const others = await Promise.all(
    peerUrls.map((url) => untilAnswered(search, url, () => placeOf(search, url))),
  );
  return [self, ...others.filter(({ id }) => id !== self.id)];
}

const statusSchema = z.object({
  id: z.string(),
  addresses: z.object({ raft: z.string(), rpc: z.string(), http: z.string() }),
});

async function placeOf({ options, settings }: Parameters<typeof findPeers>[0], url: string): Promise<Peer> {
  const { raft } = options.config;
  const status = await askStatus(url.replace(/^http:\/\//, ''), settings.credentials, ATTEMPT_TIMEOUT_MS);
  const { id, addresses } = statusSchema.parse(status);
  // The list may contain this node. Another node with the same id would be omitted, and start a
  // cluster of its own.
  if (id === raft.nodeID && addresses.raft !== raft.advertisedAddr)
    throw new Error(`it is called ${id} as well; give each node an id of its own`);
  return { id, ...addresses };
}

const greetingSchema = z.object({
  incarnation: z.string(),
  clusterId: z.string().nullable(),
  firstVoters: z.string().nullable(),
  introduction: z.object({ features: z.array(z.string()).default([]) }).optional(),
});

/**
 * Asks until the peer answers: all initial voters are needed, and all must have the same list. A
 * peer that already belongs to a cluster is checked by its cluster id instead.
 *
 * @param own the digest of this node's list; see `firstVotersDigest`
 * @throws as `retry`
 */
export function greetPeer(search: Search, peer: Peer, own: string): Promise<Greeting> {
  return untilAnswered(search, `${peer.id} (${peer.raft})`, async () => {
    const greeting = await askNewcomer(search, peer.id, peer.raft);
    const { clusterId, firstVoters } = greeting;
    if (clusterId !== null || firstVoters === own) return greeting;
    throw new Error(
      firstVoters === null
        ? 'it still looks for its own peers'
        : 'its cluster.peers is not the list of this node, or one of the two lacks the backup that the other starts from: make ids and addresses the same on every node; where kv restore was forgotten, stop the node, delete its data directory, and restore there',
    );
  });
}

function untilAnswered<T>(search: Search, peer: string, ask: () => Promise<T>): Promise<T> {
  return retry(search, ask, (why) => ({
    status: `the first start waits for every peer: ${peer} is not ready for it yet (${why})`,
    log: 'waiting for a peer before the first start',
    fields: { peer },
  }));
}

/**
 * Asks which node listens at `raft`, where `id` is expected: one that waits to be added, or a
 * member. Rejects without an answer, or if it refuses.
 */
export async function askNewcomer(
  { options, roster, control }: Search,
  id: NodeId,
  raft: string,
): Promise<Greeting> {
  const params = helloParams(roster, id, options.config.raft.electionTimeoutMs);
  return greetingSchema.parse(await control.callAddress(raft, HELLO_METHOD, params, ATTEMPT_TIMEOUT_MS));
}

/**
 * Calls `raft.hello` of a member at all of its possible addresses: whether it refuses this node as
 * removed.
 */
export async function isRefusedBy(reachable: Reachable, member: Member): Promise<boolean> {
  const { addressBook } = reachable;
  const places = [...new Set(addressBook.placesOf(member.id).map(({ raft }) => raft))];
  const answers = await Promise.allSettled(places.map((place) => askNewcomer(reachable, member.id, place)));
  const refusals = answers.flatMap((answer): unknown[] =>
    answer.status === 'rejected' ? [answer.reason] : [],
  );
  // A refusal is an answer, too.
  addressBook.asked(
    member.id,
    refusals.length < answers.length || refusals.some((why) => why instanceof JSONRPCErrorException),
  );
  return refusals.some(isDepartedRefusal);
}
