/** Connects the automatic backups to a node. */

import type { Retention } from '../../backup/retention.js';
import type { Target } from '../../backup/targets/target.js';
import { readDurationMs } from '../../api/units.js';
import { restoresAutomatically, type Config } from '../../configs/config.js';
import { openArchiveRecord } from '../backups/archive-record.js';
import { Backups } from '../backups/backups.js';
import { openCommittedLog } from '../backups/committed-log.js';
import { TIMING } from '../../backup/archiver/parts.js';
import type { BackupsReport } from '../../backup/archiver/report.js';
import { askObserver } from '../rpc/methods/observe-methods.js';
import { createStopExchange } from '../rpc/methods/stop-methods.js';
import { SnapshotsOnDemand } from '../service/snapshots-on-demand.js';
import type { Snapshots } from '../../snapshot/lifecycle/snapshots.js';
import { onDemandParts } from './services.js';
import type { Node } from '../node/node.js';
import type { NodeParts } from './parts.js';

export function createBackups(parts: NodeParts, node: Node, snapshots: Snapshots, target: Target): Backups {
  const { settings, disk, peers, clock, wallMs, logger, events } = parts;
  const { config } = settings;
  const isRestoring = restoresAutomatically(config.backups);
  const { clusterId } = node.configuration;
  const log = openCommittedLog(node, disk.logStore, wallMs);
  // Not through the service, which refuses all calls once the node has begun to stop.
  const onDemand = new SnapshotsOnDemand(onDemandParts(parts, snapshots), node.state, clock);
  return new Backups({
    node,
    snapshots,
    settings: config.backups,
    archiver: {
      target,
      log,
      record: openArchiveRecord({ node, log }, clusterId, target.location),
      clusterId,
      clusterName: parts.clusterName ?? peers.roster.clusterName,
      keys: () => disk.keys?.(),
      openSnapshot: () => onDemand.backup(node.appliedIndex),
      everyMs: config.backups.everyMs,
      maxIntervalMs: Math.max(config.backups.maxIntervalMs, config.backups.everyMs),
      retention: parseRetention(config.backups),
      isUnused: parts.isUnused,
      answersProbes: isRestoring,
      clock,
      wallMs,
      timing: parts.tuning?.archive?.timing ?? TIMING,
      segmentCodec: parts.tuning?.archive?.segmentCodec,
      logger,
    },
    freeBytes: () => disk.freeBytes().catch(() => Infinity),
    reserveBytes: () => settings.config.limits.freeBytes,
    ask: (leader, withArchive) =>
      askObserver(peers.control, leader, { what: 'backups', withArchive }) as Promise<BackupsReport | null>,
    exchangeStops: createStopExchange(peers.control),
    replaced(error) {
      if (isRestoring) events.replaced(error);
    },
  });
}

function parseRetention({ keep, everyMs }: Config['backups']): Retention {
  if (typeof keep === 'number') return { count: keep };
  const duration = readDurationMs(keep, 'ms', { min: 1, max: Infinity });
  if (!duration.ok) throw new Error(`backups.keep: ${duration.problem}`);
  return { durationMs: duration.value, everyMs };
}
