import type { EntryChanges } from '../../state-machine/kv/working-set.js';

/** What a node has applied since its start, for its metrics. */
export class AppliedTotals {
  commands = 0;
  puts = 0;
  /** The length of the keys and values of those puts. */
  putBytes = 0;
  /** Includes keys that have expired. */
  deletes = 0;

  addChanges(entries: readonly EntryChanges[]): void {
    for (const { changes } of entries) {
      for (const { key, value } of changes) {
        if (value === undefined) this.deletes += 1;
        else {
          this.puts += 1;
          this.putBytes += key.length + value.length;
        }
      }
    }
  }
}
