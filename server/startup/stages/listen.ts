/**
 * The second stage of a start: the node listens and can call others, but does not participate yet.
 */

import { Authenticator } from '../../access/authenticator.js';
import { UserAdmin } from '../../access/user-admin.js';
import { Users } from '../../access/users.js';
import type { Addresses } from '../../../membership/change.js';
import { isDeparted, memberOf, type Configuration } from '../../../membership/configuration.js';
import { systemClock } from '../../common/clock.js';
import { AddressBook, FEATURES } from '../../members/address-book.js';
import { createMetrics, type Metrics } from '../../metrics/metrics.js';
import { CallLog } from '../../observability/call-log.js';
import { EventLog } from '../../observability/event-log.js';
import { observeMethods } from '../../rpc/methods/observe-methods.js';
import { observe, type Observed } from '../observer.js';
import { createControlClient } from '../../rpc/control-client.js';
import { controlMethods } from '../../rpc/methods/control-methods.js';
import type { Roster } from '../../rpc/methods/identity.js';
import { createPeerTransport } from '../../rpc/peer-transport.js';
import { OtherClusters } from '../cluster/other-clusters.js';
import type { OpenedData } from '../data/open-data.js';
import { listen, type Listeners } from '../listeners.js';
import { addressesOf, ownEtcd, type StartOptions } from '../options.js';
import type { Services } from '../services.js';
import type { Settings } from '../settings.js';
import { startingService, type StartingService } from '../startup-service.js';
import type { Identity } from '../../../persistence/directory/identity.js';

/** The connections to other nodes, and what else a node that listens has. */
export interface Reachable extends ReturnType<typeof contactsOf> {
  readonly options: StartOptions;
  readonly settings: Settings;
  readonly data: OpenedData;
  readonly local: LocalNode;
  readonly metrics: Metrics;
  readonly service: StartingService;
  readonly users: Users;
  readonly userAdmin: UserAdmin;
  readonly authenticator: Authenticator;
  readonly observed: Observed;
  readonly listeners: Listeners;
}

/** @throws ListenError if an address is not available; then none is open */
export async function becomeReachable(
  options: StartOptions,
  settings: Settings,
  data: OpenedData,
): Promise<Reachable> {
  const local = new LocalNode(data.storage.identity);
  const contacts = contactsOf(options, settings, local);
  const users = new Users(options.logger);
  const parts = {
    ...{ options, settings, data, local, ...contacts, users },
    metrics: createMetrics({
      node: () => local.participant?.node,
      snapshots: () => data.snapshots.list(),
      engine: () => data.storage.properties(),
      log: () => data.storage.logSize(),
      space: () => local.participant?.space.status,
    }),
    service: startingService(options),
    userAdmin: new UserAdmin({
      ...{ users, logger: options.logger },
      arePeersChecked: () => settings.credentials.peerSecret !== undefined,
      takesPasswords: settings.config.etcd.addr !== '',
    }),
    authenticator: new Authenticator(settings.config, users),
  };
  // Before anybody is let in: the state may say that credentials are required.
  await users.load(data.storage.state);
  const observed = observe(parts);
  try {
    return { ...parts, observed, listeners: await listenWith({ ...parts, observed }) };
  } catch (error) {
    observed.stop();
    contacts.transport.close();
    contacts.control.close();
    throw error;
  }
}

function listenWith(parts: Omit<Reachable, 'listeners'>): Promise<Listeners> {
  const { options, settings, local, roster, transport, metrics, service, observed } = parts;
  const { userAdmin, authenticator } = parts;
  const { config, logger } = options;
  return listen({
    ...{ config, logger, service: service.service, credentials: settings.credentials },
    metrics: { ...metrics, request: observed.request },
    observer: observed.observer,
    authenticator,
    users: userAdmin,
    ...(options.consoleDirectory !== undefined && { consoleDirectory: options.consoleDirectory }),
    raftMethods: transport.methods,
    controlMethods: {
      ...controlMethods({
        roster,
        clock: systemClock,
        requestTimeoutMs: config.http.requestTimeoutMs,
        node: () => local.participant?.node,
        members: () => local.participant?.members,
        space: () => local.participant?.space,
        status: () => service.service.clusterStatus(),
        report: async () => (service.service.isLeader() ? service.service.leaderMembers() : undefined),
        isNamed: (id) => config.cluster.peers.some((peer) => peer.id === id),
        get valueBytesMax() {
          return settings.config.limits.valueBytes;
        },
      }),
      ...observeMethods(roster, observed.observer),
    },
  });
}

function contactsOf(options: StartOptions, { credentials }: Settings, local: LocalNode) {
  const { config, logger, version } = options;
  const { nodeId, incarnation } = local.identity;
  const addressBook = new AddressBook(() => local.configuration, config.cluster.peers);
  const otherClusters = new OtherClusters(nodeId, credentials);
  const member = (id: string): Configuration['members'][number] | undefined =>
    local.configuration && memberOf(local.configuration, id);
  const placesOf = (id: string): readonly Addresses[] =>
    member(id) === undefined ? [] : addressBook.placesOf(id);
  const roster: Roster = {
    clusterName: config.cluster.name,
    self: () => ({ id: nodeId, incarnation }),
    clusterId: () => local.clusterId,
    firstVoters: () => (local.clusterId === undefined ? local.firstVoters : undefined),
    peerIncarnation: (id) => member(id)?.incarnation,
    // Only the committed configuration counts: a later one of the sender may not have arrived here.
    isReplaced(id, disk) {
      const node = local.participant?.node;
      return node !== undefined && isDeparted(node.raftStatus.configuration, id, disk);
    },
    introduction: () => {
      const etcd = ownEtcd(config);
      return { addresses: addressesOf(config), version, features: FEATURES, ...(etcd && { etcd }) };
    },
    stateFormat: () => local.participant?.node.stateFormat ?? 1,
    met: (who, introduction) => addressBook.met(who, introduction),
    calledFrom: (id, introduction) => otherClusters.called(id, introduction),
  };
  const events = options.events ?? new EventLog({ node: nodeId, now: Date.now, failed: () => undefined });
  const calls = new CallLog(events, nodeId, () => performance.now());
  const transport = createPeerTransport({
    ...{ calls, roster, logger, credentials, electionTimeoutMs: config.raft.electionTimeoutMs },
    inbox: {
      receive: (message) => local.participant?.node.receive(message),
      unreachable: (peer) => local.participant?.node.unreachable(peer),
    },
    placesOf: (id) => placesOf(id).map(({ raft }) => raft),
  });
  const control = createControlClient({
    ...{ roster, logger, credentials },
    placesOf: (id) => placesOf(id).map(({ rpc }) => rpc),
  });
  return { roster, addressBook, otherClusters, transport, control, events, calls };
}

/**
 * This node as seen by others from the moment it listens: at first only a disk with an identity,
 * then a member of a cluster, and finally a participant.
 */
export class LocalNode {
  readonly identity: Identity;
  /** The cluster that this disk belongs to; undefined: none yet. */
  clusterId: string | undefined;
  /** See `Roster.firstVoters`. */
  firstVoters: string | undefined;
  /** Undefined until this node participates. */
  participant: Services | undefined;
  /** With which this node has joined its cluster; undefined before. */
  joined: Configuration | undefined;

  constructor(identity: Identity) {
    this.identity = identity;
    this.clusterId = identity.clusterId ?? undefined;
  }

  /** The latest known configuration; undefined before this node is a member. */
  get configuration(): Configuration | undefined {
    return this.participant?.node.configuration ?? this.joined;
  }
}
