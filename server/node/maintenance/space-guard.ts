/**
 * Checks whether there is space for more data: quotas for keys and values, in total and by prefix,
 * and a reserve of free disk space. The leader checks before it proposes; committed entries are
 * always applied. All are measured at intervals, so writes in between may exceed the quota.
 */

import type { Shortage, SpaceStatus } from '../../../api/types.js';
import type { Command } from '../../../kv/command.js';
import { type Growth, type Quota, QUOTAS_ROW, decodeQuotas, exceedsQuota } from '../../../kv/keys/quotas.js';
import { decodeHeader } from '../../../kv/keys/records.js';
import { DATA_BYTES_ROW, RECORD_HEADER_BYTES_MAX, decodeCount, keyRow } from '../../../kv/rows.js';
import {
  RESULTS_PER_ROW,
  decodeBucket,
  decodeSession,
  resultBucketOf,
  resultsRow,
  sessionRow,
} from '../../../kv/sessions/session-rows.js';
import { writeSizesOf } from '../../../kv/write-sizes.js';
import type { StateStore } from '../../../persistence/state-store.js';
import { LOW_DISK_SHARE } from '../../snapshots/disk-space.js';
import type { Node } from '../node.js';

const CHECK_EVERY_MS = 200;
/** How long to wait for entries that are about to be applied. */
const APPLIED_MS_MAX = 1000;
/** While commands are refused, this is logged once per this many checks: once a minute. */
const CHECKS_BETWEEN_LOGS = 300;

export interface SpaceGuardOptions {
  readonly node: Pick<Node, 'every' | 'isStopped' | 'state' | 'whenApplied'>;
  readonly store: Pick<StateStore, 'getMany' | 'getHeads'>;
  readonly limits: {
    /** Size of all keys and values; 0: no limit. */
    readonly dataBytes: number;
    /** Free space to keep on the disk; 0: none. */
    readonly freeBytes: number;
  };
  /** Free space on the disk of the data; rejects if it is unknown. */
  readonly diskFreeBytes: () => Promise<number>;
  /** The free space is unknown; called once until it is known again. */
  readonly unknown: (error: unknown) => void;
  /**
   * Transfers leadership to a node with free disk space; resolves with whether there is one.
   * Absent: there is none.
   */
  readonly handOver?: () => Promise<boolean>;
  /** A command was refused for lack of space. */
  readonly full: (found: { readonly dataBytes: number; readonly freeBytes: number }) => void;
}

export class SpaceGuard {
  readonly #options: SpaceGuardOptions;
  /** The quotas of prefixes, with their current usage. */
  #quotas: readonly Quota[] = [];
  #dataBytes = 0;
  #freeBytes = Infinity;
  #isKnown = true;
  /** Checks until the next log line about refused commands. */
  #checksUntilLog = 0;

  constructor(options: SpaceGuardOptions) {
    this.#options = options;
  }

  /** Checks regularly from now on, until the node stops. */
  start(): void {
    void this.#check();
    this.#options.node.every(CHECK_EVERY_MS, () => this.#check());
  }

  /** Whether a command needs space that is missing. Those that free space are never refused. */
  refuses(command: Command): boolean {
    // Without a quota or a shortage, nothing needs to be counted.
    if (this.#quotas.length === 0 && this.#shortage(Infinity) === undefined) return false;
    const growths = growthsOf(command);
    const bytes = bytesStored(growths);
    if (bytes === 0) return false;
    if (this.#exceedsQuota(growths)) return true;
    if (this.#shortage(bytes) === undefined) return false;
    if (this.#checksUntilLog === 0) {
      this.#checksUntilLog = CHECKS_BETWEEN_LOGS;
      this.#options.full({ dataBytes: this.#dataBytes, freeBytes: this.#freeBytes });
    }
    return true;
  }

  /**
   * If this node's disk is full, transfers leadership to a node with free space; resolves with
   * whether there is one.
   */
  async handOver(): Promise<boolean> {
    const { handOver } = this.#options;
    return handOver !== undefined && this.#shortage(1) === 'disk' && (await handOver());
  }

  get status(): SpaceStatus {
    const { limits } = this.#options;
    return {
      shortOf: this.#shortage(1) ?? null,
      freeBytes: Number.isFinite(this.#freeBytes) ? this.#freeBytes : null,
      dataBytes: limits.dataBytes > 0 ? this.#dataBytes : null,
    };
  }

  /** Scales down a size limit of the history or the log while the disk is short of space. */
  shareOf(bytes: number): number {
    const isShort = this.#freeBytes < this.#options.limits.freeBytes;
    return isShort ? Math.floor(bytes * LOW_DISK_SHARE) : bytes;
  }

  /**
   * Whether a refused command was already applied before, and its answer lost, or can't be applied
   * any more: the state machine then answers without storing anything. Undefined: not known in
   * time.
   */
  async isDecided(command: Command): Promise<boolean | undefined> {
    const { node, store } = this.#options;
    const growths = growthsOf(command);
    const isShort = this.#shortage(bytesStored(growths)) !== undefined;
    // A command that replaces values may still fit into its quota.
    const mayFit = !isShort && this.#exceedsQuota(growths);
    if (mayFit && !this.#exceedsQuota(await Promise.all(growths.map((writes) => this.#netOf(writes)))))
      return true;
    const tag = 'session' in command ? command.session : undefined;
    if (tag === undefined) return false;
    // The first attempt may be in the log.
    const isApplied = await node.whenApplied(node.state.log.lastIndex, APPLIED_MS_MAX);
    if (!isApplied || node.isStopped) return undefined;
    const { clientId, seq } = tag;
    const part = resultBucketOf(seq);
    return new Promise((resolve) =>
      store.getMany([sessionRow(clientId), resultsRow(clientId, part)], ([session, kept]) => {
        const isOver = session === undefined || seq < decodeSession(session).lowestPending;
        resolve(isOver || (kept !== undefined && decodeBucket(kept, part * RESULTS_PER_ROW).has(seq)));
      }),
    );
  }

  /** @param growths of each branch of a command */
  #exceedsQuota(growths: readonly (readonly Growth[])[]): boolean {
    return growths.some((writes) => exceedsQuota(this.#quotas, writes));
  }

  /** The growth of each write, less the size that its key has now. */
  async #netOf(writes: readonly Growth[]): Promise<readonly Growth[]> {
    const rows = writes.map(({ key }) => keyRow(key));
    const records = await new Promise<readonly (Buffer | undefined)[]>((resolve) =>
      this.#options.store.getHeads(rows, RECORD_HEADER_BYTES_MAX, resolve),
    );
    return writes.map((write, at) => {
      const record = records[at];
      if (record === undefined) return write;
      const bytes = write.bytes - Buffer.byteLength(write.key) - decodeHeader(record).valueBytes;
      return { key: write.key, keys: 0, bytes };
    });
  }

  /** The limit that this many more bytes would exceed, if any. */
  #shortage(bytes: number): Shortage | undefined {
    const { limits } = this.#options;
    if (limits.dataBytes > 0 && this.#dataBytes + bytes > limits.dataBytes) return 'quota';
    return this.#freeBytes < limits.freeBytes ? 'disk' : undefined;
  }

  async #check(): Promise<void> {
    const { store, limits, diskFreeBytes, unknown } = this.#options;
    if (this.#checksUntilLog > 0) this.#checksUntilLog -= 1;
    store.getMany([QUOTAS_ROW, DATA_BYTES_ROW], ([quotas, bytes]) => {
      this.#quotas = decodeQuotas(quotas);
      this.#dataBytes = decodeCount(bytes);
    });
    if (limits.freeBytes === 0) return;
    try {
      this.#freeBytes = await diskFreeBytes();
      this.#isKnown = true;
    } catch (error) {
      if (this.#isKnown) unknown(error);
      this.#isKnown = false;
    }
  }
}

/** What the command adds if all of its keys are new, for each branch of a transaction. */
function growthsOf(command: Command): readonly (readonly Growth[])[] {
  return writeSizesOf(command).map((sets) =>
    sets.map(({ key, valueBytes }) => ({ key, keys: 1, bytes: Buffer.byteLength(key) + valueBytes })),
  );
}

/** Size of the keys and values in the larger branch. */
function bytesStored(growths: readonly (readonly Growth[])[]): number {
  return Math.max(0, ...growths.map((writes) => writes.reduce((sum, { bytes }) => sum + bytes, 0)));
}
