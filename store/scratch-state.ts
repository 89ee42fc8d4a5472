/**
 * The state machine of a node, without the node: the same storage and the same applier, in a
 * temporary directory. Its memory is bounded by the buffer and the cache of that storage.
 */

import { randomBytes } from 'node:crypto';
import { CHAIN_ROW, chainToHex, decodeChain, type ChainHash } from '../state-machine/kv/hash-chain.js';
import { isHistoryRow } from '../state-machine/kv/history.js';
import { supports } from '../state-machine/kv/state-format.js';
import { claimDirectory, type DirectoryClaim } from '../persistence/directory/claim.js';
import { KEY_BYTES, createAead } from '../persistence/encryption/aead.js';
import { encryptedEngine } from '../persistence/encryption/encrypted-engine.js';
import {
  NOTHING_APPLIED,
  type Applied,
  type Range,
  type RowKey,
  type Scan,
  type StateRow,
  type StateStore,
} from '../persistence/state-store.js';
import { openStorage, type Storage } from '../persistence/storage.js';
import type { Entry } from '../raft/entry.js';
import type { GatedState } from './apply/applier.js';
import { OfflineApplier } from './offline-applier.js';
import type { ReadOptions, ReadSnapshot } from '../snapshot/read.js';
import { restoreSnapshot } from '../snapshot/restore.js';
import type { AppliedEntry } from './store.js';

const CACHE_BYTES = 16 * 1024 * 1024;
/** With small rows, the row limit ends a page first, so the engine reads no rows ahead in vain. */
const PAGE = Object.freeze({ limit: 1000, bytesMax: 1024 * 1024 });

/** Its methods must be called one at a time. */
export class ScratchState {
  readonly #claim: DirectoryClaim;
  readonly #storage: Storage;
  readonly #failure: AbortSignal;
  readonly #applier: OfflineApplier;

  /** @param isEncrypted with a key that only this process knows */
  static async open(directory: string, isEncrypted: boolean): Promise<ScratchState> {
    const claim = await claimDirectory(directory, 'auto');
    const engine = isEncrypted
      ? encryptedEngine(claim.engine, createAead(randomBytes(KEY_BYTES)))
      : claim.engine;
    const failure = new AbortController();
    try {
      const storage = await openStorage({
        claim: { ...claim, engine },
        nodeId: 'restore',
        clusterName: 'restore',
        tailBytesMax: 0,
        cacheBytes: CACHE_BYTES,
        fatal: (error) => failure.abort(error),
      });
      return new ScratchState(claim, storage, failure.signal);
    } catch (error) {
      await claim.release();
      throw error;
    }
  }

  private constructor(claim: DirectoryClaim, storage: Storage, failure: AbortSignal) {
    this.#claim = claim;
    this.#storage = storage;
    this.#failure = failure;
    const state: GatedState = storage.state;
    // Leaves out the history: a restore drops it anyway, and from format 5 on, no command reads it.
    const write: StateStore['write'] = (batch, done) =>
      state.write(
        !supports(this.stateFormat, 'versionRows')
          ? batch
          : { ...batch, puts: batch.puts.filter(([row]) => !isHistoryRow(row)) },
        done,
      );
    this.#applier = new OfflineApplier({ ...state, write }, NOTHING_APPLIED);
  }

  get applied(): Applied {
    return this.#applier.applied;
  }

  get stateFormat(): number {
    return this.#applier.summary.stateFormat;
  }

  get keyCount(): number {
    return this.#applier.summary.keyCount;
  }

  /** The log time of the last command. */
  get logTimeMs(): number {
    return this.#applier.summary.logTimeMs;
  }

  /**
   * Loads a snapshot whose checksum the caller has verified. If this fails, the old content stays.
   */
  async load(snapshot: Omit<ReadOptions, 'rows'>): Promise<ReadSnapshot> {
    const read = await this.#call<ReadSnapshot>((done, fail) => {
      restoreSnapshot({ ...snapshot, verified: 'checksum', state: this.#storage.state }).then(done, fail);
    });
    await this.#call((done, fail) => void this.#applier.open(read.header.applied).then(done, fail));
    return read;
  }

  /** See `OfflineApplier.apply`. */
  apply(entries: readonly Entry[]): Promise<readonly AppliedEntry[]> {
    return this.#call((done, fail) => void this.#applier.apply(entries).then(done, fail));
  }

  /** See `OfflineApplier.dropFailingWrites`. */
  dropFailingWrites(entry: Entry): Promise<Entry> {
    return this.#call((done, fail) => void this.#applier.dropFailingWrites(entry).then(done, fail));
  }

  /** The hash of all changes so far. */
  async readHash(): Promise<ChainHash> {
    const [record] = await this.getMany([CHAIN_ROW]);
    return chainToHex(decodeChain(record));
  }

  getMany(rows: readonly RowKey[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#call((done) => this.#storage.state.getMany(rows, done));
  }

  /**
   * The rows of a range, in order. They come in pages, since a promise per row would be too slow.
   */
  async *scan(bounds: Pick<Range, 'gte' | 'lt'>): AsyncGenerator<readonly StateRow[]> {
    for (let range: Range = { ...bounds, ...PAGE }; ;) {
      const { entries, more } = await this.#call<Scan>((done) => this.#storage.state.scan(range, done));
      yield entries;
      const last = entries.at(-1);
      if (!more || last === undefined) return;
      range = { ...range, gt: last[0] };
    }
  }

  async close(): Promise<void> {
    this.#applier.stop();
    await this.#storage.log.store.close();
    await this.#storage.state.close();
    await this.#claim.release();
  }

  /** Runs an operation, and rejects if the store fails, since a failed store never calls back. */
  async #call<T>(start: (done: (result: T) => void, fail: (error: unknown) => void) => void): Promise<T> {
    const failure = this.#failure;
    failure.throwIfAborted();
    let onFailure = (): void => undefined;
    try {
      return await new Promise<T>((resolve, reject) => {
        onFailure = () => reject(failure.reason as Error);
        failure.addEventListener('abort', onFailure);
        start(resolve, reject);
      });
    } finally {
      failure.removeEventListener('abort', onFailure);
    }
  }
}
