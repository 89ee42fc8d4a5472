/**
 * Deletes history that is compacted or past its retention. Each node prunes independently, in small
 * steps (`docs/internals/state-machine.md`).
 */

import {
  HISTORY_ROWS,
  countChanges,
  countChangesBefore,
  decodeTimes,
  historyBytesOf,
  historyRow,
  isFormat5,
  revisionOfHistoryRow,
} from '../../state-machine/kv/layout/change-rows.js';
import { erasureRows } from '../../state-machine/kv/layout/erasure-rows.js';
import {
  EXTENT_ROWS,
  PRUNED_BYTES_ROW,
  PRUNED_COUNT_ROW,
  decodeExtent,
  type HistoryExtent,
} from '../../state-machine/kv/layout/floor.js';
import { listOwnedRows } from '../../state-machine/kv/history.js';
import { versionsFrom, decodeVersion, versionRowsOf } from '../../state-machine/kv/layout/version-rows.js';
import { keyRow } from '../../state-machine/kv/key-order.js';
import { lastEtcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { decodeHeader, type BlobRef } from '../../state-machine/kv/layout/records.js';
import { blobsOf } from '../../state-machine/kv/older-formats/history.js';
import { HISTORY_TRIMMED_ROW, blobRowAt, encodeCount, type Row } from '../../state-machine/kv/rows.js';
import { supports } from '../../state-machine/kv/state-format.js';
import type { Range, Scan, StateRow } from '../../persistence/state-store.js';
import type { RowChanges, SharedState } from '../../persistence/state/shared-state.js';
import { UNTIL_CHANGE } from '../host.js';
import type { StoreInternals } from '../internals.js';
import type { Retention } from '../store.js';

const EVERY_MS = 100;
/** The pause after a step that a snapshot or a restore has prevented. */
const RETRY_MS = 1000;
/** One step reads this much, and deletes the rows of about `STEP_CHANGES` changes. */
const STEP = { limit: 512, bytesMax: 64 * 1024 };
const STEP_CHANGES = 2000;
/**
 * A revision may outlive its retention by this long, so that each step deletes a worthwhile amount.
 */
const SLACK_MS = 1000;
/**
 * A history over its size limit is cut to below the limit, by this share of the limit or by
 * `SLACK_BYTES_MAX`, whichever is less.
 */
const SLACK_SHARE = 1 / 16;
const SLACK_BYTES_MAX = 1024 * 1024;

/** Runs until the node stops. */
export function pruneHistory(store: StoreInternals, state: SharedState, retention: Retention): void {
  const pruner = new Pruner(store, state, retention);
  store.host.schedule(EVERY_MS, async () => {
    if (!supports(store.stateFormat, 'versionRows')) return UNTIL_CHANGE;
    let idleMs = RETRY_MS;
    const prepare = async (): Promise<RowChanges | undefined> => {
      const batch = await pruner.prepareStep();
      if (batch === undefined) idleMs = pruner.dueAtMs - store.host.logTimeMs();
      return batch;
    };
    while (await state.writeLocally(prepare)) {
      // The state has changed without an entry.
      store.host.wakeTasks();
      if (!pruner.isBehind) break;
    }
    return idleMs;
  });
}

/** A row of format 4 has no time, and was kept by number and size alone. */
function readLogTimeMs(record: Buffer): number {
  return decodeTimes(record)?.logTimeMs ?? -Infinity;
}

class Pruner {
  readonly #store: StoreInternals;
  readonly #state: SharedState;
  readonly #retention: Retention;
  /**
   * The oldest row left by the last step. It is valid while the stored pruned bytes equal
   * `prunedBytes`. Nothing needs to be scanned until this row is due.
   */
  #oldest:
    | { readonly revision: number; readonly logTimeMs: number; readonly prunedBytes: number }
    | undefined;
  /** Whether the last step has left rows that may be due. */
  isBehind = false;
  /** The log time at which the oldest row becomes old enough to prune, as of the last step. */
  dueAtMs = Infinity;

  constructor(store: StoreInternals, state: SharedState, retention: Retention) {
    this.#store = store;
    this.#state = state;
    this.#retention = retention;
  }

  /**
   * Undefined if nothing is due. The same batch deletes the rows and advances the trimmed revision.
   */
  async prepareStep(): Promise<RowChanges | undefined> {
    const extent = decodeExtent(await this.#get(EXTENT_ROWS));
    this.dueAtMs = this.#findDueTime(extent);
    if (!this.#isDue(extent)) return undefined;
    const newest = this.#findNewestToDrop(extent);
    const isPurging = this.#store.pendingDeletes.length > 0;
    // Start at the trimmed revision, or the engine would step over the tombstones of all pruned
    // rows.
    const { entries } = await this.#scan({ gte: historyRow(extent.trimmed), lt: HISTORY_ROWS.lt, ...STEP });
    const dropped = this.#choose(extent, entries, newest);
    const deletes: Row[] = [];
    let { revisions, bytes } = extent.pruned;
    for (const [row, record] of dropped) {
      const owned = isFormat5(record) ? listOwnedRows(row, record) : await this.#findOrphans(row, record);
      deletes.push(row, ...owned);
      if (countChangesBefore(row) === 0) revisions += 1;
      bytes += historyBytesOf(record);
    }
    // Don't cache the oldest row during a purge, which may insert an older row.
    const next = this.isBehind || isPurging ? undefined : entries[dropped.length];
    this.#oldest = next && {
      revision: revisionOfHistoryRow(next[0]),
      logTimeMs: readLogTimeMs(next[1]),
      prunedBytes: bytes,
    };
    this.dueAtMs = this.#findDueTime(extent);
    const last = dropped.at(-1);
    if (last === undefined) return undefined;
    const trimmed = revisionOfHistoryRow(last[0]);
    const erasures = await this.#scan({ ...erasureRows(0, trimmed), ...STEP });
    deletes.push(...erasures.entries.map(([row]) => row));
    const puts = [
      [HISTORY_TRIMMED_ROW, encodeCount(trimmed)],
      [PRUNED_COUNT_ROW, encodeCount(revisions)],
      [PRUNED_BYTES_ROW, encodeCount(bytes)],
    ] as const;
    return { puts, deletes };
  }

  /**
   * The newest revision that may be pruned. Purges add history rows at their delete's revision, and
   * the next scan would miss those rows if pruning had passed that revision.
   */
  #findNewestToDrop({ trimmed }: HistoryExtent): number {
    const { pendingDeletes, appliedIndex } = this.#store;
    return pendingDeletes.find(({ revision }) => revision >= trimmed)?.revision ?? appliedIndex;
  }

  #isDue({ lost, bytes, pruned }: HistoryExtent): boolean {
    const oldest = this.#oldest;
    if (bytes === 0) return false;
    if (
      oldest?.prunedBytes !== pruned.bytes ||
      oldest.revision <= lost ||
      bytes > this.#retention.bytes(bytes)
    )
      return true;
    return this.#store.host.logTimeMs() >= this.dueAtMs;
  }

  #findDueTime({ revisions }: HistoryExtent): number {
    const { timeMs } = this.#retention;
    if (this.#oldest === undefined || revisions <= this.#retention.revisions) return Infinity;
    return this.#oldest.logTimeMs + timeMs + Math.min(timeMs, SLACK_MS);
  }

  /** Returns the leading rows that are due for pruning. */
  #choose(extent: HistoryExtent, rows: readonly StateRow[], newest: number): readonly StateRow[] {
    const bytesMax = this.#retention.bytes(extent.bytes);
    const slackBytes = extent.bytes > bytesMax ? Math.min(SLACK_BYTES_MAX, bytesMax * SLACK_SHARE) : 0;
    const keptFromMs = this.#store.host.logTimeMs() - this.#retention.timeMs;
    let { lost, revisions, bytes } = extent;
    let changes = 0;
    const kept = rows.findIndex(([row, record]) => {
      const revision = revisionOfHistoryRow(row);
      const isOld = revisions > this.#retention.revisions && readLogTimeMs(record) <= keptFromMs;
      const isDue = revision <= lost || isOld || bytes > bytesMax - slackBytes;
      if (!isDue || revision > newest || changes >= STEP_CHANGES) return true;
      lost = Math.max(lost, revision);
      if (countChangesBefore(row) === 0) revisions -= 1;
      bytes -= historyBytesOf(record);
      changes += countChanges(record);
      return false;
    });
    this.isBehind = kept < 0 || changes >= STEP_CHANGES;
    return kept < 0 ? rows : rows.slice(0, kept);
  }

  /** The blobs of a row of format 4 that neither their key nor a version refers to. */
  async #findOrphans(row: Row, record: Buffer): Promise<Row[]> {
    const blobs = blobsOf(revisionOfHistoryRow(row), record);
    const areUsed = await Promise.all(blobs.map((blob) => this.#isUsed(blob)));
    return blobs.flatMap(({ revision, changeIndex }, at) =>
      areUsed[at] === true ? [] : blobRowAt(revision, changeIndex),
    );
  }

  /**
   * An overwrite moves a record from its key row to a version row, so the key row is read first.
   */
  async #isUsed({ key, revision, changeIndex }: BlobRef): Promise<boolean> {
    const row = keyRow(key);
    const [current] = await this.#get([row]);
    const bounds = { gte: versionsFrom(row, lastEtcdRevisionOf(revision)), lt: versionRowsOf(row).lt };
    const { entries } = await this.#scan({ ...bounds, limit: 1, bytesMax: 1 });
    return [current, ...entries.map(([, stored]) => decodeVersion(stored).record)].some((record) => {
      const header = record && decodeHeader(record);
      return header?.revision === revision && header.changeIndex === changeIndex;
    });
  }

  /** Like `#scan`, never settles once the node has stopped, since the store may be closed. */
  #get(rows: readonly Row[]): Promise<readonly (Buffer | undefined)[]> {
    return new Promise((resolve) => {
      if (!this.#store.isStopped) this.#state.getMany(rows, resolve);
    });
  }

  #scan(range: Range): Promise<Scan> {
    return new Promise((resolve) => {
      if (!this.#store.isStopped) this.#state.scan(range, resolve);
    });
  }
}
