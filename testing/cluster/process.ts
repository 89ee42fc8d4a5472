/**
 * The services around a simulated node, assembled as in `server/startup/services.ts` and
 * `server/startup/start.ts`.
 */

import { STATE_FORMAT } from '../../kv/state-format.js';
import { maintainOlderFormat } from '../../server/node/maintenance/older-formats.js';
import { Leadership } from '../../server/service/leadership.js';
import { Members } from '../../server/members/members.js';
import { announceAddress } from '../../server/members/announce-address.js';
import { promoteLearners } from '../../server/members/join.js';
import type { Node } from '../../server/node/node.js';
import type { Clock } from '../../server/common/ports.js';
import { ReadIndexes } from '../../server/service/reads/read-indexes.js';
import { Reader } from '../../server/service/reads/reader.js';
import { isDepartedRefusal } from '../../server/rpc/connection/errors.js';
import { controlMethods } from '../../server/rpc/methods/control-methods.js';
import type { Methods } from '../../server/rpc/connection/rpc-server.js';
import { createLeaderLink } from '../../server/rpc/leader-link.js';
import type { Roster } from '../../server/rpc/methods/identity.js';
import { CLUSTER_STATUS_METHOD } from '../../server/rpc/methods/kv-wire.js';
import { StatusReport } from '../../server/service/status.js';
import { StoreService } from '../../server/service/store-service.js';
import { keepLogTime } from '../../server/node/maintenance/log-time.js';
import type { FormatOf } from '../../server/node/maintenance/state-upgrade.js';
import { upgradeState } from '../../server/node/maintenance/state-upgrade.js';
import { balanceStretches } from '../../server/node/counts/balancer.js';
import { pruneHistory } from '../../server/node/history/pruner.js';
import { purgeDeletes, sweep } from '../../server/node/maintenance/sweeper.js';
import type { Random } from '../random.js';
import type { ControlPlane } from './control-plane.js';
import { CLUSTER_NAME, addressesOf } from './control-plane.js';
import type { OpenStores } from './open-disk.js';
import type { RequestSettings, SessionSettings, ValueSettings } from './settings.js';

const REQUEST_TIMEOUT_MS = 2000;
/** Few, so that much happens while a delete is pending. */
const PURGE_ROWS = 64;
const PROMOTE_EVERY_MS = 50;

export interface ProcessParts {
  readonly node: Node;
  readonly clock: Clock;
  readonly roster: Roster;
  readonly control: ControlPlane;
  readonly opened: Pick<OpenStores, 'logStore' | 'state' | 'users' | 'saveLogTime'>;
  readonly sessions: SessionSettings;
  readonly values: ValueSettings;
  readonly requests: RequestSettings;
  readonly random: Random;
  readonly formatOf: FormatOf;
  /** The cluster has removed this node. */
  readonly departed: () => void;
}

export interface Process {
  readonly service: StoreService;
  readonly users: OpenStores['users'];
  readonly methods: Methods;
}

/** So small that a few keys make stretches split and join. */
const STRETCH_KEYS = 4;

export function assemble(parts: ProcessParts): Process {
  const { node, clock, roster, control, sessions } = parts;
  const { state, saveLogTime: save } = parts.opened;
  const { id } = roster.self();
  const leadership = new Leadership(node, { leaderWaitMs: 1200, retryMs: 50 });
  const link = createLeaderLink(control, clock);
  const readParts = { node, clock, leadership, link, requestTimeoutMs: REQUEST_TIMEOUT_MS };
  // New nodes ask to join by themselves.
  const handshake = (): Promise<never> => Promise.reject(new Error('nobody listens'));
  const members = new Members({ node, handshake });
  const report = new StatusReport(node, clock, {
    addresses: addressesOf(id),
    cluster: CLUSTER_NAME,
    version: '0',
    unreachableAfterMs: 300,
    versionOf: () => undefined,
    formatOf: parts.formatOf,
    members,
  });
  const service = new StoreService({
    node,
    logStore: parts.opened.logStore,
    clock,
    leadership,
    link,
    readIndexes: new ReadIndexes(readParts, false),
    leaseIndexes: new ReadIndexes(readParts, true),
    reader: new Reader(state, clock, node),
    report,
    members,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    watches: { max: 1000, maxPerClient: 1000, backlogBytesMax: 4096 },
    sessions,
    randomInt: (min, max) => parts.random.integer(min, max - 1),
    wallMs: () => clock.nowMs(),
  });
  maintainKeys(parts);
  maintainOlderFormat(node, state, {
    historyBytes: () => parts.values.historyBytes,
    keepPrevious: parts.values.previousValues ? () => service.maintain({ op: 'keep-previous' }) : undefined,
  });
  const { historyRevisions: revisions = Infinity, historyBytes } = parts.values;
  pruneHistory(node, state, { timeMs: 0, revisions, bytes: () => historyBytes });
  const stamp = (): Promise<boolean> => service.maintain({ op: 'expire-keys', keys: [] });
  keepLogTime({ node, store: state, save, stamp, needsStamps: () => false });
  promoteLearners(node, PROMOTE_EVERY_MS);
  if (parts.formatOf(id) === STATE_FORMAT) upgradeState(node, parts.formatOf);
  announceAddress({
    node,
    incarnation: roster.self().incarnation,
    addresses: addressesOf(id),
    change: (request) => service.changeCluster(request),
    isRefusedBy: (member) =>
      control
        .call(member.id, CLUSTER_STATUS_METHOD, {}, REQUEST_TIMEOUT_MS)
        .then(() => false, isDepartedRefusal),
    onRemoved: parts.departed,
    // It is retried.
    failed: () => undefined,
  });
  const methods = controlMethods({
    roster,
    clock,
    node: () => node,
    members: () => members,
    status: () => report.cluster(),
    valueBytesMax: parts.requests.valueBytesMax,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  });
  return { service, users: parts.opened.users, methods };
}

function maintainKeys({ node, opened: { state } }: ProcessParts): void {
  sweep(node, state, 700);
  purgeDeletes(node, PURGE_ROWS);
  balanceStretches(node, state, STRETCH_KEYS);
}
