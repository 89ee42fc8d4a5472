/**
 * How a node with an empty disk gets into a cluster: it starts a new one with its peers, or joins a
 * running one.
 */

import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Configuration } from '../../../membership/configuration.js';
import type { LogBatch } from '../../../persistence/log-store.js';
import { NOTHING_APPLIED } from '../../../persistence/state-store.js';
import type { HardState } from '../../../raft/entry.js';
import { firstBatch, firstConfiguration, firstVotersDigest } from './first-configuration.js';
import { findPeers, greetPeer } from './find-peers.js';
import { findCluster } from './find-cluster.js';
import type { OtherCluster } from './other-clusters.js';
import type { Recovered } from '../../node/options.js';
import { newcomerSeed, renewPromise, startFrom } from '../data/recovery.js';
import { restoreBackup, type Backup } from '../data/restore-backup.js';
import type { Reachable } from '../stages/listen.js';

const RETRY_MS = 100;
/**
 * A leader calls a missing member at least every 500 ms (`BACKOFF_MAX_MS` in `rpc/peer-link.ts`).
 */
const CALLED_WITHIN_MS = 800;
/**
 * The wait is split into this many parts, so that if the process was blocked, messages are read
 * before it ends.
 */
const PIECES = 8;

/**
 * The initial state of the core for a node without data.
 *
 * @param backup - to start the cluster from; undefined: none
 * @throws DepartedError, StorageError: see `findCluster`
 */
export async function bootstrap(reachable: Reachable, backup: Backup | undefined): Promise<Recovered> {
  const { options, data } = reachable;
  const { config, logger } = options;
  const { log } = data.storage;
  const isToRejoin = data.rejoin !== undefined && data.rejoin.length > 0;
  const { configuration, isRunning } =
    isToRejoin || isToJoin(reachable)
      ? { configuration: await joinCluster(reachable), isRunning: true }
      : await firstOrRunning(reachable, backup);
  if (isRunning) {
    // From now on the disk belongs to the cluster: it has a term, even if nothing else.
    const hardState = { term: 0, vote: undefined, commit: 0 };
    await append(reachable, { entries: [], hardState });
    return joined(reachable, configuration, hardState);
  }
  const { clusterId } = configuration;
  const members = configuration.members.map(({ id }) => id);
  if (backup !== undefined) {
    const recovered = await restoreBackup(backup, configuration, data.storage);
    logger.info(
      { clusterId, members, index: recovered.applied.index, backup: backup.verified.digest },
      'a new cluster begins with what was backed up',
    );
    return recovered;
  }
  const batch = firstBatch(configuration);
  await append(reachable, batch);
  logger.info(
    { clusterId, members, dataDir: path.resolve(config.raft.dataDir) },
    members.length === 1
      ? 'a new cluster of only this node starts; for a cluster of several nodes, list all of them in cluster.peers of each'
      : 'a new cluster begins',
  );
  const written = { termRuns: [{ index: 1, term: 1 }], lastIndex: 1, tail: batch.entries };
  const first = { ...log.recovered, ...written, configurations: [{ index: 1, configuration }] };
  return startFrom(first, { term: 1, vote: undefined, commit: 1 }, NOTHING_APPLIED);
}

/** Continues to join after a node was added and stopped before it received any data. */
export async function resumeJoin(reachable: Reachable, hardState: HardState): Promise<Recovered> {
  const { store, recovered } = reachable.data.storage.log;
  await renewPromise(store, hardState, recovered.lastIndex);
  return joined(reachable, await joinCluster(reachable), hardState);
}

interface Found {
  readonly configuration: Configuration;
  /** It is that of a cluster that is already running. */
  readonly isRunning: boolean;
}

/**
 * A first start needs all peers. A peer that already belongs to a cluster may have started it
 * together with this disk; if not, this disk was wiped or added later, and the leader of that
 * cluster decides.
 */
async function firstOrRunning(reachable: Reachable, backup: Backup | undefined): Promise<Found> {
  const { options, roster, local, otherClusters } = reachable;
  const self = roster.self();
  const peers = await findPeers(reachable);
  // With a backup, a new cluster is intended.
  if (peers.length === 1 && backup === undefined && (await isCalled(reachable)))
    return { configuration: await joinCluster(reachable), isRunning: true };
  const firstVoters = firstVotersDigest(peers, backup?.verified.digest);
  local.firstVoters = firstVoters;
  const over = new AbortController();
  const signal = AbortSignal.any([options.signal, over.signal]);
  const search = { ...reachable, options: { ...options, signal } };
  let hasBegun: () => void = () => undefined;
  const begun = new Promise<void>((resolve) => (hasBegun = resolve));

  const start = {
    ...{ self, peers, backup: backup?.verified.digest },
    greet: async (peer: (typeof peers)[number]) => {
      const greeting = await greetPeer(search, peer, firstVoters);
      if (greeting.clusterId !== null) hasBegun();
      return greeting;
    },
  };
  const first = async (): Promise<Found> => {
    let configuration = await firstConfiguration(start);
    // A peer that belongs to another cluster may still leave it for this one, or the other way
    // round.
    while (configuration === undefined) {
      await delay(RETRY_MS, undefined, { signal });
      configuration = await firstConfiguration(start);
    }
    return { configuration, isRunning: false };
  };
  const places = peers.filter(({ id }) => id !== self.id).map(({ rpc }) => rpc);
  // A cluster that starts from a backup is new, even if members of an old one call.
  if (backup === undefined)
    void otherClusters.found.then(({ addresses }) => {
      places.push(addresses.rpc);
      hasBegun();
    });
  const running = async (): Promise<Found> => {
    await begun;
    return { configuration: await findCluster(search, () => places, true), isRunning: true };
  };
  const attempts = [first(), running()];
  try {
    return await Promise.race(attempts);
  } finally {
    over.abort();
    // Ignores the one that was slower.
    void Promise.allSettled(attempts);
  }
}

/** Whether a cluster calls this node although its file names none: then it has lost its disk. */
async function isCalled({ options, otherClusters, service }: Reachable): Promise<boolean> {
  const { logger, signal } = options;
  service.waitFor('this node is new, and waits a moment for a cluster that may know it');
  let other: OtherCluster | undefined;
  for (let piece = 0; piece < PIECES && other === undefined; piece += 1)
    other = await Promise.race([
      otherClusters.found,
      delay(CALLED_WITHIN_MS / PIECES, undefined, { signal }),
    ]);
  if (other === undefined) return false;
  const { clusterId, addresses } = other;
  logger.warn(
    { clusterId, member: addresses.rpc },
    'this node has no data, but is a member of a running cluster: it rejoins that',
  );
  return true;
}

/** Whether the file refers to a running cluster. */
function isToJoin({ options }: Reachable): boolean {
  const { join, discovery } = options.config.cluster;
  return join.length > 0 || discovery.dns !== '';
}

function joinCluster(reachable: Reachable): Promise<Configuration> {
  const { options, local, addressBook, data } = reachable;
  const { join, peers } = options.config.cluster;
  const hints = peers.filter(({ id }) => id !== local.identity.nodeId).map(({ rpc }) => rpc);
  // The node may have been added with `kv members add`, while its file lists no reachable members.
  const places = (): readonly string[] => [addressBook.caller ?? [], join, hints, data.rejoin ?? []].flat();
  return findCluster(reachable, places, !isToJoin(reachable));
}

function joined({ options, data }: Reachable, configuration: Configuration, hardState: HardState): Recovered {
  options.logger.info(
    { clusterId: configuration.clusterId, members: configuration.members.map(({ id }) => id) },
    'joined the cluster',
  );
  return newcomerSeed(data.storage.log.recovered.base, configuration, hardState);
}

function append({ data }: Reachable, batch: LogBatch): Promise<void> {
  return new Promise((resolve) => data.storage.log.store.append(batch, resolve));
}
