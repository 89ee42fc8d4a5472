import test from 'ava';
import { restoreNewest } from '../../snapshot/restore-newest.js';
import { identityCodec } from '../../apps/testing/memory/identity-codec.js';
import type { SnapshotFile } from '../../snapshot/snapshot-id.js';
import { SnapshotError } from '../../snapshot/errors.js';

const soon = (task: () => void): void => void setImmediate(task);

const fileAt = (index: number): SnapshotFile => {
  const position = { index, term: 1 };
  return { id: `snapshot-${index}`, bytes: 1000, position, digest: 'ab'.repeat(32) };
};

test('a damaged snapshot is removed; an unreadable one is kept, since it may be the last copy of the data', async (t) => {
  const removed: string[] = [];
  const reports: string[] = [];
  const store = {
    list: () => [fileAt(7), fileAt(8), fileAt(9)],
    async read(id: string, _offset: number, bytes: number) {
      await new Promise<void>(soon);
      if (id === 'snapshot-9') throw new SnapshotError('io', 'permission denied');
      return Buffer.alloc(bytes, 1);
    },
    async remove(id: string) {
      await new Promise<void>(soon);
      removed.push(id);
    },
  };
  const events = {
    restored: () => t.fail(),
    damaged: ({ id }: SnapshotFile) => void reports.push(`${id} is damaged`),
    unreadable: ({ id }: SnapshotFile, { message }: SnapshotError) => void reports.push(`${id}: ${message}`),
  };
  const parts = { stateStore: { beginRestore: () => t.fail() }, store, codec: identityCodec(soon), events };
  t.is(await restoreNewest(parts, 8), undefined);
  t.deepEqual(reports, ['snapshot-9: permission denied', 'snapshot-8 is damaged']);
  t.deepEqual(removed, ['snapshot-8']);
});
