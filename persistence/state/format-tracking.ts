/**
 * Records the format of the state (`kv/state-format.ts`) in `identity.json` before the state itself
 * has it, so that an older release refuses the directory before it writes anything.
 */

import { FORMAT_ROW, STATE_FORMAT, decodeFormat } from '../../kv/state-format.js';
import { writeError, type Fatal } from '../errors.js';
import type { StateStore } from '../state-store.js';

type Rows = readonly (readonly [row: string, record: Buffer, ...rest: unknown[]])[];

/**
 * @param format the format that is recorded so far
 * @param record records a later format durably, or throws
 */
export function withFormatTracking(
  store: StateStore,
  format: number,
  record: (format: number) => void,
  fatal: Fatal,
): StateStore {
  let recorded = format;
  /** Calls `write` once the format of the rows is recorded. */
  const recordFor = (rows: Rows, write: () => void): void => {
    try {
      if (recorded !== STATE_FORMAT) {
        const found = decodeFormat(rows.find(([row]) => row === FORMAT_ROW)?.[1]);
        if (found > recorded) record(found);
        recorded = Math.max(recorded, found);
      }
    } catch (error) {
      fatal(writeError('recording the format of the state', error));
      return;
    }
    write();
  };
  return {
    ...store,
    write: (batch, done) => recordFor(batch.puts, () => store.write(batch, done)),
    beginRestore: (done) =>
      store.beginRestore((restore) =>
        done({
          ...restore,
          write: (rows, written) => recordFor(rows, () => restore.write(rows, written)),
        }),
      ),
  };
}
