import type { KeyRange } from '../../kv/key-order.js';
import type { EntryChanges } from '../../kv/working-set.js';

/**
 * Learns of every change of a key. Whenever the applied index moves, the applier calls `applied` or
 * `skipped` before anybody else can see the new index.
 */
export interface ChangeListener {
  /** Whether somebody waits for changes, so that a follower does not defer applying them. */
  readonly isWaiting: boolean;
  /** All changes since the last call, in order. */
  applied(entries: readonly EntryChanges[]): void;
  /** Keys of this range may have changed, by a snapshot or by an entry with too many changes. */
  skipped(range: KeyRange): void;
  stopped(): void;
}

export function joinListeners(...listeners: readonly ChangeListener[]): ChangeListener {
  return {
    get isWaiting() {
      return listeners.some(({ isWaiting }) => isWaiting);
    },
    applied: (entries) => listeners.forEach((one) => one.applied(entries)),
    skipped: (range) => listeners.forEach((one) => one.skipped(range)),
    stopped: () => listeners.forEach((one) => one.stopped()),
  };
}
