import { readdirSync } from 'node:fs';
import { bySize, longTest } from '../support/size.js';
import { TESTED_ENGINES, withEngine } from '../persistence/engines.js';
import { fileWith, kvServer, ready, seedFile, temporaryDirectory } from './process.js';

/** Each process costs a second of CPU time, so the short size starts none. */
const withRocksdbIfLong = bySize({ short: longTest, long: withEngine('rocksdb-native') });

const engineSetting = (engine: string): string => `storage: { engine: ${engine} }\n`;

/** Has a process find no RocksDB, as on a system that it has no binary for. */
function withoutRocksdb(directory: string): NodeJS.ProcessEnv {
  const file = fileWith(
    directory,
    `const Module = require('node:module');
const resolve = Module._resolveFilename;
Module._resolveFilename = function (name, ...rest) {
  if (name === 'rocksdb' || name === 'require-addon') throw Object.assign(new Error('Cannot find rocksdb'), { code: 'MODULE_NOT_FOUND' });
  return resolve.call(this, name, ...rest);
};
`,
    'without-rocksdb.cjs',
  );
  return { NODE_OPTIONS: `--require ${file}` };
}

async function put(url: string, key: string, value: string): Promise<void> {
  const headers = { 'Content-Type': 'application/octet-stream' };
  const response = await fetch(`${url}/kv/${key}`, { method: 'PUT', headers, body: value });
  if (!response.ok) throw new Error(`${key} was not stored: ${await response.text()}`);
}

for (const engine of TESTED_ENGINES) {
  const test = engine === 'rocksdb-native' ? longTest : bySize({ short: longTest, long: withEngine(engine) });
  test.serial(`a node with ${engine} keeps its data`, async (t) => {
    const { file, url } = await seedFile(
      temporaryDirectory(t),
      engineSetting(engine === 'rocksdb-native' ? 'auto' : engine),
    );
    for (let round = 0; round < 2; round += 1) {
      const server = kvServer(t, ['--config', file]);
      await Promise.race([ready(url), server.exit]);
      if (round === 0) await put(url, 'a', 'one');
      const found = await fetch(`${url}/kv/a`, { headers: { Accept: 'application/octet-stream' } });
      t.is(await found.text(), 'one');
      server.kill('SIGTERM');
      t.is((await server.exit).code, 0);
    }
  });
}

withRocksdbIfLong.serial('a single node whose RocksDB is missing serves all of its data', async (t) => {
  const directory = temporaryDirectory(t);
  const settings = `  trailingLog: 1KiB\n`;
  const { file, url, dataDir } = await seedFile(directory, settings);
  const everything = async (): Promise<unknown> => {
    const { entries } = (await (await fetch(`${url}/kv?limit=1000`)).json()) as { entries: unknown[] };
    t.is(entries.length, 169);
    return entries;
  };

  const writer = kvServer(t, ['--config', file]);
  await Promise.race([ready(url), writer.exit]);
  for (let at = 0; at < 200; at += 1) await put(url, `key${at % 150}`, `value ${at} `.repeat(20));
  await fetch(`${url}/kv/key7`, { method: 'DELETE' });
  t.true((await fetch(`${url}/snapshot`, { method: 'POST' })).ok);
  // The log is cut off behind the snapshot, so that it alone does not bring everything back.
  for (let first = 1; first === 1;)
    ({ firstLogIndex: first } = (await (await fetch(`${url}/status`)).json()) as { firstLogIndex: number });
  for (let at = 0; at < 20; at += 1) await put(url, `late${at}`, 'late');
  const written = await everything();
  writer.kill('SIGTERM');
  t.is((await writer.exit).code, 0);

  for (const env of [withoutRocksdb(directory), {}]) {
    const reader = kvServer(t, ['--config', file], env);
    await Promise.race([ready(url), reader.exit]);
    t.deepEqual(await everything(), written);
    reader.kill('SIGTERM');
    const { code, stdout } = await reader.exit;
    t.is(code, 0);
    const isChange = 'NODE_OPTIONS' in env;
    t.is(/rocksdb-native can't be loaded .*rebuilding the state with classic-level/.test(stdout), isChange);
  }
  t.deepEqual(
    readdirSync(dataDir).filter((name) => name.startsWith('state')),
    ['state.classic-level'],
  );
});

const REPLACED = /rocksdb can't be loaded on Node v\S+ on \S+: .*: using classic-level instead/;

longTest.serial('a node with a missing engine in its configuration uses another one', async (t) => {
  const directory = temporaryDirectory(t);
  const { file, url } = await seedFile(directory, engineSetting('rocksdb'));
  const check = await kvServer(t, ['--config', file, '--check'], withoutRocksdb(directory)).exit;
  t.is(check.code, 0);
  t.regex(
    check.complaints.join('\n'),
    /warning: .*rocksdb-native can't be loaded .*; on Linux, its binary needs glibc/,
  );

  const server = kvServer(t, ['--config', file], withoutRocksdb(directory));
  await Promise.race([ready(url), server.exit]);
  await put(url, 'a', 'one');
  server.kill('SIGTERM');
  const { code, stdout } = await server.exit;
  t.is(code, 0);
  t.regex(stdout, REPLACED);
});

/** Has the binary of RocksDB fail as it does on Linux without libatomic. */
function withoutLibatomic(directory: string): NodeJS.ProcessEnv {
  const file = fileWith(
    directory,
    `const dlopen = process.dlopen;
process.dlopen = function (module, file, ...rest) {
  if (file.includes('rocksdb')) throw new Error('libatomic.so.1: cannot open shared object file');
  return dlopen.call(this, module, file, ...rest);
};
`,
    'without-libatomic.cjs',
  );
  return { NODE_OPTIONS: `--require ${file}` };
}

withRocksdbIfLong.serial('a new node that gets LevelDB for want of libatomic warns', async (t) => {
  const directory = temporaryDirectory(t);
  const { file, url } = await seedFile(directory, engineSetting('auto'));
  const env = withoutLibatomic(directory);
  const check = await kvServer(t, ['--config', file, '--check'], env).exit;
  t.regex(check.complaints.join('\n'), /warning: .*libatomic\.so\.1: cannot open .*package libatomic1/);

  const server = kvServer(t, ['--config', file], env);
  await Promise.race([ready(url), server.exit]);
  server.kill('SIGTERM');
  const { code, stdout } = await server.exit;
  t.is(code, 0);
  t.regex(stdout, /libatomic\.so\.1: cannot open .*: using classic-level instead.*package libatomic1/);
});

for (const setting of ['auto', 'rocksdb'])
  withRocksdbIfLong.serial(
    `a new node with storage.engine: ${setting} uses RocksDB, and says so`,
    async (t) => {
      const { file, url } = await seedFile(temporaryDirectory(t), engineSetting(setting));
      const server = kvServer(t, ['--config', file]);
      await Promise.race([ready(url), server.exit]);
      const { engine } = (await (await fetch(`${url}/status`)).json()) as { engine: string };
      t.regex(engine, /^rocksdb/);
      server.kill('SIGTERM');
      const { code, stdout } = await server.exit;
      t.is(code, 0);
      t.regex(stdout, /the state is stored with rocksdb/);
      t.notRegex(stdout, /can't be loaded/);
    },
  );
