/**
 * Watches the reserve of free disk space, and reports the space used and left. `QuotaGuard` uses
 * this to decide which commands the leader proposes. Committed entries are always applied.
 */

import type { Shortage, SpaceStatus } from '../../../api/types.js';
import type { Command } from '../../../state-machine/command.js';
import type { StoreMetadata } from '../../../store/store.js';
import { LOW_DISK_SHARE } from '../../../snapshot/policy.js';
import type { Node } from '../node.js';
import type { QuotaGuard } from '../proposals/quota-guard.js';
import type { DiskState } from '../proposals/quota-ledger.js';
import { NEXT_INTERVAL } from '../scheduler.js';

/** A disk is critical if less than half of its reserve is free, unless this much is still free. */
const CRITICAL_BYTES_MAX = 32 * 1024 * 1024;

const CHECK_EVERY_MS = 200;
/** Other programs may fill the disk while this node is idle, which its status has to show. */
const IDLE_CHECK_MS = 2000;
/** How long to wait for entries that are about to be applied. */
const APPLIED_MS_MAX = 1000;
/** While commands are refused, this is logged once per this many checks: once a minute. */
const CHECKS_BETWEEN_LOGS = 300;

export interface SpaceGuardOptions {
  readonly node: Pick<
    Node,
    'schedule' | 'wakeTasks' | 'isStopped' | 'state' | 'appliedIndex' | 'whenApplied'
  >;
  readonly metadata: Pick<StoreMetadata, 'dataBytes' | 'isDecided'>;
  readonly limits: {
    /** Size of all keys and values; 0: no limit. */
    readonly dataBytes: number;
    /** Free space to keep on the disk; 0: none. */
    readonly freeBytes: number;
  };
  /** Absent: nothing is refused. */
  readonly quotas?: QuotaGuard;
  /** Free space on the disk of the data; rejects if it is unknown. */
  readonly diskFreeBytes: () => Promise<number>;
  /** Called when the free space can't be determined, and not again until it has been known. */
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
  /** While set, the history is kept as short as on a nearly full disk, but no write is refused. */
  isReclaiming = false;
  readonly #options: SpaceGuardOptions;
  #dataBytes = 0;
  /** The applied index at which `#dataBytes` was read. */
  #readAt = -1;
  #freeBytes = Infinity;
  #isKnown = true;
  #wasDiskShort = false;
  /** Checks until the next log line about refused commands. */
  #checksUntilLog = 0;

  constructor(options: SpaceGuardOptions) {
    this.#options = options;
  }

  /** Checks regularly from now on, until the node stops. */
  start(): void {
    void this.#check();
    const { node } = this.#options;
    node.schedule(CHECK_EVERY_MS, async () => {
      await this.#check();
      // The history may have to shrink, or may grow again.
      if (this.#isDiskShort !== this.#wasDiskShort) node.wakeTasks();
      this.#wasDiskShort = this.#isDiskShort;
      return this.#isDiskShort || this.#checksUntilLog > 0 ? NEXT_INTERVAL : IDLE_CHECK_MS;
    });
  }

  get disk(): DiskState {
    if (!this.#isDiskShort) return 'roomy';
    return this.#freeBytes < Math.min(this.#options.limits.freeBytes / 2, CRITICAL_BYTES_MAX)
      ? 'critical'
      : 'short';
  }

  /** Calls `full`, at most once a minute. */
  reportRefusal(): void {
    if (this.#checksUntilLog > 0) return;
    this.#checksUntilLog = CHECKS_BETWEEN_LOGS;
    this.#options.full({ dataBytes: this.#dataBytes, freeBytes: this.#freeBytes });
  }

  /**
   * If this node's disk is full, transfers leadership to a node with free space; resolves with
   * whether there is one.
   */
  async handOver(): Promise<boolean> {
    const { handOver } = this.#options;
    return handOver !== undefined && this.#isDiskShort && (await handOver());
  }

  get quotas(): QuotaGuard | undefined {
    return this.#options.quotas;
  }

  get status(): SpaceStatus {
    const { limits } = this.#options;
    return {
      shortOf: this.#shortage() ?? null,
      freeBytes: Number.isFinite(this.#freeBytes) ? this.#freeBytes : null,
      dataBytes: limits.dataBytes > 0 ? this.#dataBytes : null,
      ...(limits.dataBytes > 0 && { dataBytesMax: limits.dataBytes }),
    };
  }

  /** Scales down a size limit of the history or the log while the disk is short of space. */
  shareOf(bytes: number): number {
    return this.#isDiskShort || this.isReclaiming ? Math.floor(bytes * LOW_DISK_SHARE) : bytes;
  }

  /**
   * Whether a refused command is a retry that was already applied, or can't be applied any more.
   * The state machine answers such a command without storing anything. Undefined if not known in
   * time.
   */
  async isDecided(command: Command): Promise<boolean | undefined> {
    const { node, metadata } = this.#options;
    const tag = 'session' in command ? command.session : undefined;
    if (tag === undefined) return false;
    // The first attempt may be in the log.
    const isApplied = await node.whenApplied(node.state.log.lastIndex, APPLIED_MS_MAX);
    if (!isApplied || node.isStopped) return undefined;
    return metadata.isDecided(tag);
  }

  get #isDiskShort(): boolean {
    return this.#freeBytes < this.#options.limits.freeBytes;
  }

  #shortage(): Shortage | undefined {
    const { dataBytes } = this.#options.limits;
    if (dataBytes > 0 && this.#dataBytes >= dataBytes) return 'quota';
    return this.#isDiskShort ? 'disk' : undefined;
  }

  async #check(): Promise<void> {
    const { node, metadata, limits, diskFreeBytes, unknown } = this.#options;
    if (this.#checksUntilLog > 0) this.#checksUntilLog -= 1;
    if (this.#readAt !== node.appliedIndex)
      void metadata.dataBytes().then((bytes) => (this.#dataBytes = bytes));
    this.#readAt = node.appliedIndex;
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
