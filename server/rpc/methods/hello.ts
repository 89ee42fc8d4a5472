/**
 * `raft.hello`, the first call on every Raft connection: both sides check that they belong together
 * before they accept messages. Election timeouts must be the same, because the leader's lease
 * relies on those of the other nodes (thesis §6.4.1).
 */

import { z } from 'zod';
import { memberOf, type NodeId } from '../../../membership/configuration.js';
import type { Method } from '../connection/rpc-server.js';
import type { Channel } from '../connection/channel.js';
import { parseParams, RPC_CODES, RpcError } from '../connection/errors.js';
import { checkSender, identitySchema, type Envelope, type Roster } from './identity.js';
import { explainOldRelease, type Identity, type Introduction } from '../../members/address-book.js';
import { PROTOCOL_VERSION } from '../connection/upgrade.js';

export const HELLO_METHOD = 'raft.hello';

/** The shortest and the longest election timeout, in ms. */
export type ElectionTimeout = readonly [minMs: number, maxMs: number];

const introductionSchema = z.object({
  addresses: z.strictObject({ raft: z.string().min(1), rpc: z.string().min(1), http: z.string().min(1) }),
  version: z.string(),
  features: z.array(z.string()).readonly().default([]),
  etcd: z.string().optional(),
  recordedAt: z.int().optional(),
});

const helloSchema = z.strictObject({
  cluster: z.string().min(1),
  clusterId: z.string().min(1).nullable(),
  from: identitySchema,
  toId: z.string().min(1),
  electionTimeoutMs: z.tuple([z.number().positive(), z.number().positive()]),
  protocol: z.int().positive(),
  introduction: introductionSchema.optional(),
});

const helloResult = z.object({
  id: z.string(),
  incarnation: z.string(),
  clusterId: z.string().nullable(),
  firstVoters: z.string().nullable(),
  peersDigest: z.string().optional(),
  protocol: z.int(),
  introduction: introductionSchema,
});

/** The answer to `raft.hello`. */
export type HelloResult = z.infer<typeof helloResult>;

/** The serving side. Calls `onHandshake` for every channel that passes. */
export function helloMethod(
  roster: Roster,
  electionTimeoutMs: ElectionTimeout,
  onHandshake: (channel: Channel, envelope: Envelope) => void,
): Method {
  return (params, { channel }): HelloResult => {
    const hello = parseParams(helloSchema, params);
    const self = roster.self();
    const { cluster, clusterId, introduction } = hello;
    const isOtherCluster =
      cluster === roster.clusterName && clusterId !== null && clusterId !== roster.clusterId();
    if (isOtherCluster && introduction !== undefined && hello.toId === self.id && hello.from.id !== self.id)
      roster.calledFrom?.(clusterId, introduction, hello.from.id);
    checkSender(hello, roster);
    if (hello.toId !== self.id) {
      throw new RpcError(
        `this node is ${self.id}, but the call is for ${hello.toId}`,
        RPC_CODES.wrongReceiver,
        {
          field: 'toId',
        },
      );
    }
    if (hello.protocol !== PROTOCOL_VERSION) {
      throw handshakeRefused(
        'protocol',
        `${self.id} uses protocol version ${PROTOCOL_VERSION}, but ${hello.from.id} uses version ${hello.protocol}: run the same release on both`,
      );
    }
    const [min, max] = hello.electionTimeoutMs;
    if (min !== electionTimeoutMs[0] || max !== electionTimeoutMs[1]) {
      throw handshakeRefused(
        'electionTimeoutMs',
        `${self.id} has election timeouts of ${electionTimeoutMs.join(' to ')} ms, but ${hello.from.id} has ${min} to ${max} ms: set the same raft.electionTimeout on every node`,
      );
    }
    checkRelease(hello.from.id, introduction, roster);
    checkAddress(hello.from, introduction, roster);
    if (introduction !== undefined) roster.remember(hello.from, introduction);
    if (channel !== undefined) onHandshake(channel, { cluster, clusterId, from: hello.from, to: self });
    return {
      ...self,
      clusterId: roster.clusterId() ?? null,
      firstVoters: roster.firstVoters() ?? null,
      ...(roster.peersDigest && { peersDigest: roster.peersDigest() }),
      protocol: PROTOCOL_VERSION,
      introduction: roster.introduction(),
    };
  };
}

function handshakeRefused(field: string, message: string): RpcError {
  return new RpcError(message, RPC_CODES.handshake, { field });
}

/** Calls `raft.hello`, and checks the answer. Throws if the other side refuses, or is not `to`. */
export async function handshake(
  channel: Channel,
  to: Identity,
  roster: Roster,
  electionTimeoutMs: ElectionTimeout,
  timeoutMs: number,
): Promise<Introduction> {
  const answer = helloResult.safeParse(
    await channel.request(HELLO_METHOD, helloParams(roster, to.id, electionTimeoutMs), timeoutMs),
  );
  if (!answer.success) throw handshakeRefused('', 'the response to raft.hello is not valid');
  const { id, incarnation } = answer.data;
  if (id !== to.id || incarnation !== to.incarnation) {
    throw handshakeRefused(
      'to',
      `${channel.remote} is ${id} (${incarnation}), not ${to.id} (${to.incarnation}): either it is a different node, or its disk was replaced`,
    );
  }
  checkRelease(id, answer.data.introduction, roster);
  checkAddress(to, answer.data.introduction, roster);
  roster.remember(to, answer.data.introduction);
  return answer.data.introduction;
}

/** A release that can't apply the entries of this cluster must never receive them. */
function checkRelease(id: NodeId, introduction: Introduction | undefined, roster: Roster): void {
  const why = explainOldRelease(id, introduction, roster.stateFormat?.());
  if (why !== undefined) throw handshakeRefused('introduction', why);
}

/** A disk that has never learned the address of its own voter is a second instance of it. */
function checkAddress(
  { id, incarnation }: Identity,
  introduction: Introduction | undefined,
  roster: Roster,
): void {
  const committed = roster.committedConfiguration?.();
  if (committed === undefined || (introduction?.recordedAt ?? Infinity) >= committed.index) return;
  const member = memberOf(committed.configuration, id);
  if (member?.incarnation !== incarnation || !member.voter || member.raft === introduction?.addresses.raft)
    return;
  throw handshakeRefused(
    'introduction',
    `${id} has moved to ${member.raft}, so a disk at another address may be missing votes and log entries: stop that node, or start it with --rejoin`,
  );
}

/** The params of `raft.hello`, from this node to `toId`. */
export function helloParams(roster: Roster, toId: NodeId, electionTimeoutMs: ElectionTimeout): object {
  return {
    cluster: roster.clusterName,
    clusterId: roster.clusterId() ?? null,
    from: roster.self(),
    toId,
    electionTimeoutMs,
    protocol: PROTOCOL_VERSION,
    introduction: roster.introduction(),
  };
}
