/**
 * The first stage of a start: opens a node's data, and decides whether its persistent Raft state
 * (term, vote, acknowledged entries) can be trusted. That of a copy can't: the original may have
 * voted or acknowledged more since. A damaged log has lost it. In both cases the data is set aside
 * as soon as a cluster is found that can add the node again, as with a wiped disk.
 */

import { randomUUID } from 'node:crypto';
import { statfs } from 'node:fs/promises';
import path from 'node:path';
import type { Logger } from 'pino';
import { ConfigError } from '../../../configs/problem.js';
import { writeBufferBytes } from '../../../configs/system/memory.js';
import { isCopy, markAsOriginal } from '../../../persistence/directory/copy-detection.js';
import { StorageError } from '../../../persistence/errors.js';
import { pendingRejoin, setAside } from '../../../persistence/directory/rejoin.js';
import { openStorage, type Storage, type StorageOptions } from '../../../persistence/storage.js';
import { addressesOf, type StartOptions } from '../options.js';
import type { Credentials } from '../../common/credentials.js';
import { findLeader, retry, type Search } from '../cluster/find-cluster.js';
import { isJoining, configuredPeers } from '../cluster/configured-peers.js';
import { wrapFileError, type ClaimedData } from './claim-data.js';
import { DAMAGE_REMEDY, lostRaftState } from './recovery.js';
import { createControlClient } from '../../rpc/control-client.js';
import { FEATURES } from '../../members/address-book.js';
import type { SnapshotStore } from '../../../snapshot/store.js';
import { openSnapshots } from '../../snapshots/open.js';
import type { Roster } from '../../rpc/methods/identity.js';
import { isUnusedCluster } from './unused-cluster.js';

/** Why the content of the data directory is set aside, for the log. */
const REJOIN_REASONS = Object.freeze({
  requested: 'the data will be set aside because of --rejoin; looking for the cluster to rejoin',
  copied:
    'the data directory is a copy, and may lack votes and entries of its original: looking for the cluster to rejoin. Only if every node was copied after it had stopped, and no original ever runs again: stop all nodes, remove birthmark.json from each copy, and start them',
  damaged: `the data is damaged, and this node has lost its votes or entries: looking for the cluster to rejoin. If there is none: ${DAMAGE_REMEDY}`,
});

/** An open data directory whose Raft state can be trusted. */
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

type TrustedStorage = Pick<OpenedData, 'storage' | 'rejoin'>;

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
  const storageOptions = {
    claim,
    fatal,
    nodeId: nodeID,
    clusterName: config.cluster.name,
    tailBytesMax: entryCacheBytes,
    cacheBytes: config.limits.cacheBytes,
    writeBufferBytes: writeBufferBytes(await diskBytes(claim.dataDir)),
  };
  let trusted: TrustedStorage | undefined;
  try {
    trusted = await openTrusted(options, storageOptions, credentials);
    options.onOpened(trusted.storage.properties);
    return { ...trusted, claim, snapshots: await openSnapshots(claim) };
  } catch (error) {
    await closeStorage(trusted?.storage);
    // Errors from the small files beside the stores are plain file system errors.
    throw wrapFileError(claim.dataDir, error);
  }
}

/** Size of the disk that holds a directory; Infinity if it is unknown. */
async function diskBytes(directory: string): Promise<number> {
  try {
    const { blocks, bsize } = await statfs(directory);
    return blocks === 0 ? Infinity : blocks * bsize;
  } catch {
    return Infinity;
  }
}

export async function closeData({ storage, snapshots }: OpenedData): Promise<void> {
  await Promise.all([closeStorage(storage), snapshots.close()]);
}

async function openTrusted(
  options: StartOptions,
  storageOptions: StorageOptions,
  credentials: Credentials,
): Promise<TrustedStorage> {
  const { dataDir } = storageOptions.claim;
  const { logger, config } = options;
  const pending = await pendingRejoin(dataDir);
  const { storage, fault } = await openOrFault(storageOptions, options.rejoin !== false);
  if (storage !== undefined && fault === undefined) {
    // A directory that was just replaced may have been copied, too, before the original continued.
    if (pending !== undefined && !(await isCopy(dataDir))) return { storage, rejoin: pending };
    // The cluster was empty when the node decided to leave it. If writes were acknowledged before
    // it stopped, the operator has to decide.
    if (typeof options.rejoin === 'object' && !(await isUnusedCluster(storage)))
      return { storage, rejoin: undefined };
  }
  const reason = await rejoinReason(options, dataDir, fault);
  if (storage !== undefined && reason === undefined) {
    if (!(await shouldJoinOthers(options, storage, credentials))) return { storage, rejoin: undefined };
    logger.warn(
      { dataDir: path.resolve(dataDir), peers: configuredPeers(config) },
      'this node leaves its unused single-node cluster for the peers that are configured now',
    );
    await closeStorage(storage);
    return { storage: await replaceStorage(storageOptions, [], logger), rejoin: [] };
  }
  const addresses = pending ?? rejoinAddresses(options, storage);
  const hasNoPeers = addresses.length === 0 && config.cluster.discovery.dns === '';
  if (storage !== undefined && hasNoPeers && reason === 'copied') {
    // No other node relies on its votes or entries.
    logger.warn(
      { dataDir },
      'the data directory is a copy; this node uses it anyway, since it is the only member of its cluster',
    );
    await markAsOriginal(dataDir);
    return { storage, rejoin: undefined };
  }
  await closeStorage(storage);
  if (hasNoPeers) {
    if (fault !== undefined && reason === 'damaged') throw withRemedy(fault);
    throw new ConfigError([
      `command line --rejoin: the cluster of ${config.raft.nodeID} is unknown; list members in cluster.join or cluster.peers of ${config.source}`,
    ]);
  }
  logger.warn({ dataDir, ...(fault && { why: fault.message }) }, REJOIN_REASONS[reason ?? 'damaged']);
  await withTemporaryIdentity(options, credentials, (search) =>
    retry(
      search,
      () => findLeader(search, addresses),
      (why) => ({ status: why, log: 'waiting for a cluster to rejoin' }),
    ),
  );
  return { storage: await replaceStorage(storageOptions, addresses, logger), rejoin: addresses };
}

/** Sets the data aside, and opens empty storage. The old storage must be closed. */
async function replaceStorage(
  storageOptions: StorageOptions,
  addresses: readonly string[],
  logger: Logger,
): Promise<Storage> {
  const { dataDir } = storageOptions.claim;
  const folder = await setAside(dataDir, addresses);
  logger.warn(
    { folder },
    'the content of the data directory is set aside; delete it once the node has rejoined',
  );
  const storage = await openStorage(storageOptions);
  // Before the node votes or acknowledges anything, so that copies made from now on can be
  // detected.
  await markAsOriginal(dataDir);
  return storage;
}

export async function closeStorage(storage: Storage | undefined): Promise<void> {
  await storage?.log.store.close();
  await storage?.state.close();
}

/**
 * Whether the node should leave an unused cluster that it started alone, because others are
 * configured now. With `cluster.peers` it always does; with `cluster.join` or DNS, only if that
 * cluster has a leader.
 */
async function shouldJoinOthers(
  options: StartOptions,
  storage: Storage,
  credentials: Credentials,
): Promise<boolean> {
  const { config } = options;
  if (configuredPeers(config).length === 0 || !(await isUnusedCluster(storage))) return false;
  if (!isJoining(config)) return true;
  return withTemporaryIdentity(options, credentials, (search) =>
    findLeader(search, config.cluster.join),
  ).then(
    () => true,
    () => false,
  );
}

function withRemedy({ message, cause, part }: StorageError): StorageError {
  const text = message.includes(DAMAGE_REMEDY) ? message : `${message}; ${DAMAGE_REMEDY}`;
  return new StorageError('damaged', text, cause, part);
}

async function rejoinReason(
  { rejoin }: StartOptions,
  dataDir: string,
  fault: StorageError | undefined,
): Promise<keyof typeof REJOIN_REASONS | undefined> {
  if (rejoin !== false) return 'requested';
  if (fault !== undefined) return 'damaged';
  return (await isCopy(dataDir)) ? 'copied' : undefined;
}

interface OpenResult {
  readonly storage: Storage | undefined;
  /** Why the Raft state is lost; always set if `storage` is undefined. */
  readonly fault: StorageError | undefined;
}

/**
 * Returns damage to the log or the watermark as a fault, and throws other errors. Those two contain
 * nothing that the other nodes lack, except this node's term and vote, which a new incarnation does
 * not need. Data that is in use or belongs to another node is never set aside. A directory without
 * a readable identity, or with a diverged state, is only set aside with `--rejoin`.
 */
async function openOrFault(storageOptions: StorageOptions, isRejoinRequested: boolean): Promise<OpenResult> {
  try {
    const storage = await openStorage(storageOptions);
    return { storage, fault: lostRaftState(storageOptions.claim.dataDir, storage) };
  } catch (error) {
    const isDamaged = error instanceof StorageError && error.fault === 'damaged';
    if (!isDamaged || !(isRejoinRequested || error.part === 'log' || error.part === 'watermark')) throw error;
    return { storage: undefined, fault: error };
  }
}

function rejoinAddresses({ config, rejoin }: StartOptions, opened: Storage | undefined): readonly string[] {
  const { nodeID } = config.raft;
  const known = opened?.log.recovered.configurations.at(-1)?.configuration.members ?? [];
  const others = [...known, ...config.cluster.peers].filter(({ id }) => id !== nodeID);
  const given = typeof rejoin === 'boolean' ? [] : rejoin;
  return [...new Set([...given, ...config.cluster.join, ...others.map(({ rpc }) => rpc)])];
}

/** Calls other nodes with a temporary identity, before the node discards its own. */
async function withTemporaryIdentity<T>(
  options: StartOptions,
  credentials: Credentials,
  ask: (search: Search) => Promise<T>,
): Promise<T> {
  const { config, logger, version } = options;
  const identity = { id: config.raft.nodeID, incarnation: randomUUID() };
  const roster: Roster = {
    clusterName: config.cluster.name,
    self: () => identity,
    clusterId: () => undefined,
    firstVoters: () => undefined,
    peerIncarnation: () => undefined,
    isReplaced: () => false,
    introduction: () => ({ addresses: addressesOf(config), version, features: FEATURES }),
    remember: () => undefined,
  };
  const control = createControlClient({ roster, addressesOf: () => [], logger, credentials });
  try {
    return await ask({ options, roster, control, startup: { waitFor: () => undefined } });
  } finally {
    control.close();
  }
}
