/** `process.exit` ends the thread of an embedded node wherever it is, also within native code. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';

const EXIT_CODE = 7;

/** Exits just when a thread opens the binary of a module. With koffi, that ends with SIGABRT. */
const EXIT_WHILE_LOADING = `
  import { Worker } from 'node:worker_threads';

  const thread = \`
    const { dlopen } = process;
    const { workerData } = process.getBuiltinModule('node:worker_threads');
    process.dlopen = (...args) => {
      Atomics.store(workerData.opening, 0, 1);
      Atomics.notify(workerData.opening, 0);
      return dlopen(...args);
    };
    import(workerData.module);
  \`;
  const opening = new Int32Array(new SharedArrayBuffer(4));
  new Worker(thread, { eval: true, workerData: { opening, module: process.argv[1] } });
  process.exit(Atomics.wait(opening, 0, 0, 60_000) === 'timed-out' ? 1 : ${EXIT_CODE});
`;

/** Exits when half of its reads and writes are done. */
const EXIT_WHILE_WORKING = `
  import { startNode } from 'quorumkv/node';

  const [engine, dataDir] = process.argv.slice(1);
  const { kv } = await startNode({ raft: { nodeID: 'a', dataDir }, storage: { engine } });
  const write = (at) => kv.set('key' + at, 'v'.repeat(200_000)).then(() => kv.count({ prefix: 'key' }));
  await Promise.all(Array.from({ length: 100 }, (_, at) => write(at)).slice(0, 50));
  process.exit(${EXIT_CODE});
`;

function run(program: string, ...args: readonly string[]) {
  const command = ['--input-type=module', '-e', program, ...args];
  const { status, signal, stderr } = spawnSync(process.execPath, command, { cwd: ROOT, encoding: 'utf8' });
  return { status, signal, stderr };
}

const CLEAN_EXIT = { status: EXIT_CODE, signal: null, stderr: '' };

for (const [setting, engine] of Object.entries({
  rocksdb: 'rocksdb-native',
  'classic-level': 'classic-level',
})) {
  test(`an application keeps its exit code while a thread loads ${engine}`, (t) => {
    const module = pathToFileURL(path.join(ROOT, `dist/persistence/engine/${engine}.js`));
    t.deepEqual(run(EXIT_WHILE_LOADING, module.href), CLEAN_EXIT);
  });

  test(`an application keeps its exit code while its node works with ${engine}`, (t) => {
    const dataDir = mkdtempSync(path.join(tmpdir(), 'quorumkv-exit-'));
    t.teardown(() => rmSync(dataDir, { recursive: true, force: true }));
    t.deepEqual(run(EXIT_WHILE_WORKING, setting, dataDir), CLEAN_EXIT);
  });
}
