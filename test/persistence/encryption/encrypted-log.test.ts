import { randomBytes } from 'node:crypto';
import test from 'ava';
import { configuration, encodeConfiguration } from '../../../membership/configuration.js';
import { createAead, type Aead } from '../../../persistence/encryption/aead.js';
import type { Fatal, StorageError } from '../../../persistence/errors.js';
import { openLogIn, type OpenedLog } from '../../../persistence/log/files/log-files.js';
import type { Entry } from '../../../raft/entry.js';
import { appended, entriesOf, entry, hardState, plain, readOf } from '../../support/contracts/log-store.js';
import { unexpected } from '../directories.js';
import { simulatedDisk, type SimulatedDisk } from '../log/simulated-disk.js';

const AEAD = createAead(randomBytes(32));

interface Opening {
  readonly tailBytesMax?: number;
  readonly fatal?: Fatal;
  /** Undefined: entries are returned as they are stored. */
  readonly aead?: Aead | undefined;
}

function open({ directory }: SimulatedDisk, opening: Opening = {}): Promise<OpenedLog> {
  const defaults = { owner: 'node1', tailBytesMax: 0, fatal: unexpected, aead: AEAD };
  return openLogIn(directory, { ...defaults, ...opening });
}

async function storedEntries(disk: SimulatedDisk): Promise<readonly Entry[]> {
  const { store, recovered } = await open(disk, { tailBytesMax: 10_000, aead: undefined });
  await store.close();
  return recovered.tail;
}

test('encrypted entries are bound to index and term; a misplaced one is fatal', async (t) => {
  const disk = simulatedDisk();
  const first = await open(disk);
  const members: Entry = {
    ...{ index: 4, term: 2, type: 'configuration' },
    data: encodeConfiguration(configuration('c', [])),
  };
  const entries = [...entriesOf(1, 3, 1), members, entry(5, 2), entry(6, 2, '')];
  await appended(first.store, { entries, hardState: hardState(2) });
  t.deepEqual(plain(await readOf(first.store, 1, 6)), plain(entries));
  await first.store.close();
  const old = await storedEntries(disk);
  for (const { data, type, index, term } of old)
    t.false(Buffer.from(data).includes(`${index}@${term}`), `${type} ${index}`);
  const second = await open(disk);
  await appended(second.store, { entries: [entry(5, 3), entry(6, 3)], hardState: hardState(3) });
  await second.store.close();
  const again = await open(disk, { tailBytesMax: 10_000 });
  t.deepEqual(plain(again.recovered.tail), plain([...entries.slice(0, 4), entry(5, 3), entry(6, 3)]));
  await again.store.close();

  const right = await storedEntries(disk);
  const wrong = [
    { at: 4, data: old[4]!.data },
    { at: 4, data: right[5]!.data },
    { at: 1, data: right[0]!.data },
    { at: 0, data: Buffer.alloc(3) },
  ];
  for (const { at, data } of wrong) {
    const changed = simulatedDisk();
    const writer = await open(changed, { aead: undefined });
    const stored = right.map((one, position) => (position === at ? { ...one, data } : one));
    await appended(writer.store, { entries: stored, hardState: hardState(3) });
    await writer.store.close();
    await t.throwsAsync(open(changed, { tailBytesMax: 10_000 }), { message: /can't be decrypted/ });
    let fail: Fatal = () => undefined;
    const failed = new Promise<StorageError>((resolve) => (fail = resolve));
    const { store } = await open(changed, { fatal: (error) => fail(error) });
    t.like(await Promise.race([readOf(store, at + 1, at + 1), failed]), { fault: 'damaged' });
    await store.close();
  }
});
