/** `require` and `import` must work on every supported release of Node.js. */

import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { consumer } from './consumer.js';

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

test('instanceof accepts errors of another copy of the package', async (t) => {
  const directory = await consumer(t);
  const file = join(directory, 'main.cjs');
  await writeFile(
    file,
    `const { KVError, ClosedError, ConflictError } = require('quorumkv-client');
     for (const name of Object.keys(require.cache)) delete require.cache[name];
     const { KVClient, ClosedError: Other } = require('quorumkv-client');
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
