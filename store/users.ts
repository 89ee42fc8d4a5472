/**
 * The store's interface for users and roles. A node needs them to admit clients before its store
 * opens.
 */

import {
  AUTH_REVISION_ROW,
  AUTH_ROWS,
  decodeAuthRecord,
  decodeAuthRow,
  isAuthRow,
} from '../state-machine/kv/commands/auth-rows.js';
import { decodeCount } from '../state-machine/kv/rows.js';
import type { RowChanges, SharedState } from '../persistence/state/shared-state.js';
import { StateReads } from './reads/state-reads.js';

export type AuthRecord = ReturnType<typeof decodeAuthRecord>;

export interface AuthListener {
  replace(records: readonly AuthRecord[]): void;
  update(written: readonly AuthRecord[], deleted: readonly Pick<AuthRecord, 'kind' | 'name'>[]): void;
}

/** Nothing may write to the state meanwhile. */
export async function loadUsers(state: SharedState, listener: AuthListener): Promise<void> {
  listener.replace(findAuthRecords(await new StateReads(state, { isStopped: false }).all(AUTH_ROWS)));
}

/**
 * Passes changes of users and roles to the listener before they are written. Readers may see a
 * write before it is done, so this ensures that no data is newer than the rights it is checked
 * against. Applying rights early is safe, since the write is committed.
 */
export function followUsers(state: SharedState, listener: AuthListener): void {
  state.listen({
    beforeWrite({ puts, deletes }) {
      const written = findAuthRecords(puts);
      const deleted = deletes.filter(isAuthRow);
      if (written.length > 0 || deleted.length > 0) listener.update(written, deleted.map(decodeAuthRow));
    },
    beforeRestore() {
      const records: AuthRecord[][] = [];
      return {
        beforeWrite: (rows) => void records.push(findAuthRecords(rows)),
        beforeFinish: () => listener.replace(records.flat()),
      };
    },
  });
}

/** Returns copies of the records, since a restore reuses its buffers. */
export function findAuthRecords(rows: RowChanges['puts']): AuthRecord[] {
  return rows
    .filter((put) => isAuthRow(put[0]))
    .map(([row, stored]) => decodeAuthRecord(row, Buffer.from(stored)));
}

/** The revision of the latest change that may have taken a right away. */
export async function readAuthRevision(state: SharedState, node = { isStopped: false }): Promise<number> {
  return decodeCount((await new StateReads(state, node).get([AUTH_REVISION_ROW]))[0]);
}
