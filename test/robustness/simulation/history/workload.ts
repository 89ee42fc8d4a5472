/**
 * The workload `history`: clients that read at past revisions, page, list versions, compact, delete
 * large ranges and watch. Every answer is compared with a plain model (`model.ts`).
 */

import type { StoreService } from '../../../../server/service/store-service.js';
import type { SnapshotSettings } from '../../../../apps/testing/memory/snapshots.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Process } from '../../../../apps/testing/cluster/process.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import {
  SMALL_VALUES,
  drawSnapshots,
  type ValueSettings,
} from '../../../../apps/testing/cluster/settings.js';
import type { Random } from '../../../../apps/testing/random.js';
import { exchange, faultOf, type Answer } from '../workload/exchange.js';
import { upgradeAsOlderRelease } from '../workload/older-release.js';
import { HistoryModel } from './model.js';
import type { Case, HistoryParts } from './parts.js';
import { readPages, readPastKeys, readVersions } from './reads.js';
import { trimOlderHistory } from './trim-older-history.js';
import { WatchClient } from './watches.js';
import { Writes } from './writes.js';

/** The state format of the older release, in the runs that begin with one. */
export const OLDER_FORMAT = 4;
/** That of the release in which a large delete takes continuations, and is never pending. */
export const CONTINUATIONS_FORMAT = 5;

const CLIENTS = 4;
const THINK_MS = 25;
const TRIM_EVERY_MS = 100;
const BULK_THINK_MS = 150;
const PACE = { requestTimeoutMs: 400 };

export interface Profile {
  readonly values: ValueSettings;
  readonly snapshots: SnapshotSettings;
  /** Whether a range grows until its deletion takes continuations. Such runs take much longer. */
  readonly hasBulk: boolean;
  readonly compactShare: number;
  /** Set if some nodes begin with an older release. */
  readonly olderFormat: number | undefined;
  /** Whether a history of `OLDER_FORMAT` has the values that its changes have replaced. */
  readonly keepsPrevious: boolean;
}

export function drawProfile(random: Random): Profile {
  const hasBulk = random.chance(0.25);
  const snapshots = drawSnapshots(random);
  const compactShare = random.pick([0, 0.01, 0.04]);
  const isOlder = random.chance(hasBulk ? 0.6 : 0.4);
  const olderFormat = isOlder ? (hasBulk ? CONTINUATIONS_FORMAT : OLDER_FORMAT) : undefined;
  // In that format, these two settings decide when a blob goes
  // (`state-machine/kv/older-formats/blobs.ts`).
  const sharesBlobs = olderFormat === OLDER_FORMAT;
  return {
    hasBulk,
    compactShare,
    olderFormat,
    keepsPrevious: random.chance(0.5),
    values: {
      blobShare: random.pick([0, 0.1, 0.4]),
      historyBytes: random.chance(sharesBlobs ? 0.5 : 0.15)
        ? sharesBlobs
          ? 1000
          : 20_000
        : SMALL_VALUES.historyBytes,
      historyRevisions: random.pick([2, 10, 30, Infinity]),
    },
    snapshots: {
      creator: {
        ...snapshots.creator,
        intervalMs: Math.max(snapshots.creator.intervalMs, hasBulk ? 300 : 100),
      },
      senders: { ...snapshots.senders, chunkBytes: 65_536 },
      bytesPerSecond: 10_000_000,
    },
  };
}

export class HistoryWorkload {
  readonly cases = new Map<Case, number>();
  readonly #parts: HistoryParts;
  readonly #profile: Profile;
  readonly #writes: Writes;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, profile: Profile, random: Random) {
    const model = new HistoryModel(profile.values);
    cluster.oracle.onCommitted = (entry) => model.apply(entry);
    this.#profile = profile;
    this.#parts = {
      ...{ cluster, model, random, hasBulk: profile.hasBulk },
      reached: (what) => void this.cases.set(what, (this.cases.get(what) ?? 0) + 1),
      ask: (request, then, host) => this.#ask(request, then, host),
    };
    this.#writes = new Writes(this.#parts, profile.values.blobShare);
  }

  start(): void {
    const isStopped = (): boolean => this.#isStopped;
    upgradeAsOlderRelease(this.#parts.cluster, isStopped, () => {
      if (this.#profile.olderFormat === OLDER_FORMAT) this.#maintainOlderHistory();
      for (let client = 0; client < CLIENTS; client += 1)
        this.#repeat(THINK_MS, (then) => this.#operate(then));
      if (this.#profile.hasBulk) this.#repeat(BULK_THINK_MS, (then) => this.#writes.fillOrDelete(then));
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Each node must hold exactly the history above its floor. */
  checkDisks(): void {
    const { oracle, hostList } = this.#parts.cluster;
    for (const { id, disk, isUp } of hostList) if (isUp) oracle.checkState(id, disk);
  }

  #maintainOlderHistory(): void {
    const { keepsPrevious, values } = this.#profile;
    const busy = new WeakSet<Process>();
    const maintain = (process: Process): void => {
      if (busy.has(process) || process.node.stateFormat !== OLDER_FORMAT) return;
      busy.add(process);
      if (keepsPrevious) process.service.maintain({ op: 'keep-previous' }).catch(faultOf);
      void trimOlderHistory(process, values.historyBytes).then(() => busy.delete(process));
    };
    this.#repeat(TRIM_EVERY_MS, (then) => {
      const leader = this.#parts.cluster.leader();
      if (leader?.olderFormat !== undefined) leader.arrive(maintain);
      if (this.#hasOlderNodes) then();
    });
  }

  /** They stand in for nodes that write a state of `OLDER_FORMAT`, but can't read its history. */
  get #hasOlderNodes(): boolean {
    return this.#parts.cluster.hostList.some(({ olderFormat }) => olderFormat === OLDER_FORMAT);
  }

  #repeat(thinkMs: number, operate: (then: () => void) => void): void {
    const { cluster, random } = this.#parts;
    cluster.world.after(random.between(0, thinkMs), () => {
      if (!this.#isStopped) operate(() => this.#repeat(thinkMs, operate));
    });
  }

  #operate(then: () => void): void {
    const parts = this.#parts;
    const roll = parts.random.next();
    if (roll < this.#profile.compactShare) this.#writes.compact(then);
    else if (roll < 0.45 || this.#hasOlderNodes) this.#writes.write(then);
    else if (roll < 0.7) readPastKeys(parts, then);
    else if (roll < 0.88) readPages(parts, then);
    else if (roll < 0.95) readVersions(parts, then);
    else {
      new WatchClient(parts).start(parts.random.integer(1, 3));
      then();
    }
  }

  #ask<T>(
    request: (service: StoreService) => Promise<T>,
    then: (answer: Answer<T>, host: Host) => void,
    given: Host | undefined,
  ): void {
    const { cluster, random } = this.#parts;
    const { world, network } = cluster;
    const host = given ?? random.pick(cluster.hostList);
    if (given === undefined) {
      const parts = { world, network, random, name: 'history', pace: PACE, timeout: [0.2, 1] } as const;
      exchange(parts, host, request, (answer) => then(answer, host));
      return;
    }
    host.arrive(({ service }) => {
      request(service).then((value) => world.after(0, () => then({ type: 'done', value }, host)), faultOf);
    });
  }
}
