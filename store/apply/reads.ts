/** Serves the reads of the state machine (`state-machine/kv/keys/reads.ts`) from the store. */

import type { RowReads } from '../../state-machine/kv/row-reads.js';
import type { StateStore } from '../../persistence/state-store.js';

export type RowReader = Pick<StateStore, 'getHeads' | 'getMany' | 'scan'>;

/**
 * Runs `reading` to its end. A store may answer from memory before its method returns; the loop
 * keeps the stack flat then.
 *
 * @param isStopped when true, no further read is started, and `done` is never called
 */
export function runReading<T>(
  store: RowReader,
  reading: RowReads<T>,
  isStopped: () => boolean,
  done: (result: T) => void,
): void {
  let isLooping = false;
  let isAnswered = true;
  const resumeAfter =
    <Answer>(take: (answer: Answer) => void) =>
    (answer: Answer): void => {
      if (isStopped()) return;
      take(answer);
      isAnswered = true;
      if (!isLooping) loop();
    };
  const loop = (): void => {
    isLooping = true;
    while (isAnswered) {
      isAnswered = false;
      const step = reading.next();
      if (step.done === true) done(step.value);
      else if ('range' in step.value) store.scan(step.value.range, resumeAfter(step.value.take));
      else {
        const { rows, headBytes, take } = step.value;
        if (headBytes === undefined) store.getMany(rows, resumeAfter(take));
        else store.getHeads(rows, headBytes, resumeAfter(take));
      }
    }
    isLooping = false;
  };
  loop();
}
