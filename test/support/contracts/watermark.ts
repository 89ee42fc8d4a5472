/** The contract of every watermark store. */

import type { TestFn } from 'ava';
import type { Watermark, RecoveredWatermark, WatermarkStore } from '../../../persistence/watermark.js';
import { INITIAL_WATERMARK } from '../../../persistence/watermark.js';
import type { Position } from '../../../raft/entry.js';

/** Storage that survives any number of restarts. */
export interface WatermarkHarness {
  /** The previous store must be closed first, or abandoned as in a crash. */
  readonly open: () => Promise<{ watermark: WatermarkStore; recovered: RecoveredWatermark }>;
  /** Resolves when the last position passed to `advance` must have been written. */
  readonly lag: () => Promise<void>;
  readonly dispose: () => Promise<void>;
}

export function persisted(watermark: WatermarkStore, mark: Watermark): Promise<void> {
  return new Promise((resolve) => watermark.persist(mark, resolve));
}

export function watermarkOf(
  term: number,
  vote: string | undefined,
  last: readonly [term: number, index: number],
): Watermark {
  return { term, vote, last: positionOf(last) };
}

export function positionOf([term, index]: readonly [term: number, index: number]): Position {
  return { term, index };
}

/** Runs the suite on one implementation. */
export function watermarkContract(
  test: TestFn,
  name: string,
  harness: () => Promise<WatermarkHarness>,
): void {
  const withHarness = async (body: (harness: WatermarkHarness) => Promise<void>): Promise<void> => {
    const made = await harness();
    try {
      await body(made);
    } finally {
      await made.dispose();
    }
  };

  test(`${name}: at first there is none, then an empty one`, (t) =>
    withHarness(async ({ open }) => {
      const first = await open();
      t.deepEqual(first.recovered, { kind: 'none' });
      await first.watermark.close();
      const second = await open();
      t.deepEqual(second.recovered, { kind: 'found', mark: INITIAL_WATERMARK });
      await second.watermark.close();
    }));

  test(`${name}: a completed write survives without a clean shutdown`, (t) =>
    withHarness(async ({ open }) => {
      const left: WatermarkStore[] = [];
      const votes = [undefined, 'node1', 'ノード', 'x'.repeat(64)];
      for (const [i, vote] of votes.entries()) {
        const { watermark, recovered } = await open();
        left.push(watermark);
        if (i > 0) t.deepEqual(recovered, { kind: 'found', mark: watermarkOf(i, votes[i - 1], [i, 10 - i]) });
        await persisted(watermark, watermarkOf(i + 1, vote, [i + 1, 9 - i]));
      }
      await Promise.all(left.map((each) => each.close()));
    }));

  test(`${name}: the end of the log follows within the lag, only the newest`, (t) =>
    withHarness(async ({ open, lag }) => {
      const first = await open();
      await persisted(first.watermark, watermarkOf(3, 'node2', [3, 1]));
      for (let index = 2; index <= 500; index += 1) first.watermark.advance({ term: 3, index });
      await lag();
      const second = await open();
      t.deepEqual(second.recovered, { kind: 'found', mark: watermarkOf(3, 'node2', [3, 500]) });
      // It may go down as well.
      second.watermark.advance({ term: 3, index: 7 });
      await lag();
      const third = await open();
      t.deepEqual(third.recovered, { kind: 'found', mark: watermarkOf(3, 'node2', [3, 7]) });
      await Promise.all([first, second, third].map(({ watermark }) => watermark.close()));
    }));

  test(`${name}: a write completes asynchronously, and in order with the end of the log`, (t) =>
    withHarness(async ({ open }) => {
      const { watermark } = await open();
      watermark.advance({ term: 1, index: 5 });
      let within = true;
      const promise = new Promise<void>((resolve) =>
        watermark.persist(watermarkOf(2, undefined, [1, 6]), () => {
          t.false(within);
          resolve();
        }),
      );
      within = false;
      watermark.advance({ term: 1, index: 7 });
      await promise;
      await watermark.close();
      const { watermark: next, recovered } = await open();
      t.deepEqual(recovered, { kind: 'found', mark: watermarkOf(2, undefined, [1, 7]) });
      await next.close();
    }));

  test(`${name}: close waits for pending operations, and refuses later ones`, (t) =>
    withHarness(async ({ open }) => {
      const { watermark } = await open();
      const order: string[] = [];
      watermark.persist(watermarkOf(1, 'node1', [0, 0]), () => order.push('promise'));
      const closing = watermark.close().then(() => order.push('close'));
      t.throws(() => watermark.advance({ term: 1, index: 1 }), { message: /closed/ });
      t.throws(() => watermark.persist(INITIAL_WATERMARK, () => t.fail()), { message: /closed/ });
      await closing;
      t.deepEqual(order, ['promise', 'close']);
      const { watermark: next, recovered } = await open();
      t.deepEqual(recovered, { kind: 'found', mark: watermarkOf(1, 'node1', [0, 0]) });
      await next.close();
    }));
}
