/** `require` and `import` must work on every supported release of Node.js. */

import { execFile } from 'node:child_process';
import { cp, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { build } from 'esbuild';
import * as sdk from 'quorumkv-client';
import { longTest } from '../support/size.js';
import { consumer } from './consumer.js';
import { ok, scripted } from './scripted-server.js';

const run = promisify(execFile);

test('require and import return the same module', async (t) => {
  const directory = await consumer(t);
  const file = join(directory, 'main.cjs');
  await writeFile(
    file,
    `const { KVClient, KVError } = require('quorumkv-client');
     import('quorumkv-client').then(async (esm) => {
       const kv = new KVClient('localhost:1');
       await kv.close();
       const error = await kv.get('k').catch((e) => e);
       console.log(esm.KVClient === KVClient, error instanceof KVError, error.name, error.code);
     });`,
  );
  const { stdout } = await run(process.execPath, [file]);
  t.is(stdout.trim(), 'true true ClosedError closed');
});

longTest('the joined files have each class once, and the names of the source', async (t) => {
  const names = (await readdir('client/dist/node')).filter((name) => name.endsWith('.js'));
  const texts = await Promise.all(names.map((name) => readFile(join('client/dist/node', name), 'utf8')));
  t.is(texts.filter((text) => /class KVError |KVError = class/.test(text)).length, 1);
  t.regex(/.*createRequire.*/.exec(texts.join('\n'))![0], /const load = \S+\(import\.meta\.url\);$/);
  for (const [name, value] of Object.entries(sdk)) if (typeof value === 'function') t.is(value.name, name);
  t.regex(t.throws(() => new sdk.KVClient([])).stack!, /at settingsOf .*\n +at new KVClient /);
});

longTest('instanceof accepts errors of another copy of the package', async (t) => {
  const directory = await consumer(t);
  for (const name of ['dist', 'package.json'])
    await cp(join('client', name), join(directory, 'copy', name), { recursive: true });
  await symlink(resolve('node_modules'), join(directory, 'copy/node_modules'));
  const file = join(directory, 'main.cjs');
  await writeFile(
    file,
    `const { KVError, ClosedError, ConflictError } = require('quorumkv-client');
     const { KVClient, ClosedError: Other } = require('./copy');
     (async () => {
       const kv = new KVClient('localhost:1');
       await kv.close();
       const error = await kv.get('k').catch((e) => e);
       console.log(Other === ClosedError, ...[KVError, ClosedError, ConflictError].map((C) => error instanceof C));
       const foreign = Object.assign(new Error(), { code: 'EPIPE', retryable: true, outcome: 'unknown' });
       console.log(foreign instanceof KVError, new Error() instanceof KVError, null instanceof KVError);
     })();`,
  );
  const { stdout } = await run(process.execPath, [file]);
  t.is(stdout, 'false true true false\nfalse false false\n');
});

longTest('require works where it can not load ES modules, as in Jest', async (t) => {
  const directory = await consumer(t);
  const node = await scripted(t, ok({ key: 'k', value: 'required', revision: '1' }));
  const file = join(directory, 'main.cjs');
  await writeFile(
    file,
    `const { KVClient } = require('quorumkv-client');
     const kv = new KVClient({ endpoints: '${node.address}', autoPipeline: false });
     kv.get('k').then(console.log).finally(() => kv.close());`,
  );
  t.is((await run(process.execPath, ['--no-experimental-require-module', file])).stdout, 'required\n');
});

longTest('a program runs when esbuild has bundled it with the package', async (t) => {
  const directory = await consumer(t);
  const node = await scripted(t, ok({ key: 'k', value: 'bundled', revision: '1' }));
  const main = join(directory, 'main.mjs');
  await writeFile(
    main,
    `import { KVClient } from 'quorumkv-client';
     const kv = new KVClient({ endpoints: '${node.address}', autoPipeline: false });
     kv.get('k').then(console.log).finally(() => kv.close());`,
  );
  for (const [format, name] of [
    ['esm', 'bundle.mjs'],
    ['cjs', 'bundle.cjs'],
  ] as const) {
    const outfile = join(directory, name);
    await build({ entryPoints: [main], outfile, bundle: true, platform: 'node', format });
    t.is((await run(process.execPath, [outfile])).stdout, 'bundled\n', format);
  }
});

longTest('a new client has loaded got, so that its first call spends no time on that', async (t) => {
  const file = join(await consumer(t), 'main.cjs');
  await writeFile(
    file,
    `const { KVClient } = require('quorumkv-client');
     for (const options of [{ fastPath: true }, {}]) {
       new KVClient('localhost:1', options).close();
       console.log(Object.keys(require.cache).some((name) => /node_modules.got.dist/.test(name)));
     }`,
  );
  t.like(await run(process.execPath, [file]), { stdout: 'false\ntrue\n', stderr: '' });
});
