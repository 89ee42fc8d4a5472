import test from 'ava';
import { pathOf, sizeOf, toRows } from '../../../apps/console/src/keys/list/rows.js';

test('folders come before keys, and the size of a key includes its name', (t) => {
  const rows = toRows({
    entries: [{ key: 'é', revision: '1', valueBytes: 3 }],
    folders: [{ prefix: 'ü/', count: 9, bytes: 90 }],
    cursor: null,
    revision: '1',
  });
  t.deepEqual(
    rows.map((row) => [pathOf(row), sizeOf(row)]),
    [
      ['ü/', 90],
      ['é', 5],
    ],
  );
});
