/** A key of this store as etcd's clients see it. */

import { bytesOfKey } from '../../../api/byte-keys.js';
import type { WriteResult } from '../../../state-machine/kv/commands/command.js';
import { versionOfEvent, type ChangeEvent } from '../../../store/changes.js';
import { etcdRevisionOf } from '../../../state-machine/kv/layout/etcd-revision.js';
import type { KeyVersion, StoredEntry } from '../../../store/queries.js';
import { bufferOf } from '../keys.js';
import type { Message } from '../../../api/etcd/messages.js';

/** The revision of a store without any change. Clients expect one, and JSON would omit a zero. */
export const FIRST_REVISION = 1;

/** The revision that clients are told, given that of the newest change, which may be 0. */
export function reportedRevision(etcdRevision: number): number {
  return Math.max(FIRST_REVISION, etcdRevision);
}

export function keyValueOf(entry: StoredEntry, keysOnly = false): Message<'KeyValue'> {
  const { key, value } = entry;
  const { etcdRevision, etcdCreateRevision, version, lease } = versionOf(entry);
  return {
    key: bytesOfKey(key),
    create_revision: etcdCreateRevision,
    mod_revision: etcdRevision,
    version,
    lease,
    // Go tells an absent field from an empty one, and etcd sends none.
    ...(!keysOnly && value.length > 0 && { value }),
  };
}

/** Without a version, only the latest write of the key is known. */
export function versionOf({ revision, version }: Pick<StoredEntry, 'revision' | 'version'>): KeyVersion {
  const etcdRevision = etcdRevisionOf({ revision, commandIndex: 0 });
  return version ?? { etcdRevision, etcdCreateRevision: etcdRevision, version: 1, lease: 0 };
}

export function revisionOfEvent({ revision, n, change }: ChangeEvent): number {
  return etcdRevisionOf({ revision, commandIndex: change.commandIndex ?? n - 1 });
}

/** The key after the change; undefined if it was deleted. */
export function entryOf(event: ChangeEvent): StoredEntry | undefined {
  const { kind, key, value = new Uint8Array() } = event.change;
  if (kind !== 'put') return undefined;
  const entry = { key, value: bufferOf(value), revision: event.revision };
  const version = versionOfEvent(event);
  return version === undefined ? entry : { ...entry, version };
}

/** The etcd revision of a write, or that of the key if the condition failed. */
export function revisionOfWrite(result: WriteResult): number {
  if (result.status === 'revision-mismatch')
    return etcdRevisionOf({ revision: result.currentRevision, commandIndex: 0 });
  const commandIndex = 'commandIndex' in result ? (result.commandIndex ?? 0) : 0;
  return etcdRevisionOf({ revision: result.revision, commandIndex });
}
