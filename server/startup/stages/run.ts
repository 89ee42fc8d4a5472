/** The last stage of a start: the node participates, and serves requests. */

import type { Logger } from 'pino';
import { setTimeout as delay } from 'node:timers/promises';
import type { Config } from '../../../configs/config.js';
import type { StateStore } from '../../../persistence/state-store.js';
import { systemClock } from '../../common/clock.js';
import type { NodeEvents, NodeOptions, Recovered } from '../../node/options.js';
import { TICK_MS, raftOptions } from '../../node/raft-options.js';
import { fileTrace } from '../../node/trace-file.js';
import { announceAddress } from '../../members/announce-address.js';
import { promoteLearners } from '../../members/join.js';
import { Node } from '../../node/node.js';
import { snapshotsOf } from '../../snapshots/open.js';
import type { Snapshots } from '../../snapshots/snapshots.js';
import { openLogTimeFile, type LogTimeFile } from '../../node/maintenance/log-time-file.js';
import { keepLogTime } from '../../node/maintenance/log-time.js';
import { spareMemory } from '../../node/maintenance/spare-memory.js';
import { keepPrevious, upgradeState } from '../../node/maintenance/state-upgrade.js';
import { sweep } from '../../node/maintenance/sweeper.js';
import { isRefusedBy } from '../cluster/find-peers.js';
import { peersWarning } from '../cluster/named-peers.js';
import { redirectClients } from '../cluster/redirect-clients.js';
import { endSuspicion, suspectState } from '../data/suspicion.js';
import { addressesOf } from '../options.js';
import type { Reachable } from './listen.js';
import { createServices, verificationOf, type Services } from '../services.js';
import { logPeers, nodeEvents } from '../status-log.js';
import { stopServer } from '../stop.js';
import { isClusterOfOne } from '../../../membership/configuration.js';
import type { OtherCluster } from '../cluster/other-clusters.js';
import { takeNewAdmins } from '../data/new-admin.js';
import { isEmptyState } from '../data/unused-cluster.js';

export interface RunningServer {
  /** Transfers leadership, completes pending requests, and closes. */
  stop(): Promise<void>;
  /**
   * Applies another configuration as far as a running node can, and logs what has changed and what
   * needs a restart.
   *
   * @throws ConfigError if the files of `tls` are invalid; then nothing has changed
   */
  reload(config: Config): void;
}

export async function run(reachable: Reachable, recovered: Recovered): Promise<RunningServer> {
  const { options, settings, data, local, metrics, service: starting, listeners } = reachable;
  const { users, authenticator } = reachable;
  const { config, logger } = options;
  const { storage } = data;
  const logTime = await openLogTimeFile(config.raft.dataDir, storage.identity.incarnation, logger);
  const state = metrics.stores.state(storage.state);
  const { node, snapshots } = createNode(reachable, recovered, state, {
    logTime: logTime.saved,
    applied(applied) {
      verification.applied(applied);
      users.applied(applied);
    },
    restored: () => void users.load(state),
  });
  logPeers(options, node.raftStatus.configuration);
  storage.forgetTail();
  const services = createServices(reachable, node, snapshots);
  const { service, space } = services;
  const verification = verificationOf(reachable, node, service);
  await users.load(state);
  await new Promise<void>((resolve) => node.start(resolve));
  local.participant = services;
  space.start();
  verification.start();
  takeNewAdmins(reachable, services);
  maintain(reachable, services, state, logTime);
  lookAfterMembership(reachable, services);
  starting.handOver(service, () => peersWarning(config, node.raftStatus.configuration));
  void giveWay(reachable, node);
  void catchUp(services, logger).then(() => forgetFormerStates(reachable));
  return {
    reload(next) {
      settings.reload(next);
      authenticator.reload(settings.config);
      listeners.reload(settings.config);
    },
    stop() {
      reachable.observed.stop();
      const stores = [storage.log.store, state, data.snapshots, logTime];
      const [, maxElectionMs] = config.raft.electionTimeoutMs;
      const { transport, control } = reachable;
      return stopServer({ node, service, listeners, transport, control, stores, maxElectionMs, logger });
    },
  };
}

function createNode(
  { options, data, metrics, transport }: Reachable,
  recovered: Recovered,
  stateStore: StateStore,
  { logTime, ...handlers }: Pick<NodeOptions, 'logTime'> & Required<Pick<NodeEvents, 'applied' | 'restored'>>,
): { readonly node: Node; readonly snapshots: Snapshots | undefined } {
  const { config, logger } = options;
  const { dataDir } = config.raft;
  const { log, identity } = data.storage;
  const [first] = recovered.seed.configurations;
  const trace = fileTrace(config, first?.configuration.members.map(({ id }) => id) ?? []);
  const creating = {
    ...{ config, logger, stateStore, store: data.snapshots, log: recovered.log },
    made: metrics.snapshotMade,
  };
  const made: { snapshots?: Snapshots } = {};
  const node = new Node(
    {
      ...{ clock: systemClock, transport, stateStore, logStore: metrics.stores.log(log.store) },
      snapshots: (host) => (made.snapshots = snapshotsOf(creating, host)),
    },
    {
      raft: { ...raftOptions(config, identity.incarnation), ...(trace !== undefined && { trace }) },
      tickMs: TICK_MS,
      pendingMax: config.limits.pendingRequests,
      watchdog: config.raft,
      logTime,
    },
    recovered,
    {
      ...nodeEvents(options, metrics.raftStatus),
      ...handlers,
      unappliable: (index, error) => suspectState(dataDir, index, error),
      stages: metrics.stages,
    },
  );
  return { node, snapshots: made.snapshots };
}

const CERTIFICATE_LOOK_MS = 24 * 60 * 60 * 1000;

/** Starts the regular tasks of a node, which end when it stops. */
function maintain(
  { options, settings, data, addressBook }: Reachable,
  { node, service, space }: Services,
  state: StateStore,
  logTime: LogTimeFile,
): void {
  const { config } = options;
  node.every(CERTIFICATE_LOOK_MS, () => settings.warnOfCertificate());
  sweep(node, state, { historyBytes: () => space.shareOf(config.watch.historyBytes) });
  keepLogTime({
    node,
    store: state,
    save: (time) => logTime.save(time),
    stamp: () => service.maintain({ op: 'expire-keys', keys: [] }),
    needsStamps: () => !addressBook.haveFeature('log-time'),
  });
  upgradeState(node, (id) => addressBook.formatOf(id));
  if (config.watch.previousValues) keepPrevious(node, () => service.maintain({ op: 'keep-previous' }));
  promoteLearners(node, config.raft.heartbeatIntervalMs);
  spareMemory({ rows: data.storage.rows, node });
}

function lookAfterMembership(reachable: Reachable, { node, service }: Services): void {
  const { options, settings, local } = reachable;
  const { config, logger, departed } = options;
  announceAddress({
    node,
    incarnation: local.identity.incarnation,
    addresses: addressesOf(config),
    change: (request) => service.changeCluster(request),
    isRefusedBy: (member) => isRefusedBy(reachable, member),
    departed: () => void redirectClients(settings.credentials, node, service).then(departed),
    failed: (error) => logger.debug({ err: error }, 'this node could not announce where it is found'),
  });
}

/** After this time, a node requests a new target to catch up with. */
const CATCH_UP_MS = 10_000;
const CATCH_UP_RETRY_MS = 100;

/** The node is ready when it has applied everything that was committed before this moment. */
async function catchUp({ node, readIndexes, report }: Services, logger: Logger): Promise<void> {
  while (!node.isStopped) {
    try {
      const index = await readIndexes.get();
      if (!(await node.whenApplied(index, CATCH_UP_MS))) continue;
      report.hasCaughtUp = true;
      logger.info({ index, keys: node.keyCount }, 'ready');
      return;
    } catch (error) {
      logger.debug({ err: error }, 'not caught up yet');
      // An error such as `overloaded` may be immediate; retrying in the same turn would block the
      // event loop.
      await delay(CATCH_UP_RETRY_MS);
    }
  }
}

/** The state is complete now, so copies of earlier ones can be removed. */
async function forgetFormerStates({ options, data }: Reachable): Promise<void> {
  try {
    await Promise.all([data.storage.removeFormerStates(), endSuspicion(options.config.raft.dataDir)]);
  } catch (error) {
    options.logger.warn({ err: error }, 'what was kept of a former state could not be removed');
  }
}

const DECIDED_MS_MAX = 2000;
/** How often the other cluster is asked whether it has removed this node. */
const ASK_EVERY_MS = 5000;

/**
 * Stops a node from serving a cluster of its own when members of another one call it as theirs.
 * This happens if its disk was lost while it was unreachable: data that it accepts now would be
 * missing in the intended cluster.
 */
async function giveWay({ options, otherClusters, service, data }: Reachable, node: Node): Promise<void> {
  const { config, logger, misplaced } = options;
  const other = await otherClusters.found;
  const clusterId = node.configuration.clusterId;
  if (node.isStopped || other.clusterId === clusterId) return;
  const { nodeID } = config.raft;
  const both = { clusterId, other: other.clusterId, member: other.addresses.rpc };
  if (!hasBegunAlone(node)) {
    logger.error(both, `${nodeID} is called by the members of another cluster: remove it there`);
    return;
  }
  service.suspend(
    `${nodeID} is a member of the cluster ${other.clusterId} (ask ${other.addresses.http}), and must not serve its own`,
  );
  await node.whenDecided(DECIDED_MS_MAX);
  if (misplaced !== undefined && (await isEmptyState(data.storage.state))) {
    logger.warn(both, 'this node has no data, but is a member of another cluster: it rejoins that');
    misplaced([other.addresses.rpc]);
    return;
  }
  logger.error(
    { ...both, keys: node.keyCount },
    `${nodeID} has begun a cluster of its own, but is a member of another one, and serves neither: start it with --rejoin, which sets its ${node.keyCount} keys aside, or remove it from the other cluster`,
  );
  if (!(await isGivenUp(otherClusters, other, node))) return;
  logger.info(both, 'the other cluster has removed this node: it serves its own again');
  service.suspend(undefined);
}

/** Whether the node started the cluster alone and empty, and its members were never changed. */
function hasBegunAlone({ state, configuration }: Node): boolean {
  return isClusterOfOne(configuration, state.id) && state.configurations.at(-1)?.index === 1;
}

/**
 * Resolves with true when the other cluster no longer has this node as a member, or with false when
 * this node has stopped.
 */
async function isGivenUp(
  otherClusters: Reachable['otherClusters'],
  other: OtherCluster,
  node: Node,
): Promise<boolean> {
  while (!node.isStopped) {
    if ((await otherClusters.hasThisNode(other)) === false) return true;
    await delay(ASK_EVERY_MS, undefined, { ref: false });
  }
  return false;
}
