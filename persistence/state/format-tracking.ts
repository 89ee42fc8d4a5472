/**
 * Records the format of the state (`state-machine/kv/state-format.ts`) in `identity.json` before
 * the state itself has it, so that an older release refuses the directory before it writes
 * anything.
 */

import { FORMAT_ROW, STATE_FORMAT, decodeFormat } from '../../state-machine/kv/state-format.js';
import { writeError, type Fatal } from '../errors.js';
import type { RowChanges, StateListener } from './shared-state.js';

/**
 * @param format the format that is recorded so far
 * @param record records a later format durably, or throws
 */
export function trackFormat(format: number, record: (format: number) => void, fatal: Fatal): StateListener {
  let recorded = format;
  const recordFor = (rows: RowChanges['puts']): void => {
    try {
      if (recorded !== STATE_FORMAT) {
        const found = decodeFormat(rows.find(([row]) => row === FORMAT_ROW)?.[1]);
        if (found > recorded) record(found);
        recorded = Math.max(recorded, found);
      }
    } catch (error) {
      fatal(writeError('recording the format of the state', error));
    }
  };
  return { beforeWrite: ({ puts }) => recordFor(puts), beforeRestore: () => ({ beforeWrite: recordFor }) };
}
