/**
 * Gives disk space back on request. It does once what a node does all the time while its disk is
 * short of space (`docs/internals/storage.md`, "On a small disk"), and concerns this node alone.
 */

import type { ReclaimRequest, ReclaimResponse, ReclaimRun, ReclaimStep } from '../../../api/reclaim.js';
import { RECLAIM_STEPS } from '../../../api/reclaim.js';
import { messageOf } from '../../../configs/problem.js';
import type { Clock } from '../../common/ports.js';
import type { Snapshots } from '../../snapshots/snapshots.js';
import type { HistoryBound } from '../history/bound.js';
import type { Node } from '../node.js';
import type { SpaceGuard } from './space-guard.js';

const POLL_MS = 100;
/** A wait ends after this long without progress, as while a slow backup holds the history. */
const STALL_MS = 60_000;
/** Followers of a busy leader always lag a little, so less than this is not worth a remark. */
const KEPT_LOG_BYTES_MIN = 8 * 1024 * 1024;

/** The files of a node; in memory, there are none. */
export interface DataFiles {
  /** The size of the data directory. */
  readonly measure: () => Promise<number>;
  /** Drops the deleted rows of the state; resolves with false if the disk has no room for that. */
  readonly compactState: () => Promise<boolean>;
}

export interface ReclaimerParts {
  readonly node: Pick<Node, 'store' | 'isStopped' | 'wakeTasks'>;
  readonly clock: Pick<Clock, 'nowMs' | 'after'>;
  readonly space: Pick<SpaceGuard, 'isReclaiming'>;
  readonly historyBound: HistoryBound;
  readonly snapshots: Pick<Snapshots, 'reclaim' | 'progress'>;
  readonly files: DataFiles | undefined;
  readonly onDone: (run: ReclaimRun, bytes: number) => void;
}

export class Reclaimer {
  readonly #parts: ReclaimerParts;
  #run: ReclaimRun | undefined;

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
  }

  /** @param start begins a run in the background, unless one is in progress */
  async report(start?: ReclaimRequest): Promise<ReclaimResponse> {
    // The run is read first, so that the reported size is not older than the reported step.
    const run = this.#run;
    const { store } = this.#parts.node;
    const [bytes, history] = await Promise.all([this.#measure(), store.history.extent()]);
    const sizes = { bytes, unpurgedKeys: store.stats().unpurgedKeys, historyBytes: history.bytes };
    if (start === undefined) return { ...sizes, run: run ?? null };
    if (this.#run === undefined || this.#run.step === 'done') {
      this.#run = {
        step: 'history',
        keepHistory: start.keepHistory === true,
        bytesBefore: bytes,
        problems: [],
      };
      void this.#runSteps(this.#run);
    }
    return { ...sizes, run: this.#run };
  }

  /** A step that fails leaves the later ones something to do. */
  async #runSteps(run: ReclaimRun): Promise<void> {
    const steps: Readonly<Record<ReclaimStep, () => Promise<void>>> = {
      history: () => this.#shortenHistory(run.keepHistory),
      snapshot: () => this.#replaceSnapshots(),
      state: () => this.#compactState(),
    };
    const problems: string[] = [];
    for (const step of RECLAIM_STEPS) {
      if (this.#parts.node.isStopped) return;
      this.#run = { ...run, step, problems: [...problems] };
      await steps[step]().catch((error: unknown) => problems.push(messageOf(error)));
    }
    const bytes = await this.#measure().catch(() => run.bytesBefore);
    this.#run = { ...run, step: 'done', problems };
    this.#parts.onDone(this.#run, bytes);
  }

  async #measure(): Promise<number> {
    return (await this.#parts.files?.measure()) ?? 0;
  }

  async #shortenHistory(keepHistory: boolean): Promise<void> {
    const { node, space, historyBound, snapshots } = this.#parts;
    const { store } = node;
    space.isReclaiming = !keepHistory;
    node.wakeTasks();
    try {
      // The purge comes first, since it moves these keys into the history.
      await this.#waitForZero('the keys of a large delete', () => store.stats().unpurgedKeys);
      await store.history.whenPruned(STALL_MS, () => snapshots.progress(undefined)?.bytes);
      await this.#waitForZero('the old changes of the history', async () => {
        const { bytes } = await store.history.extent();
        return bytes - historyBound.bytes(bytes);
      });
    } finally {
      space.isReclaiming = false;
    }
  }

  async #waitForZero(what: string, countLeft: () => number | Promise<number>): Promise<void> {
    const { node, clock } = this.#parts;
    let least = { left: Infinity, atMs: 0 };
    while (!node.isStopped) {
      const left = await countLeft();
      if (left <= 0) return;
      if (left < least.left) least = { left, atMs: clock.nowMs() };
      if (clock.nowMs() - least.atMs >= STALL_MS)
        throw new Error(`${what} are not removed yet; that goes on by itself, so try again later`);
      await new Promise<void>((resolve) => void clock.after(POLL_MS, resolve));
    }
  }

  async #replaceSnapshots(): Promise<void> {
    const keptBytes = await this.#parts.snapshots.reclaim().catch((error: unknown) => {
      throw new Error(`no snapshot could be made, so the log is kept: ${messageOf(error)}`);
    });
    if (keptBytes >= KEPT_LOG_BYTES_MIN)
      throw new Error('a part of the log is kept, since the backups or another member still need it');
  }

  async #compactState(): Promise<void> {
    if ((await this.#parts.files?.compactState()) === false)
      throw new Error('the state is not compacted, since the disk has no room for a copy of its tables');
  }
}
