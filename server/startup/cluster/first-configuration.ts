/**
 * The first start of a cluster waits for every peer, so that all of them derive the same initial
 * configuration: ids and addresses from `cluster.peers`, incarnations from the peers. The cluster
 * id is a digest of it, so that nodes agree on it without a vote, and wiped disks or a different
 * first entry always result in another id.
 */

import { createHash } from 'node:crypto';
import type { Peer } from '../../../configs/config.js';
import type { Configuration, Member, NodeId } from '../../../membership/configuration.js';
import { configuration, encodeConfiguration } from '../../../membership/configuration.js';
import { newestCreationMs } from '../../../persistence/directory/incarnation.js';
import type { LogBatch } from '../../../persistence/log-store.js';

/** What a peer reports about itself in `raft.hello`. */
export interface HelloResponse {
  readonly incarnation: string;
  /** Null: it does not belong to a cluster yet. */
  readonly clusterId: string | null;
  /** Its `firstVotersDigest`, until it belongs to a cluster; null before it knows the voters. */
  readonly firstVoters: string | null;
}

export interface FirstStart {
  readonly self: { readonly id: NodeId; readonly incarnation: string };
  /** Includes this node. */
  readonly peers: readonly Peer[];
  /** Asks a peer until it answers; rejects if it refuses this node. */
  readonly askPeer: (peer: Peer) => Promise<Pick<HelloResponse, 'incarnation' | 'clusterId'>>;
  /** The id of the backup to start from; absent: none. */
  readonly backup?: string | undefined;
}

type Answer = readonly [peer: Peer, hello: Pick<HelloResponse, 'incarnation' | 'clusterId'>];

/**
 * Undefined if a peer already belongs to a cluster that this disk did not start. All peers are
 * asked until two rounds have the same result: the first one may have answered long before the
 * last, and have another disk by now.
 */
export async function firstConfiguration({
  self,
  peers,
  askPeer,
  backup,
}: FirstStart): Promise<Configuration | undefined> {
  /** The result of each round, by cluster id. */
  const candidates = new Map<string, Configuration>();
  let settle: (started: Configuration) => void = () => undefined;
  // If a peer has already started the cluster with the same answers, they are final, even if
  // another peer has stopped since.
  const settled = new Promise<Configuration>((resolve) => (settle = resolve));

  async function ask(peer: Peer): Promise<Answer> {
    if (peer.id === self.id) return [peer, { incarnation: self.incarnation, clusterId: null }];
    const hello = await askPeer(peer);
    const started = candidates.get(hello.clusterId ?? '');
    if (started !== undefined) settle(started);
    return [peer, hello];
  }

  async function askUntilStable(): Promise<Configuration | undefined> {
    for (let previousId: string | undefined; ;) {
      const answers = await Promise.all(peers.map(ask));
      const first = configurationOf(answers, backup);
      candidates.set(first.clusterId, first);
      const clusterIds = answers.flatMap(([, { clusterId }]) => clusterId ?? []);
      const [startedId] = clusterIds;
      if (startedId !== undefined)
        return clusterIds.every((id) => candidates.has(id)) ? candidates.get(startedId) : undefined;
      if (first.clusterId === previousId) return first;
      previousId = first.clusterId;
    }
  }

  return Promise.race([askUntilStable(), settled]);
}

function configurationOf(answers: readonly Answer[], backup: string | undefined): Configuration {
  const members = answers.map(([{ id, raft, rpc, http }, { incarnation }]): Member => ({
    id,
    incarnation,
    raft,
    rpc,
    http,
    voter: true,
  }));
  const rows = members.map(({ id, incarnation, raft, rpc, http }) => [id, incarnation, raft, rpc, http]);
  // The time decides where revisions start. An earlier release ignores it and starts elsewhere, so
  // it must not arrive at the same cluster id.
  const restoredAtMs = backup === undefined ? undefined : newestCreationMs(members);
  if (restoredAtMs !== undefined) rows.push([String(restoredAtMs)]);
  return configuration(digestOf(rows, backup), members);
}

/**
 * A digest of what must be the same on all nodes: the initial voters, their addresses, and the
 * backup to start from. Nodes compare it before any of them writes: with different lists, nodes
 * that start at the same time would form separate clusters on disks that are no longer empty.
 */
export function firstVotersDigest(peers: readonly Peer[], backup?: string): string {
  return digestOf(
    peers.map(({ id, raft, rpc, http }) => [id, raft, rpc, http]),
    backup,
  );
}

function digestOf(rows: ReadonlyArray<readonly string[]>, backup: string | undefined): string {
  const all = backup === undefined ? rows : [...rows, [backup]];
  const lines = all.map((row) => JSON.stringify(row)).sort();
  return createHash('sha256').update(lines.join('\n')).digest('hex').slice(0, 32);
}

/** The first write: the configuration as a committed entry, which is the same on every node. */
export function firstBatch(first: Configuration): LogBatch {
  const entry = { index: 1, term: 1, type: 'configuration', data: encodeConfiguration(first) } as const;
  return { entries: [entry], hardState: { term: 1, vote: undefined, commit: 1 } };
}
