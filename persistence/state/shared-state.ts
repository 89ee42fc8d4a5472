/**
 * The outermost layer of the state, which the applier, the readers, the pruner and the snapshots
 * share. Reads pass its gate, writes take turns, and listeners learn of rows before any reader.
 */

import type { Applied, StateBatch, StateRestore, StateRow, StateStore } from '../state-store.js';
import { StateGate } from './gate.js';

export type RowChanges = Pick<StateBatch, 'puts' | 'deletes'>;

export interface StateListener {
  beforeWrite(changes: RowChanges): void;
  /** Writes never overlap, so this ends the one that began last. */
  afterWrite?(): void;
  beforeRestore?(): RestoreListener;
}

interface RestoreListener {
  /** The buffers may be reused afterwards. */
  beforeWrite(rows: readonly StateRow[]): void;
  /** Not called if the restore is abandoned. */
  beforeFinish?(): void;
}

export class SharedState implements StateStore {
  readonly recovered: Applied;
  readonly gate: StateGate;
  readonly #store: StateStore;
  readonly #failed: AbortSignal | undefined;
  readonly #listeners: StateListener[] = [];
  /** At most one call of the applier or of a restore, and one local write. */
  readonly #waiting: (() => void)[] = [];
  #applied: Applied;
  #isWriting = false;
  #isClosed = false;
  /** Open views, and restores in progress. */
  #holds = 0;
  #restores = 0;

  /** @param failed a listener that aborts it keeps its rows from being written */
  constructor(store: StateStore, failed?: AbortSignal) {
    this.#store = store;
    this.#failed = failed;
    this.recovered = this.#applied = store.recovered;
    this.gate = new StateGate(store);
  }

  listen(listener: StateListener): void {
    this.#listeners.push(listener);
  }

  readonly getMany: StateStore['getMany'] = (rows, done) =>
    this.gate.read(rows, (found) => this.#store.getMany(rows, found), done);

  readonly getHeads: StateStore['getHeads'] = (rows, bytes, done) =>
    this.gate.read(rows, (found) => this.#store.getHeads(rows, bytes, found), done);

  readonly scan: StateStore['scan'] = (range, done) =>
    this.gate.read(undefined, (found) => this.#store.scan(range, found), done);

  readonly openView: StateStore['openView'] = (done, skipped) => {
    const hold: typeof done = (view) =>
      done({ ...view, close: (closed) => view.close(this.#release(closed)) });
    this.gate.read(undefined, (opened) => this.#store.openView(opened, skipped), hold);
    this.#holds += 1;
  };

  readonly write: StateStore['write'] = (batch, done) => this.#whenFree(() => this.#write(batch, done));

  /**
   * Changes rows of this node alone, between two entries, as `prepare` computes them from the
   * state. Resolves with false if a restore has begun meanwhile, or if a view is open: a snapshot
   * reads blobs and history beside its view, and relies on them to stay. One call at a time.
   */
  async writeLocally(prepare: () => Promise<RowChanges | undefined>): Promise<boolean> {
    const restores = this.#restores;
    const changes = this.#holds > 0 ? undefined : await prepare();
    if (changes === undefined) return false;
    return new Promise((resolve) =>
      this.#whenFree(() => {
        if (this.#holds > 0 || this.#restores !== restores || this.#isClosed) resolve(false);
        else this.#write({ ...changes, applied: this.#applied, isContinued: true }, () => resolve(true));
        if (!this.#isWriting) this.#waiting.shift()?.();
      }),
    );
  }

  readonly beginRestore: StateStore['beginRestore'] = (done) => {
    this.#holds += 1;
    this.#restores += 1;
    this.#whenFree(() => this.#store.beginRestore((restore) => done(this.#followRestore(restore))));
  };

  readonly persist: StateStore['persist'] = (done) => this.#store.persist(done);

  readonly close: StateStore['close'] = () => {
    this.#isClosed = true;
    return this.#store.close();
  };

  #whenFree(start: () => void): void {
    if (this.#isWriting) this.#waiting.push(start);
    else start();
  }

  #write(batch: StateBatch, done: () => void): void {
    this.#isWriting = true;
    this.#applied = batch.applied;
    for (const listener of this.#listeners) listener.beforeWrite(batch);
    if (this.#failed?.aborted === true) return;
    this.#store.write(batch, () => {
      for (const listener of this.#listeners) listener.afterWrite?.();
      this.#isWriting = false;
      if (!this.#isClosed) this.#waiting.shift()?.();
      done();
    });
  }

  #followRestore(restore: StateRestore): StateRestore {
    const listeners = this.#listeners.flatMap((listener) => listener.beforeRestore?.() ?? []);
    return {
      write: (rows, done) => {
        for (const listener of listeners) listener.beforeWrite(rows);
        if (this.#failed?.aborted !== true) restore.write(rows, done);
      },
      finish: (applied, done) => {
        this.#applied = applied;
        for (const listener of listeners) listener.beforeFinish?.();
        restore.finish(applied, this.#release(done));
      },
      abandon: (done) => restore.abandon(this.#release(done)),
    };
  }

  #release(done: () => void): () => void {
    return () => {
      this.#holds -= 1;
      done();
    };
  }
}
