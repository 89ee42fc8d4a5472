/** Creates the services that answer requests, for a node that participates. */

import { statfs } from 'node:fs/promises';
import { markState } from '../../persistence/state/state-mark.js';
import type { Snapshots } from '../snapshots/snapshots.js';
import type { Reachable } from './stages/listen.js';
import { systemClock } from '../common/clock.js';
import { askNewcomer } from './cluster/find-peers.js';
import { Leadership } from '../service/leadership.js';
import { Members } from '../members/members.js';
import type { Node } from '../node/node.js';
import { ReadIndexes } from '../service/reads/read-indexes.js';
import { Reader } from '../service/reads/reader.js';
import { createLeaderLink } from '../rpc/leader-link.js';
import { SpaceGuard } from '../node/maintenance/space-guard.js';
import { spaceHandover } from '../node/maintenance/space-handover.js';
import { addressesOf, ownEtcd } from './options.js';
import { StatusReport } from '../service/status.js';
import { StoreService } from '../service/store-service.js';
import { Verification, unusableState } from '../node/maintenance/verification.js';

/** How many of the longest election timeouts requests wait before they fail with `no-leader`. */
const LEADER_WAIT_TIMEOUTS = 4;

/** The parts that answer requests of clients and of other nodes. */
export type Services = ReturnType<typeof createServices>;

export function createServices(reachable: Reachable, node: Node, snapshots: Snapshots | undefined) {
  const { options, data, control, addressBook, transport } = reachable;
  const { config, version } = options;
  const { requestTimeoutMs } = config.http;
  const clock = systemClock;
  const space = spaceGuard(reachable, node);
  const maxElectionMs = config.raft.electionTimeoutMs[1];
  const leadership = new Leadership(node, {
    leaderWaitMs: Math.min(LEADER_WAIT_TIMEOUTS * maxElectionMs, requestTimeoutMs),
    retryMs: config.raft.heartbeatIntervalMs,
  });
  const link = createLeaderLink(control, clock, (id) => addressBook.hasFeature(id, 'attached-commands'));
  const asking = { node, clock, leadership, link, requestTimeoutMs };
  const readIndexes = new ReadIndexes(asking, false);
  const members = new Members({
    node,
    silentOf: (ids) => addressBook.silentOf(ids),
    greet: (id, raft) => askNewcomer(reachable, id, raft),
  });
  const report = new StatusReport(node, clock, {
    addresses: addressesOf(config),
    cluster: config.cluster.name,
    version,
    unreachableAfterMs: maxElectionMs,
    versionOf: (id) => addressBook.introductionOf(id)?.version,
    formatOf: (id) => addressBook.formatOf(id),
    etcdOf: (id) => (id === config.raft.nodeID ? ownEtcd(config) : addressBook.introductionOf(id)?.etcd),
    members,
    refusal: () => transport.refusal(),
    ...(snapshots !== undefined && { snapshots }),
    space: () => space.status,
  });
  const service = new StoreService({
    node,
    clock,
    leadership,
    link,
    space,
    logStore: data.storage.log.store,
    readIndexes,
    leaseIndexes: new ReadIndexes(asking, true),
    reader: new Reader(data.storage.state, clock, node),
    report,
    members,
    ...(snapshots !== undefined && {
      snapshots: {
        taking: snapshots,
        store: data.snapshots,
        backupKey: () => data.claim.encryption?.masterKey,
      },
    }),
    requestTimeoutMs,
    sessions: config.sessions,
  });
  return { node, space, service, members, readIndexes, report };
}

/** Refuses writes without space. */
function spaceGuard({ options, data, settings, control }: Reachable, node: Node): SpaceGuard {
  const { config, logger } = options;
  const limits = {
    get dataBytes() {
      return settings.config.limits.dataBytes;
    },
    get freeBytes() {
      return settings.config.limits.freeBytes;
    },
  };
  return new SpaceGuard({
    node,
    store: data.storage.state,
    limits,
    async diskFreeBytes() {
      const { bavail, bsize } = await statfs(config.raft.dataDir);
      return bavail * bsize;
    },
    handOver: spaceHandover({ node, clock: systemClock, link: createLeaderLink(control, systemClock) }),
    unknown: (error) =>
      logger.warn({ err: error }, 'the free space of the disk is not known; limits.freeBytes has no effect'),
    full: (found) =>
      logger.warn(
        { event: 'disk-full', ...found, limits: { ...limits } },
        'there is no room for more data: whatever sets a key is refused until something is deleted, that disk has room, or the limits are changed',
      ),
  });
}

/** Regularly compares the states of the nodes. */
export function verificationOf(
  { options, data }: Reachable,
  node: Node,
  service: StoreService,
): Verification {
  const { config, logger, fatal } = options;
  return new Verification({
    node,
    store: data.storage.state,
    attest: (command) => void service.maintain(command),
    events: {
      differ: (nodes, index) => logger.error({ nodes, index }, 'the states of these nodes are wrong'),
      unusable: (mark) => {
        markState(config.raft.dataDir, mark);
        fatal(unusableState(mark));
      },
    },
  });
}
