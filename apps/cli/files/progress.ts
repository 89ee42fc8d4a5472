/** Shows progress on standard error, if that is a terminal. */

import { SingleBar } from 'cli-progress';

/** The progress of an import or export; without a `total`, the number of its entries. */
export function createProgress(total: number) {
  const started = performance.now();
  const bar = startBar(`${total > 0 ? '{bar} {percentage}% | ' : ''}{entries} entries | {rate}/s`, total);
  return {
    /**
     * @param bytes read so far
     * @param entries written so far
     */
    update(bytes: number, entries: number): void {
      const rate = Math.round((entries * 1000) / Math.max(performance.now() - started, 1));
      bar.update(bytes, { entries, rate });
    },
    stop: () => bar.stop(),
  };
}

export function startBar(format: string, total: number, fields: object = { entries: 0, rate: 0 }): SingleBar {
  // cli-progress writes to standard error by default.
  const bar = new SingleBar({ format, hideCursor: true, clearOnComplete: true, fps: 5 });
  bar.start(total, 0, fields);
  return bar;
}
