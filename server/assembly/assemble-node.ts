/**
 * Puts a node together: its event loop, services, background tasks and backups. Servers, the
 * simulator and the tests all run this. So nothing in this folder opens a file or a socket, or
 * reads a clock of its own.
 */

import { OLDEST_SERVED_FORMAT } from '../../api/served-format.js';
import type { NodeId } from '../../membership/configuration.js';
import type { Store } from '../../store/store.js';
import type { Backups } from '../backups/backups.js';
import type { RaftOptions } from '../../raft/state.js';
import { createLeaderLink } from '../rpc/leader-link.js';
import { HostProbes } from '../node/host-probes.js';
import { Reclaimer } from '../node/maintenance/reclaimer.js';
import { Node } from '../node/node.js';
import type { NodeEvents, NodePorts } from '../node/options.js';
import type { HandoverCause } from '../node/watchdog/handover.js';
import type { Recovered } from '../../persistence/recovery.js';
import { TICK_MS } from '../node/raft-options.js';
import type { Snapshots } from '../../snapshot/lifecycle/snapshots.js';
import { createBackups } from './backups.js';
import { startMaintenance, type TaskName } from './maintenance.js';
import type { NodeParts } from './parts.js';
import { createServices, type Services } from './services.js';
import { stopNode, type Drain, type Stopped } from './stop-node.js';
import { createStore } from './store.js';

export interface AssembledNode extends Services {
  readonly snapshots: Snapshots;
  readonly reclaimer: Reclaimer;
  /** Undefined without `backups.to`. */
  readonly backups: Backups | undefined;
  /**
   * Resolves when the node takes part in consensus.
   *
   * @param without tasks that a test, or a simulated earlier release, does without
   */
  start(without?: readonly TaskName[]): Promise<void>;
  /** Afterwards, the caller closes the connections and the stores. */
  stop(drain?: Drain): Promise<Stopped>;
}

export function assembleNode(parts: NodeParts, recovered: Recovered): AssembledNode {
  const readTimeOfDay = (): Promise<number> => services.timeOfDay.read();
  const store = createStore(parts, recovered.applied, (): Node => node, readTimeOfDay);
  const { node, snapshots } = createNode(parts, store, recovered, {
    applied: (entries) => services.verification.applied(entries),
    isUploadingBackup: (): boolean => backups?.isUploading === true,
  });
  const services = createServices(parts, node, snapshots);
  const wallMs = (): number => services.timeOfDay.estimateMs();
  const backups = parts.target && createBackups({ ...parts, wallMs }, node, snapshots, parts.target);
  return {
    ...services,
    snapshots,
    backups,
    reclaimer: createReclaimer(parts, services, snapshots),
    async start(without = []) {
      await new Promise<void>((resolve) => node.start(resolve));
      backups?.start();
      startMaintenance(services, parts, without);
    },
    stop: (drain) => stopNode({ ...services, backups }, parts, drain),
  };
}

function createReclaimer(
  { clock, disk, logger }: NodeParts,
  { node, space, historyBound }: Services,
  snapshots: Snapshots,
): Reclaimer {
  return new Reclaimer({
    node,
    clock,
    space,
    historyBound,
    snapshots,
    files: disk.files,
    onDone: ({ keepHistory, bytesBefore, problems }, bytes) =>
      logger.info(
        { event: 'space-reclaimed', keepHistory, bytesBefore, bytes, problems },
        "reclaimed disk space at an administrator's request",
      ),
  });
}

/** Ends the wait for a silent node once its machine is down, unless the user has set that wait. */
function withHostProbes({ settings, raft, clock, peers }: NodeParts): RaftOptions {
  const { slowNodes, electionTicks } = raft;
  const { dialer } = peers.transport;
  if (slowNodes === undefined || dialer === undefined || settings.config.raft.slowNodeTimeoutMs !== 'auto')
    return raft;
  // The shortest election timeout is above the longest round trip, so this allows for two.
  const probes = new HostProbes(dialer, clock, 2 * electionTicks[0] * TICK_MS);
  return {
    ...raft,
    slowNodes: {
      ticks: slowNodes.ticks,
      isConnected: (peer, heardTick) =>
        slowNodes.isConnected(peer, heardTick) && !probes.isDown(peer, heardTick),
    },
  };
}

function createNode(
  parts: NodeParts,
  store: Store,
  { seed }: Recovered,
  { applied, isUploadingBackup }: Required<Pick<NodeEvents & NodePorts, 'applied' | 'isUploadingBackup'>>,
): { readonly node: Node; readonly snapshots: Snapshots } {
  const { clock, disk, peers, events, tuning, logger } = parts;
  const { config } = parts.settings;
  // The constructor of the node creates them.
  const created: { snapshots?: Snapshots } = {};
  const node = new Node(
    {
      clock,
      transport: peers.transport,
      link: createLeaderLink(peers.control, clock),
      logStore: disk.logStore,
      store,
      snapshots: (host) => (created.snapshots = disk.createSnapshots(host)),
      isUploadingBackup,
    },
    {
      raft: withHostProbes(parts),
      tickMs: TICK_MS,
      pendingMax: config.limits.pendingRequests,
      watchdog: { ...config.raft, isEmbedded: parts.isEmbedded },
      logTime: disk.logTime.saved,
      oldestServedFormat: tuning?.oldestServedFormat ?? OLDEST_SERVED_FORMAT,
    },
    seed,
    { ...events, applied, handedOver: (...transfer) => logHandover(logger, ...transfer) },
  );
  if (created.snapshots === undefined) throw new Error('the node has not created its snapshots');
  return { node, snapshots: created.snapshots };
}

const HANDOVER_REASONS: Readonly<Record<HandoverCause, string>> = {
  'slow-disk': "this node's disk is much slower than its followers' disks",
  'not-running': 'this node is not running for most of the time, as with a CPU limit or swapping',
  'slow-link': "this node's network link has become slow, or loses packets",
  'large-packets': "this node's network link drops large packets, as with a wrong MTU",
};

function logHandover(logger: NodeParts['logger'], to: NodeId, cause: HandoverCause, ms: number): void {
  logger.warn(
    cause === 'slow-disk'
      ? { event: 'slow-disk-transfer', to, writingMs: Math.round(ms) }
      : { event: 'stalled-leader-transfer', to, cause, delayMs: Math.round(ms) },
    `${HANDOVER_REASONS[cause]}; transferring leadership to ${to}`,
  );
}
