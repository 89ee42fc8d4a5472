/** Restores the state machine at the start from a snapshot on disk. */

import type { Applied, StateStore } from '../persistence/state-store.js';
import type { Index } from '../raft/entry.js';
import type { Codec } from './codec.js';
import { snapshotErrorOf, type SnapshotError } from './errors.js';
import type { SnapshotFile } from './snapshot-id.js';
import { sourceOf } from './read.js';
import { restoreSnapshot } from './restore.js';
import type { SnapshotStore } from './store.js';

export interface RestoreParts {
  readonly stateStore: Pick<StateStore, 'beginRestore'>;
  readonly store: Pick<SnapshotStore, 'list' | 'read' | 'remove'>;
  readonly codec: Codec;
  readonly events: {
    restored(file: SnapshotFile): void;
    /** The file is removed, since it would fail again. */
    damaged(file: SnapshotFile, error: SnapshotError): void;
    /**
     * Reports a snapshot that can't be read. The file is kept, since it may be intact, and the only
     * copy of the data.
     */
    unreadable(file: SnapshotFile, error: SnapshotError): void;
  };
}

/**
 * Restores the latest intact snapshot that includes `atLeast`; undefined if there is none, and the
 * state is unchanged.
 */
export async function restoreNewest(parts: RestoreParts, atLeast: Index): Promise<Applied | undefined> {
  const { stateStore: state, store, codec, events } = parts;
  for (const file of [...store.list()].reverse()) {
    if (file.position.index < atLeast) return undefined;
    try {
      const { header } = await restoreSnapshot({
        source: sourceOf(store, file),
        codec,
        state,
        identity: file,
      });
      events.restored(file);
      return header.applied;
    } catch (thrown) {
      const error = snapshotErrorOf(thrown);
      if (error.fault === 'damaged') {
        events.damaged(file, error);
        await store.remove(file.id).catch(snapshotErrorOf);
      } else events.unreadable(file, error);
    }
  }
  return undefined;
}
