/** The background tasks of a node. Each runs until the node stops; see `node/scheduler.ts`. */

import { announceAddress } from '../members/announce-address.js';
import { promoteLearners } from '../members/join.js';
import { balanceStretches } from '../../store/counts/balancer.js';
import { pruneHistory } from '../../store/maintenance/pruner.js';
import { keepLogTime } from '../node/maintenance/log-time.js';
import { maintainOlderFormat } from '../../store/maintenance/older-formats.js';
import { upgradeState } from '../node/maintenance/state-upgrade.js';
import { purgeDeletes, sweep } from '../../store/maintenance/sweeper.js';
import type { NodeParts } from './parts.js';
import type { Services } from './services.js';

const TASKS = {
  space: ({ space }) => space.start(),
  verification: ({ verification }, { tuning }) => verification.start(tuning?.markEveryMs),
  history({ node, historyBound }, { disk, settings }) {
    const { historyTimeMs: timeMs, historyRevisions: revisions } = settings.config.watch;
    pruneHistory(node, disk.state, { timeMs, revisions, bytes: historyBound.bytes });
  },
  expiry: ({ node }, { disk, tuning }) => sweep(node, disk.state, tuning?.sessionsEveryMs),
  deletes: ({ node }, { tuning }) => purgeDeletes(node, tuning?.purgeRows),
  counts: ({ node }, { disk, tuning }) => balanceStretches(node, disk.state, tuning?.stretchKeys),
  olderFormat: ({ node, service, historyBound }, { disk, settings }) =>
    maintainOlderFormat(node, disk.state, {
      historyBytes: historyBound.format4Bytes,
      keepPrevious: settings.config.watch.previousValues
        ? () => service.maintain({ op: 'keep-previous' })
        : undefined,
    }),
  logTime: ({ node, service }, { disk, peers }) =>
    keepLogTime({
      node,
      store: disk.state,
      save: (time) => disk.logTime.save(time),
      stamp: () => service.maintain({ op: 'expire-keys', keys: [] }),
      needsStamps: () => !peers.addressBook.haveFeature('log-time'),
    }),
  upgrade: ({ node }, { peers, wallMs }) =>
    upgradeState(node, (id) => peers.addressBook.formatOf(id), wallMs),
  learners: ({ node }, { settings }) => promoteLearners(node, settings.config.raft.heartbeatIntervalMs),
  membership: ({ node, service }, { peers: { roster, isRefusedBy }, events, logger }) =>
    announceAddress({
      node,
      incarnation: roster.self().incarnation,
      addresses: roster.introduction().addresses,
      change: (request) => service.changeCluster(request),
      isRefusedBy,
      onRemoved: events.removed,
      failed: (error) => logger.debug({ err: error }, 'this node could not announce its addresses'),
    }),
} satisfies Record<string, (services: Services, parts: NodeParts) => void>;

export type TaskName = keyof typeof TASKS;

export function startMaintenance(services: Services, parts: NodeParts, without: readonly TaskName[]): void {
  const skipped = new Set<string>(without);
  for (const [name, start] of Object.entries(TASKS)) if (!skipped.has(name)) start(services, parts);
}
