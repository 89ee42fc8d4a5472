import { mkdir, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'ava';
import { measureData } from '../../../server/node/maintenance/data-sizes.js';

const MIB = 1024 * 1024;

test("the holes in RocksDB's text logs don't count as data", async (t) => {
  const dataDir = await mkdtemp(path.join(tmpdir(), 'quorumkv-sizes-'));
  t.teardown(() => rm(dataDir, { recursive: true, force: true }));
  await mkdir(path.join(dataDir, 'state'));
  const offsets = { LOG: 64 * MIB, 'LOG.old.1767225600': 64 * MIB, '000009.sst': 4 * MIB };
  for (const [name, offset] of Object.entries(offsets)) {
    const file = await open(path.join(dataDir, 'state', name), 'w');
    await file.write('a line', offset);
    await file.close();
  }
  const { state } = await measureData(dataDir);
  t.true(state > 4 * MIB && state < 16 * MIB, `${state} bytes`);
});
