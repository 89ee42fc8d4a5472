/**
 * The outermost layer of the state, shared by the applier, the readers, the pruner and the
 * snapshots. Reads go through its gate, writes run one at a time, and listeners see new rows before
 * any reader does.
 */

import type { Applied, StateBatch, StateRestore, StateRow, StateStore } from '../state-store.js';
import { StateGate } from './gate.js';

export type RowChanges = Pick<StateBatch, 'puts' | 'deletes'>;

export interface StateListener {
  beforeWrite(changes: RowChanges): void;
  /** Called when the latest write is done. Writes never overlap. */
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
  /**
   * The writes queued behind the write in progress. There are at most two: one from the applier or
   * a restore, and one from `writeLocally`.
   */
  readonly #waiting: (() => void)[] = [];
  #applied: Applied;
  #isWriting = false;
  #isClosed = false;
  /** Open views, and restores in progress. */
  #holds = 0;
  #restores = 0;

  /** @param failed if a listener aborts this signal, the rows that it was shown aren't written */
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
   * Writes changes that only this node makes, such as pruning, between two entries. `prepare`
   * computes them from the state. Resolves with false if a restore has begun meanwhile, or if a
   * view is open, since a snapshot reads blobs and history outside its view and needs them to stay.
   * One call at a time.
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
