/**
 * How a node with an empty disk gets into a cluster: it starts a new one with its peers, or joins a
 * running one.
 */

import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Peer } from '../../../configs/config.js';
import type { Configuration } from '../../../membership/configuration.js';
import { writeAwaitedIndex } from '../../../persistence/directory/awaited-backup.js';
import type { LogBatch } from '../../../persistence/log-store.js';
import { NOTHING_APPLIED } from '../../../persistence/state-store.js';
import type { HardState } from '../../../raft/entry.js';
import { firstBatch, firstConfiguration, firstVotersDigest } from './first-configuration.js';
import { findPeers, waitForMember, waitForPeer } from './find-peers.js';
import { findCluster } from './find-cluster.js';
import type { OtherCluster } from './other-clusters.js';
import type { Recovered } from '../../node/options.js';
import { seedForNewMember, rewriteHardState, startFrom } from '../data/recovery.js';
import { restoreBackup, type Backup } from '../data/restore-backup.js';
import type { Agree, AutoRestore } from '../auto-restore/auto-restore.js';
import type { NodeContext } from '../context.js';
import { isJoining } from './configured-peers.js';

const RETRY_MS = 100;
/**
 * A leader calls a missing member at least every 500 ms (`BACKOFF_MAX_MS` in `rpc/peer-link.ts`).
 */
const CALLED_WITHIN_MS = 800;
/**
 * The wait is split into steps, so that messages that arrived while the process was blocked are
 * read before it ends.
 */
const WAIT_STEPS = 8;

/**
 * The initial state of the core for a node without data.
 *
 * @param file the backup of `kv restore` to start a new cluster from, if any
 * @param autoRestore undefined without `backups.restore`
 * @throws DepartedError, StorageError: see `findCluster`
 */
export async function bootstrap(
  context: NodeContext,
  file: Backup | undefined,
  autoRestore: AutoRestore | undefined,
): Promise<Recovered> {
  const { options, data } = context;
  const { config, logger } = options;
  const { log } = data.storage;
  const isRejoining = data.rejoin !== undefined && data.rejoin.length > 0;
  const { configuration, isRunning, backup }: InitialCluster =
    isRejoining || isJoining(config)
      ? { configuration: await joinCluster(context), isRunning: true }
      : await formOrJoin(context, file, autoRestore);
  if (isRunning) {
    // From now on the disk belongs to the cluster: it has a hard state, even without entries.
    const hardState = { term: 0, vote: undefined, commit: 0 };
    await append(context, { entries: [], hardState });
    return startAsNewMember(context, configuration, hardState);
  }
  const { clusterId } = configuration;
  const members = configuration.members.map(({ id }) => id);
  if (autoRestore !== undefined) await writeAwaitedIndex(config.raft.dataDir, backup?.firstIndex ?? 1);
  if (backup !== undefined) {
    const recovered = await restoreBackup(backup, configuration, data.storage);
    logger.info(
      { clusterId, members, index: recovered.applied.index, backup: backup.verified.digest },
      'starting a new cluster from the backup',
    );
    return recovered;
  }
  const batch = firstBatch(configuration);
  await append(context, batch);
  logger.info(
    { clusterId, members, dataDir: path.resolve(config.raft.dataDir) },
    members.length === 1
      ? 'starting a new single-node cluster; for several nodes, list all of them in cluster.peers on each'
      : 'starting a new cluster',
  );
  const written = { termRuns: [{ index: 1, term: 1 }], lastIndex: 1, tail: batch.entries };
  const first = { ...log.recovered, ...written, configurations: [{ index: 1, configuration }] };
  return startFrom(first, { term: 1, vote: undefined, commit: 1 }, NOTHING_APPLIED);
}

/** Resumes the join of a node that was added, but stopped before it received any data. */
export async function resumeJoin(context: NodeContext, hardState: HardState): Promise<Recovered> {
  const { store, recovered } = context.data.storage.log;
  await rewriteHardState(store, hardState, recovered.lastIndex);
  return startAsNewMember(context, await joinCluster(context), hardState);
}

interface InitialCluster {
  readonly configuration: Configuration;
  /** Whether the cluster exists already; otherwise this node starts it with its peers. */
  readonly isRunning: boolean;
  /** What a new cluster starts from. */
  readonly backup?: Backup | undefined;
}

/**
 * A first start needs all peers. A peer that already belongs to a cluster may have started it
 * together with this disk; if not, this disk was wiped or added later, and the leader of that
 * cluster decides.
 */
async function formOrJoin(
  context: NodeContext,
  backup: Backup | undefined,
  autoRestore: AutoRestore | undefined,
): Promise<InitialCluster> {
  const { options, roster, otherClusters } = context;
  const self = roster.self();
  const peers = await findPeers(context);
  // With a backup, a new cluster is intended.
  if (peers.length === 1 && backup === undefined && (await isCalledByCluster(context)))
    return { configuration: await joinCluster(context), isRunning: true };
  const race = new AbortController();
  const signal = AbortSignal.any([options.signal, race.signal]);
  const search = { ...context, options: { ...options, signal } };
  let onClusterSeen: () => void = () => undefined;
  const clusterSeen = new Promise<void>((resolve) => (onClusterSeen = resolve));

  const agree = agreeWith(context, peers, onClusterSeen);
  const formCluster = async (): Promise<InitialCluster> => ({
    ...((await autoRestore?.form(agree, signal)) ?? {
      configuration: await agree(backup?.id, signal),
      backup,
    }),
    isRunning: false,
  });
  const others = peers.filter(({ id }) => id !== self.id);
  const addresses = others.map(({ rpc }) => rpc);
  // A cluster that starts from a backup is new, even if members of an old one call.
  if (backup === undefined)
    void otherClusters.found.then((other) => {
      addresses.push(other.addresses.rpc);
      onClusterSeen();
    });
  const joinRunning = async (): Promise<InitialCluster> => {
    // While the target is away, nothing else asks the peers.
    await Promise.race([clusterSeen, ...(autoRestore ? [waitForMember(search, others)] : [])]);
    return { configuration: await findCluster(search, () => addresses, true), isRunning: true };
  };
  const attempts = [formCluster(), joinRunning()];
  try {
    return await Promise.race(attempts);
  } finally {
    race.abort();
    // The slower attempt rejects once it is aborted.
    void Promise.allSettled(attempts);
  }
}

/** @param onClusterSeen called if a peer belongs to a cluster already */
function agreeWith(context: NodeContext, peers: readonly Peer[], onClusterSeen: () => void): Agree {
  const { options, roster, local } = context;
  return async (backup, signal) => {
    const search = { ...context, options: { ...options, signal } };
    const firstVoters = firstVotersDigest(peers, backup);
    local.firstVoters = firstVoters;
    const askPeer = async (peer: Peer) => {
      const hello = await waitForPeer(search, peer, firstVoters);
      if (hello.clusterId !== null) onClusterSeen();
      return hello;
    };
    for (;;) {
      const configuration = await firstConfiguration({ self: roster.self(), peers, backup, askPeer });
      if (configuration !== undefined) return configuration;
      // A peer that belongs to another cluster may still leave it for this one, or the other way
      // round.
      await delay(RETRY_MS, undefined, { signal });
    }
  };
}

/** Whether a cluster calls this node although it has no peers configured: then it lost its disk. */
async function isCalledByCluster({ options, otherClusters, startup }: NodeContext): Promise<boolean> {
  const { config, logger, signal } = options;
  if (config.raft.bindAddr === '') return false;
  startup.waitFor('this node is new, and waits briefly in case an existing cluster calls it');
  let other: OtherCluster | undefined;
  for (let step = 0; step < WAIT_STEPS && other === undefined; step += 1)
    other = await Promise.race([
      otherClusters.found,
      delay(CALLED_WITHIN_MS / WAIT_STEPS, undefined, { signal }),
    ]);
  if (other === undefined) return false;
  const { clusterId, addresses } = other;
  logger.warn(
    { clusterId, member: addresses.rpc },
    'this node has no data, but is a member of a running cluster: rejoining that cluster',
  );
  return true;
}

function joinCluster(context: NodeContext): Promise<Configuration> {
  const { options, local, addressBook, data } = context;
  const { join, peers } = options.config.cluster;
  const peerAddresses = peers.filter(({ id }) => id !== local.identity.nodeId).map(({ rpc }) => rpc);
  // The node may have been added with `kv members add`, while its configuration lists no reachable
  // members.
  const addresses = (): readonly string[] =>
    [addressBook.caller ?? [], join, peerAddresses, data.rejoin ?? []].flat();
  return findCluster(context, addresses, !isJoining(options.config));
}

function startAsNewMember(
  { options, data }: NodeContext,
  configuration: Configuration,
  hardState: HardState,
): Recovered {
  options.logger.info(
    { clusterId: configuration.clusterId, members: configuration.members.map(({ id }) => id) },
    'joined the cluster',
  );
  return seedForNewMember(data.storage.log.recovered.base, configuration, hardState);
}

function append({ data }: NodeContext, batch: LogBatch): Promise<void> {
  return new Promise((resolve) => data.storage.log.store.append(batch, resolve));
}
