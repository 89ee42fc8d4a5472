/** What a simulated process has around its node (`server/assembly/`), in place of a server's. */

import { FEATURES } from '../../../server/members/address-book.js';
import { DEFAULTS } from '../../../configs/config.js';
import type { Member } from '../../../membership/configuration.js';
import type { Users } from '../../../server/access/users.js';
import type { AssembledNode } from '../../../server/assembly/assemble-node.js';
import type { NodeConfig, NodeParts, PeerParts } from '../../../server/assembly/parts.js';
import type { FormatOf } from '../../../server/node/maintenance/state-upgrade.js';
import { readDeparture } from '../../../server/rpc/connection/errors.js';
import type { Methods } from '../../../server/rpc/connection/rpc-server.js';
import { controlMethods, type ControlMethodsOptions } from '../../../server/rpc/methods/control-methods.js';
import { CLUSTER_STATUS_METHOD } from '../../../server/rpc/methods/kv-wire.js';

export interface Process extends AssembledNode {
  readonly users: Users;
  readonly state: NodeParts['disk']['state'];
  readonly methods: Methods;
}

const ignore = (): void => undefined;
export const SILENT_LOGGER: NodeParts['logger'] = {
  debug: ignore,
  info: ignore,
  warn: ignore,
  error: ignore,
};

/** The defaults of a server, with these changes. */
export function configWith(changes: {
  readonly [Key in keyof NodeConfig]?: Partial<NodeConfig[Key]>;
}): NodeConfig {
  return {
    raft: { ...DEFAULTS.raft, ...changes.raft },
    http: { ...DEFAULTS.http, ...changes.http },
    limits: { ...DEFAULTS.limits, ...changes.limits },
    watch: { ...DEFAULTS.watch, ...changes.watch },
    sessions: { ...DEFAULTS.sessions, ...changes.sessions },
    backups: { ...DEFAULTS.backups, ...changes.backups },
    kubernetes: DEFAULTS.kubernetes,
  };
}

const CALL_TIMEOUT_MS = 2000;

/** Stands in for what nodes learn from `raft.hello`, since these have no connections. */
export function peersWithoutHello(
  peers: Pick<PeerParts, 'roster' | 'transport' | 'control'>,
  formatOf: FormatOf,
): PeerParts {
  return {
    ...peers,
    addressBook: {
      formatOf,
      introductionOf: () => undefined,
      unreachableOf: () => [],
    },
    // New nodes ask to join by themselves.
    handshake: () => Promise.reject(new Error('nothing is listening on that address')),
    askDeparture: ({ id }: Member) =>
      peers.control.call(id, CLUSTER_STATUS_METHOD, {}, CALL_TIMEOUT_MS).then(() => undefined, readDeparture),
  };
}

/** What the other nodes can call. */
export function serveMethods(
  { node, members, space, service }: AssembledNode,
  { peers, clock, settings: { config } }: NodeParts,
  more?: Partial<Pick<ControlMethodsOptions, 'awaitsFirstBackup' | 'featuresOf'>>,
): Methods {
  return controlMethods({
    featuresOf: () => FEATURES,
    ...more,
    roster: peers.roster,
    clock,
    node: () => (node.isStopped ? undefined : node),
    members: () => members,
    space: () => space,
    admission: () => service.admission(),
    workers: () => service.seenWorkers(),
    status: () => service.clusterStatus(),
    report: async () => (service.isLeader() ? service.leaderMembers() : undefined),
    valueBytesMax: config.limits.valueBytes,
    requestTimeoutMs: config.http.requestTimeoutMs,
  });
}
