/**
 * Opens a node's data, and decides whether its promises (term, vote, acknowledged entries) can be
 * trusted. A copy can't be: the original may have promised more since. A damaged log has lost them.
 * Either is set aside as soon as a cluster is found that can add the node again, as with a wiped
 * disk.
 */

import { randomUUID } from 'node:crypto';
import { statfs } from 'node:fs/promises';
import path from 'node:path';
import type { Logger } from 'pino';
import { ConfigError } from '../../../configs/problem.js';
import { writeBufferBytes } from '../../../configs/system/memory.js';
import { isCopy, markAsOriginal } from '../../../persistence/directory/birthmark.js';
import { openError, StorageError } from '../../../persistence/errors.js';
import { pendingRejoin, setAside } from '../../../persistence/directory/rejoin.js';
import { openStorage, type Storage, type StorageOptions } from '../../../persistence/storage.js';
import { addressesOf, type StartOptions } from '../options.js';
import type { Credentials } from '../../common/credentials.js';
import { findLeader, retry, type Search } from '../cluster/find-cluster.js';
import { namedPeers } from '../cluster/named-peers.js';
import type { ClaimedData } from './claim-data.js';
import { DAMAGE_REMEDY, forgottenPromise } from './recovery.js';
import { createControlClient } from '../../rpc/control-client.js';
import { FEATURES } from '../../members/address-book.js';
import type { SnapshotStore } from '../../../snapshot/store.js';
import { openSnapshots } from '../../snapshots/open.js';
import type { Roster } from '../../rpc/methods/identity.js';
import { isUnusedCluster } from './unused-cluster.js';

/** Why the content of the data directory is discarded, for the log. */
const REASONS = Object.freeze({
  asked: 'the data is given up, as --rejoin says; looking for the cluster to rejoin',
  copied:
    'the data directory is a copy, and may have promised less than its original: looking for the cluster to rejoin. Only if every node was copied after it had stopped, and no original ever runs again: stop all nodes, remove birthmark.json from each copy, and start them',
  damaged: `what this node has promised is lost with what is damaged: looking for the cluster to rejoin. Should there be none: ${DAMAGE_REMEDY}`,
});

/** The first stage of a start: the data directory is open, and its promises can be trusted. */
export interface OpenedData {
  readonly storage: Storage;
  /**
   * RPC addresses of members to rejoin; undefined if that is not necessary. Empty: the node may
   * start a cluster with its peers.
   */
  readonly rejoin: readonly string[] | undefined;
  readonly claim: ClaimedData;
  readonly snapshots: SnapshotStore;
}

type Reclaimed = Pick<OpenedData, 'storage' | 'rejoin'>;

/**
 * @throws as `openStorage`; StorageError for damage that no known node can repair; ConfigError if
 * there is no address to rejoin
 */
export async function openData(
  options: StartOptions,
  claim: ClaimedData,
  credentials: Credentials,
): Promise<OpenedData> {
  const { config, fatal } = options;
  const { nodeID, entryCacheBytes } = config.raft;
  const storing = {
    ...{ claim, fatal, nodeId: nodeID, clusterName: config.cluster.name },
    tailBytesMax: entryCacheBytes,
    cacheBytes: config.limits.cacheBytes,
    writeBufferBytes: writeBufferBytes(await diskBytes(claim.dataDir)),
  };
  let trusted: Reclaimed | undefined;
  try {
    trusted = await reclaim(options, storing, credentials);
    options.opened(trusted.storage.properties);
    return { ...trusted, claim, snapshots: await openSnapshots(claim) };
  } catch (error) {
    await close(trusted?.storage);
    // The small files beside the stores have errors of the file system.
    throw error instanceof Error && 'syscall' in error ? openError(claim.dataDir, error) : error;
  }
}

/** Size of the disk of a directory; Infinity if it is unknown. */
async function diskBytes(directory: string): Promise<number> {
  try {
    const { blocks, bsize } = await statfs(directory);
    return blocks === 0 ? Infinity : blocks * bsize;
  } catch {
    return Infinity;
  }
}

export async function closeData({ storage, snapshots }: OpenedData): Promise<void> {
  await Promise.all([close(storage), snapshots.close()]);
}

async function reclaim(
  options: StartOptions,
  storing: StorageOptions,
  credentials: Credentials,
): Promise<Reclaimed> {
  const { dataDir } = storing.claim;
  const { logger, config } = options;
  const pending = await pendingRejoin(dataDir);
  const { storage, fault } = await openOrFault(storing, options.rejoin !== false);
  if (storage !== undefined && fault === undefined) {
    // A directory that was just replaced may have been copied, too, before the original continued.
    if (pending !== undefined && !(await isCopy(dataDir))) return { storage, rejoin: pending };
    // It was empty when it was told to leave its cluster. Whatever was acknowledged until it
    // stopped is up to the operator.
    if (typeof options.rejoin === 'object' && !(await isUnusedCluster(storage)))
      return { storage, rejoin: undefined };
  }
  const reason = await reasonOf(options, dataDir, fault);
  if (storage !== undefined && reason === undefined) {
    if (!(await isToJoinOthers(options, storage, credentials))) return { storage, rejoin: undefined };
    logger.warn(
      { dataDir: path.resolve(dataDir), peers: namedPeers(config) },
      'this node served a cluster of its own that holds nothing: it leaves that for the peers that its file names now',
    );
    await close(storage);
    return { storage: await anew(storing, [], logger), rejoin: [] };
  }
  const places = pending ?? placesOf(options, storage);
  const knowsNobody = places.length === 0 && config.cluster.discovery.dns === '';
  if (storage !== undefined && knowsNobody && reason === 'copied') {
    // No other node relies on its promises.
    logger.warn(
      { dataDir },
      'the data directory is a copy; as the only node of its cluster, this one goes on with it',
    );
    await markAsOriginal(dataDir);
    return { storage, rejoin: undefined };
  }
  await close(storage);
  if (knowsNobody) {
    if (fault !== undefined && reason === 'damaged') throw beyondRepair(fault);
    throw new ConfigError([
      `command line --rejoin: nothing tells which cluster ${config.raft.nodeID} was in; name members in cluster.join or cluster.peers of ${config.source}`,
    ]);
  }
  logger.warn({ dataDir, ...(fault && { why: fault.message }) }, REASONS[reason ?? 'damaged']);
  await asStranger(options, credentials, (search) =>
    retry(
      search,
      () => findLeader(search, places),
      (why) => ({ status: why, log: 'waiting for a cluster to rejoin' }),
    ),
  );
  return { storage: await anew(storing, places, logger), rejoin: places };
}

/** New storage in place of the existing one, which is closed. */
async function anew(storing: StorageOptions, places: readonly string[], logger: Logger): Promise<Storage> {
  const { dataDir } = storing.claim;
  const folder = await setAside(dataDir, places);
  logger.warn(
    { folder },
    'what was in the data directory is set aside; delete it once the node has rejoined',
  );
  const storage = await openStorage(storing);
  // Before anything is promised, so that copies made from now on can be detected.
  await markAsOriginal(dataDir);
  return storage;
}

async function close(storage: Storage | undefined): Promise<void> {
  await storage?.log.store.close();
  await storage?.state.close();
}

/**
 * Whether the node started a cluster of its own before its file listed others, and that cluster is
 * empty. Peers start or join a cluster together; if the file refers to a running cluster, it must
 * exist.
 */
async function isToJoinOthers(
  options: StartOptions,
  storage: Storage,
  credentials: Credentials,
): Promise<boolean> {
  const { config } = options;
  if (namedPeers(config).length === 0 || !(await isUnusedCluster(storage))) return false;
  const { join, discovery } = config.cluster;
  if (join.length === 0 && discovery.dns === '') return true;
  return asStranger(options, credentials, (search) => findLeader(search, join)).then(
    () => true,
    () => false,
  );
}

function beyondRepair({ message, cause, part }: StorageError): StorageError {
  const text = message.includes(DAMAGE_REMEDY) ? message : `${message}; ${DAMAGE_REMEDY}`;
  return new StorageError('damaged', text, cause, part);
}

async function reasonOf(
  { rejoin }: StartOptions,
  dataDir: string,
  fault: StorageError | undefined,
): Promise<keyof typeof REASONS | undefined> {
  if (rejoin !== false) return 'asked';
  if (fault !== undefined) return 'damaged';
  return (await isCopy(dataDir)) ? 'copied' : undefined;
}

interface Opened {
  readonly storage: Storage | undefined;
  /** Why the promises are lost; present if `storage` is not. */
  readonly fault: StorageError | undefined;
}

/**
 * Log and watermark contain nothing that the other nodes lack, except this node's promises, and a
 * new incarnation has none. Data that is in use or belongs to another node is not discarded;
 * neither is a directory without a readable identity, or a state that differs from all others,
 * unless the operator asks for it.
 */
async function openOrFault(storing: StorageOptions, asked: boolean): Promise<Opened> {
  try {
    const storage = await openStorage(storing);
    return { storage, fault: forgottenPromise(storing.claim.dataDir, storage) };
  } catch (error) {
    const isDamaged = error instanceof StorageError && error.fault === 'damaged';
    if (!isDamaged || !(asked || error.part === 'log' || error.part === 'watermark')) throw error;
    return { storage: undefined, fault: error };
  }
}

function placesOf({ config, rejoin }: StartOptions, opened: Storage | undefined): readonly string[] {
  const { nodeID } = config.raft;
  const known = opened?.log.recovered.configurations.at(-1)?.configuration.members ?? [];
  const others = [...known, ...config.cluster.peers].filter(({ id }) => id !== nodeID);
  const given = typeof rejoin === 'boolean' ? [] : rejoin;
  return [...new Set([...given, ...config.cluster.join, ...others.map(({ rpc }) => rpc)])];
}

/** Calls other nodes with a temporary identity, before the node gives up its own. */
async function asStranger<T>(
  options: StartOptions,
  credentials: Credentials,
  ask: (search: Search) => Promise<T>,
): Promise<T> {
  const { config, logger, version } = options;
  const stranger = { id: config.raft.nodeID, incarnation: randomUUID() };
  const roster: Roster = {
    clusterName: config.cluster.name,
    self: () => stranger,
    clusterId: () => undefined,
    firstVoters: () => undefined,
    peerIncarnation: () => undefined,
    isReplaced: () => false,
    introduction: () => ({ addresses: addressesOf(config), version, features: FEATURES }),
    met: () => undefined,
  };
  const control = createControlClient({ roster, placesOf: () => [], logger, credentials });
  try {
    return await ask({ options, roster, control, service: { waitFor: () => undefined } });
  } finally {
    control.close();
  }
}
