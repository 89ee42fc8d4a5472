/**
 * Lets a node change rows of its own between the batches of the applier. A store takes one write at
 * a time, and none during a restore.
 */

import type { Applied, StateBatch, StateStore } from '../../../persistence/state-store.js';

export type LocalBatch = Pick<StateBatch, 'puts' | 'deletes'>;

export interface LocallyWritableStore extends StateStore {
  /**
   * Writes the batch that `prepare` computes from the state; resolves with whether it did. It does
   * not if a restore has begun meanwhile. Nor does it while a view is open: a snapshot reads blobs
   * and history beside its view, and relies on them to stay. One call at a time.
   */
  readonly writeLocally: (prepare: () => Promise<LocalBatch | undefined>) => Promise<boolean>;
}

export function withLocalWrites(store: StateStore): LocallyWritableStore {
  let applied: Applied = store.recovered;
  let isWriting = false;
  let isClosed = false;
  /** Open views, and restores in progress. */
  let holds = 0;
  let restores = 0;
  /** At most one call of the applier or of a restore, and one local write. */
  const waiting: (() => void)[] = [];
  const whenFree = (start: () => void): void => {
    if (isWriting) waiting.push(start);
    else start();
  };
  const write = (batch: StateBatch, done: () => void): void => {
    isWriting = true;
    ({ applied } = batch);
    store.write(batch, () => {
      isWriting = false;
      if (!isClosed) waiting.shift()?.();
      done();
    });
  };
  const releasing = (done: () => void) => (): void => {
    holds -= 1;
    done();
  };
  return {
    ...store,
    write: (batch, done) => whenFree(() => write(batch, done)),
    async writeLocally(prepare) {
      const restoresBefore = restores;
      const batch = holds > 0 ? undefined : await prepare();
      if (batch === undefined) return false;
      return new Promise((resolve) =>
        whenFree(() => {
          if (holds > 0 || restores !== restoresBefore || isClosed) resolve(false);
          else write({ ...batch, applied, isContinued: true }, () => resolve(true));
          if (!isWriting) waiting.shift()?.();
        }),
      );
    },
    openView(done, skipped) {
      store.openView((view) => done({ ...view, close: (closed) => view.close(releasing(closed)) }), skipped);
      holds += 1;
    },
    beginRestore(done) {
      holds += 1;
      restores += 1;
      whenFree(() =>
        store.beginRestore((restore) =>
          done({
            ...restore,
            finish(position, finished) {
              applied = position;
              restore.finish(position, releasing(finished));
            },
            abandon: (abandoned) => restore.abandon(releasing(abandoned)),
          }),
        ),
      );
    },
    close() {
      isClosed = true;
      return store.close();
    },
  };
}
