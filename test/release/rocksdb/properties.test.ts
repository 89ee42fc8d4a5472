/** The properties that the package `rocksdb` reports. */

import type { EngineDatabase, Operation } from '../../../persistence/engine/engine.js';
import { withProperties } from '../../../persistence/engine/engine-properties.js';
import { isEngineBusy } from '../../../persistence/engine/engine-properties.js';
import { temporaryDirectory } from '../../persistence/directories.js';
import { engineNamed, withEngine } from '../../persistence/engines.js';

/** The names are RocksDB's; a typo in one would go unnoticed. */
withEngine('rocksdb')('RocksDB reports its work while it is filled', async (t) => {
  const rocksdb = engineNamed('rocksdb')!;
  const { path: directory, remove } = await temporaryDirectory();
  const { engine, properties } = withProperties(rocksdb);
  const options = { directory, compression: false, cacheBytes: 65_536, writeBufferBytes: 65_536 };
  const database: EngineDatabase = await engine.open(options);
  t.false(isEngineBusy(properties()));
  let seen = false;
  for (let at = 0; at < 5000 && !seen; at += 1) {
    const operations: Operation[] = Array.from({ length: 10 }, (_, i) => ({
      type: 'put',
      key: Buffer.from(`${at}.${i}`),
      value: Buffer.alloc(2000, i),
    }));
    await database.batch(operations);
    seen = isEngineBusy(properties());
  }
  t.true(seen);
  await database.close();
  t.deepEqual(properties(), []);
  await remove();
});
