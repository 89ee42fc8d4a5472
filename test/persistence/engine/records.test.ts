/** A record's checksum does not depend on how its parts are laid out in memory. */

import { crc32 } from 'node:zlib';
import test from 'ava';
import fc from 'fast-check';
import { withChecksum, verifyChecksum } from '../../../persistence/records.js';
import { openLogFiles } from '../../../persistence/log/files/log-files.js';
import { appended, hardState } from '../../support/contracts/log-store.js';
import { temporaryDirectory, unexpected } from '../directories.js';

const KEY = Buffer.from('key');

/**
 * Empty arrays of every kind. For those without memory, `crc32` returns 0 instead of the running
 * checksum.
 */
const EMPTY: Readonly<Record<string, () => Uint8Array>> = {
  fresh: () => new Uint8Array(0),
  'of an empty ArrayBuffer': () => new Uint8Array(new ArrayBuffer(0)),
  'one whose ArrayBuffer was asked for': () => {
    const empty = new Uint8Array(0);
    return empty.buffer.byteLength === 0 ? empty : Buffer.alloc(1);
  },
  cloned: () => structuredClone(new Uint8Array(0)),
  'a Buffer': () => Buffer.alloc(0),
  'a view': () => Buffer.alloc(8).subarray(8),
};

for (const [name, empty] of Object.entries(EMPTY)) {
  test(`an empty part, ${name}, does not change the checksum`, (t) => {
    const header = Buffer.from('header');
    t.deepEqual(withChecksum(KEY, header, empty()), withChecksum(KEY, header));
    t.deepEqual(withChecksum(KEY, empty(), header), withChecksum(KEY, header));
    t.deepEqual(withChecksum(KEY, empty()), withChecksum(KEY));
    t.is(verifyChecksum('it', KEY, withChecksum(KEY, header, empty())).toString(), 'header');
    t.is(verifyChecksum('it', KEY, withChecksum(KEY, empty())).length, 0);
    t.is(verifyChecksum('it', empty(), withChecksum(empty(), header)).toString(), 'header');
  });
}

/** An independent copy of the formula, since existing data depends on it. */
test("property: the checksum covers the key's length, the key and the body, in any number of parts", (t) => {
  const bytes = fc.uint8Array({ maxLength: 30 });
  fc.assert(
    fc.property(
      fc.uint8Array({ minLength: 1, maxLength: 12 }),
      fc.array(bytes, { maxLength: 5 }),
      (key, parts) => {
        const body = Buffer.concat(parts);
        const record = withChecksum(key, ...parts);
        const checksum = crc32(Buffer.concat([key, body]), key.length);
        t.is(record.readUInt32BE(0), checksum);
        t.deepEqual(verifyChecksum('it', key, record), body);
      },
    ),
  );
});

test('an entry without data, as written by a new leader, can be read', async (t) => {
  for (const [name, empty] of Object.entries(EMPTY)) {
    const { path: directory, remove } = await temporaryDirectory();
    const open = (): ReturnType<typeof openLogFiles> =>
      openLogFiles(directory, { owner: 'node1', tailBytesMax: 1000, fatal: unexpected });
    const first = await open();
    const entries = [{ index: 1, term: 1, type: 'noop' as const, data: empty() }];
    await appended(first.store, { entries, hardState: hardState(1, 'node1') });
    await first.store.close();
    const { store, recovered } = await open();
    t.is(recovered.lastIndex, 1, name);
    await store.close();
    await remove();
  }
});
