import { spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { openDiskStateStore } from '../../../persistence/state/disk-state-store.js';
import { isRowKey } from '../../../persistence/state/state-rows.js';
import { valuesOf } from '../../support/contracts/state-store.js';
import { ShimmedDisk, compileShim } from './disk-shim.js';
import { inTemporaryDirectory, unexpected } from '../../persistence/directories.js';
import { anyEngine, onEachEngine } from '../../persistence/engines.js';
import { COMPILER, needs } from '../../support/needs.js';

const WRITER = path.join(import.meta.dirname, '../../persistence/persist-writer.js');
/** Of 512 KiB each: the engine starts a new write-ahead log at the writer's 16 MiB memtable. */
const BATCHES = [32, 33];
const WAYS = ['write', 'restore'];

/** The power cut loses nothing of the engine's files, and all unsynced data of the blob files. */
needs(COMPILER)('a row never refers to a file that a power cut has lost', (t) =>
  inTemporaryDirectory(async (parent) => {
    const library = compileShim(parent);
    const directory = path.join(parent, 'state');
    const disk = new ShimmedDisk(path.join(parent, 'disk'), library);
    const child = spawn(process.execPath, [WRITER, directory, anyEngine.name, 'files', '8'], {
      stdio: 'inherit',
      env: { ...process.env, ...disk.env },
    });
    await once(child, 'exit');
    disk.cutPower(path.join(directory, '000001', 'values'));
    const blobs = { isValue: isRowKey, isEnabled: () => true };
    const state = await openDiskStateStore({ engine: anyEngine, directory, fatal: unexpected, blobs });
    t.is(state.recovered.index, 8);
    const rows = Array.from({ length: 8 }, (_, at) => `row${at + 1}`);
    const values = await valuesOf(state, rows);
    for (const [at, row] of rows.entries()) t.true(values[at]?.equals(Buffer.alloc(256 * 1024, row)));
    await state.close();
  }),
);

onEachEngine((engine) => {
  needs(COMPILER)(
    `${engine.name}: persisted data survives a power failure, wherever the write-ahead logs end`,
    (t) =>
      inTemporaryDirectory(async (parent) => {
        const library = compileShim(parent);
        for (const [way, batches] of WAYS.flatMap((one) => BATCHES.map((count) => [one, count] as const))) {
          const directory = path.join(parent, `${way}${batches}`);
          const disk = new ShimmedDisk(`${directory}.disk`, library);
          const child = spawn(process.execPath, [WRITER, directory, engine.name, way, String(batches)], {
            stdio: 'inherit',
            env: { ...process.env, ...disk.env },
          });
          const [, signal] = (await once(child, 'exit')) as [number | null, string | null];
          t.is(signal, 'SIGKILL');
          disk.cutPower(directory);
          const state = await openDiskStateStore({ engine, directory, fatal: unexpected });
          t.is(state.recovered.index, batches);
          const rows = Array.from({ length: batches }, (_, at) => `row${at + 1}`);
          const values = await valuesOf(state, rows);
          t.is(
            values.findIndex((value) => value === undefined),
            -1,
            `of ${batches} batches one is missing`,
          );
          await state.close();
        }
      }),
  );
});
