/** Creates the events, vitals, alarms and metrics of a node. */

import { readdir, stat, statfs } from 'node:fs/promises';
import path from 'node:path';
import { DATA_BYTES_ROW, decodeCount } from '../../kv/rows.js';
import { certificateEndMs } from '../common/credentials.js';
import type { ObserveRequest } from '../metrics/http-metrics.js';
import { ClusterObserver } from '../observability/cluster-observer.js';
import { Vitals } from '../observability/vitals.js';
import { askObserver } from '../rpc/methods/observe-methods.js';
import type { Reachable } from './stages/listen.js';

/** The routes whose latency is part of the vitals. */
const COUNTED = new Set(['/get', '/set', '/delete', '/kv', '/kv/{key}', '/txn', '/pipeline']);
const DISK_LOOK_MS = 15_000;

export interface Observed {
  readonly observer: ClusterObserver;
  /** As in `Metrics`; also updates the vitals. */
  readonly request: ObserveRequest;
  readonly stop: () => void;
}

export function observe(reachable: Omit<Reachable, 'observed' | 'listeners'>): Observed {
  const { data, local, control, events, calls, settings, metrics, service } = reachable;
  const { nodeId } = local.identity;
  const { dataDir } = settings.config.raft;
  let disk: { freeBytes: number | null; dataBytes: number | null } = { freeBytes: null, dataBytes: null };
  const look = async (): Promise<void> => {
    try {
      const { bavail, bsize } = await statfs(dataDir);
      disk = { freeBytes: bavail * bsize, dataBytes: await bytesBelow(dataDir) };
    } catch {
      disk = { freeBytes: null, dataBytes: null };
    }
  };
  void look();
  const looking = setInterval(() => void look(), DISK_LOOK_MS).unref();
  const vitals = new Vitals({
    now: Date.now,
    memoryBytes: () => process.memoryUsage.rss(),
    cpuMicroseconds() {
      const { user, system } = process.cpuUsage();
      return user + system;
    },
    keys: () => local.participant?.node.keyCount ?? 0,
    // As new as what decides whether writes are refused, if that is measured.
    disk: () => ({ ...disk, freeBytes: local.participant?.space.status.freeBytes ?? disk.freeBytes }),
  });
  vitals.start();
  const observer = new ClusterObserver({
    ...{ self: nodeId, events, calls, vitals, now: Date.now },
    others: () =>
      (local.participant?.node.configuration.members ?? []).map(({ id }) => id).filter((id) => id !== nodeId),
    ask: (id, request) => askObserver(control, id, request),
    async facts() {
      const node = local.participant?.node;
      if (node === undefined) return undefined;
      const { members, leaderId } = {
        ...service.service.clusterStatus(),
        ...(await service.service.leaderMembers()),
      };
      return {
        leader: leaderId ?? undefined,
        members,
        reserveBytes: settings.config.limits.freeBytes,
        quotaBytes: settings.config.limits.dataBytes,
        storedBytes: settings.config.limits.dataBytes === 0 ? 0 : await storedBytes(data.storage),
        certificateEndMs: certificateEndMs(settings.credentials),
        isDiskStalled: node.state.stalled,
        stateFormat: node.stateFormat,
      };
    },
  });
  metrics.alarmsFrom(() => observer.alarms());
  return {
    observer,
    request(method, route) {
      const observeAnswer = metrics.request(method, route);
      if (!COUNTED.has(route)) return observeAnswer;
      return (status, seconds) => {
        observeAnswer(status, seconds);
        vitals.answered(status, seconds);
      };
    },
    stop() {
      clearInterval(looking);
      vitals.stop();
    },
  };
}

/** Size of all files below a directory. Ignores files that disappear meanwhile. */
async function bytesBelow(directory: string): Promise<number> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile());
  const sizes = await Promise.all(
    files.map(({ parentPath, name }) =>
      stat(path.join(parentPath, name)).then(
        ({ size }) => size,
        () => 0,
      ),
    ),
  );
  return sizes.reduce((sum, size) => sum + size, 0);
}

function storedBytes({ state }: Reachable['data']['storage']): Promise<number> {
  return new Promise((resolve) => state.getMany([DATA_BYTES_ROW], ([bytes]) => resolve(decodeCount(bytes))));
}
