/**
 * Every call between nodes identifies its sender, receiver and cluster, and is refused before
 * anything else if it is not for this node: messages from elsewhere must never change a term or a
 * vote. A Raft message may leave this envelope out, and then has that of its connection's
 * `raft.hello`. It is checked all the same, since the sender may have been removed meanwhile.
 */

import { z } from 'zod';
import { compileSchema } from '../../common/compile-schema.js';
import { isPlainObject } from '../../../configs/tree.js';
import { classifyDeparture, type NodeId } from '../../../membership/configuration.js';
import type { ConfigurationAt } from '../../../raft/entry.js';
import type { Identity, Introduction } from '../../members/address-book.js';
import type { CallContext, Method } from '../connection/rpc-server.js';
import { firstFault, parseParams, RPC_CODES, RpcError, type Survivor } from '../connection/errors.js';

/** What this node knows about itself and the others; read for every call. */
export interface Roster {
  readonly clusterName: string;
  self(): Identity;
  /** Undefined until this node belongs to a cluster. */
  clusterId(): string | undefined;
  /**
   * A digest of the initial voters of a new cluster; undefined before they are known, and once this
   * node belongs to a cluster.
   */
  firstVoters(): string | undefined;
  /** The digest of its peers alone. It agrees to nothing, and only shows that two lists differ. */
  peersDigest?(): string | undefined;
  peerIncarnation(id: NodeId): string | undefined;
  /** Whether the committed configuration says that (id, incarnation) was removed or replaced. */
  isReplaced(id: NodeId, incarnation: string): boolean;
  /** Undefined until this node takes part in consensus. */
  committedConfiguration?(): ConfigurationAt | undefined;
  introduction(): Introduction;
  /** The format of this node's state, once it is open. Nodes that don't support it are refused. */
  stateFormat?(): number | undefined;
  /** Called when another node has introduced itself and was not refused. */
  remember(who: Identity, introduction: Introduction): void;
  /**
   * Called when a node of another cluster has called this node by its id (or of any cluster, if
   * this one has none yet).
   */
  calledFrom?(clusterId: string, introduction: Introduction, caller: NodeId): void;
  /** Called when the node `id` answers that it has formed a new cluster without this node. */
  refusedBySurvivor?(id: NodeId, survivor: Survivor): void;
}

/** The length of a name, id or incarnation. */
const NAME_LENGTH_MAX = 256;

const name = z.string().min(1).max(NAME_LENGTH_MAX);

export const identitySchema = z.strictObject({ id: name, incarnation: name });

const envelopeSchema = z.object({
  cluster: name,
  /** Null: the sender belongs to no cluster yet. */
  clusterId: name.nullable(),
  from: identitySchema,
  to: identitySchema,
});
/** The fields of a call that identify its origin and destination. */
export type Envelope = z.infer<typeof envelopeSchema>;

/** The envelope for a call from this node. */
export function envelopeTo(roster: Roster, to: Identity): Envelope {
  return { cluster: roster.clusterName, clusterId: roster.clusterId() ?? null, from: roster.self(), to };
}

/**
 * Throws if a call from `from` must be refused: -32001 for another cluster, -32003 for a sender
 * that was replaced.
 */
export function checkSender(
  { cluster, clusterId, from }: Pick<Envelope, 'cluster' | 'clusterId' | 'from'>,
  roster: Roster,
): void {
  const self = roster.self();
  // The sender logs these messages too, so they name both nodes.
  if (cluster !== roster.clusterName) {
    throw new RpcError(
      `cluster name mismatch: ${self.id} has "${roster.clusterName}", but ${from.id} has "${cluster}"; set the same cluster.name on both`,
      RPC_CODES.wrongCluster,
      { field: 'cluster' },
    );
  }
  const ownClusterId = roster.clusterId();
  // If one of the nodes has no cluster id yet, only incarnations are compared.
  if (clusterId !== null && ownClusterId !== undefined && clusterId !== ownClusterId) {
    // Only `--force-new-cluster` carries departed members over into another cluster.
    const survivor = roster.isReplaced(from.id, from.incarnation)
      ? { incarnation: self.incarnation, raft: roster.introduction().addresses.raft }
      : undefined;
    throw new RpcError(
      `cluster id mismatch: ${self.id} has ${ownClusterId}, but ${from.id} has ${clusterId}; to move a node into another cluster, start it with --rejoin`,
      RPC_CODES.wrongCluster,
      { field: 'clusterId', ...(survivor && { survivor }) },
    );
  }
  if (from.id === self.id || roster.isReplaced(from.id, from.incarnation)) {
    const why =
      from.id === self.id
        ? 'has the same id as this node'
        : 'was removed from the cluster, or its disk was replaced';
    const committed = roster.committedConfiguration?.()?.configuration;
    const isReplaced = committed !== undefined && classifyDeparture(committed, from.id) === 'replaced';
    throw new RpcError(`the sender ${from.id} (${from.incarnation}) ${why}`, RPC_CODES.replacedSender, {
      field: 'from',
      ...(from.id !== self.id && { departed: true, ...(isReplaced && { replaced: true }) }),
    });
  }
}

/** Separates the envelope of a call from its other fields. Throws if it has none. */
function splitParams(params: unknown, implied: Envelope | undefined): [Envelope, fields: object] {
  if (implied !== undefined && isPlainObject(params) && !('from' in params)) return [implied, params];
  const parsed = compileSchema(envelopeSchema).safeParse(params);
  if (!parsed.success) {
    const { field, message } = firstFault(parsed.error);
    throw new RpcError(
      `the call does not identify its sender, recipient and cluster: ${field === '' ? 'params' : field}: ${message}`,
      RPC_CODES.missingIdentity,
      { field },
    );
  }
  const { cluster, clusterId, from, to, ...fields } = params as Envelope;
  return [parsed.data, fields];
}

/** Throws unless the call is meant for this node. */
function checkEnvelope(envelope: Envelope, roster: Roster): void {
  checkSender(envelope, roster);
  const self = roster.self();
  if (envelope.to.id !== self.id || envelope.to.incarnation !== self.incarnation) {
    throw new RpcError(
      `this node is ${self.id} (${self.incarnation}), but the call is for ${envelope.to.id} (${envelope.to.incarnation})`,
      RPC_CODES.wrongReceiver,
      { field: 'to' },
    );
  }
  if (envelope.clusterId === null && roster.clusterId() !== undefined) {
    throw new RpcError('the call does not include the cluster id', RPC_CODES.missingIdentity, {
      field: 'clusterId',
    });
  }
}

/**
 * A method that accepts only calls for this node, with exactly the fields of `shape` beside the
 * envelope. Refusals as in `checkEnvelope`; other errors are -32602 and name the field.
 *
 * @param findImplied returns the envelope for a call that has none
 */
export function identifiedMethod<Shape extends z.ZodRawShape>(
  roster: Roster,
  shape: Shape,
  handler: (fields: z.infer<z.ZodObject<Shape>>, envelope: Envelope, context: CallContext) => unknown,
  findImplied?: (context: CallContext) => Envelope | undefined,
): Method {
  const body = z.strictObject(shape);
  return (params, context) => {
    const [envelope, fields] = splitParams(params, findImplied?.(context));
    checkEnvelope(envelope, roster);
    return handler(parseParams(body, fields), envelope, context);
  };
}
