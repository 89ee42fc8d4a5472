/** What the Dockerfile does, as far as that needs no Docker. The workflow ci.yml builds it. */

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { run, temporaryFolder } from '../real/programs.js';

interface LockFile {
  readonly packages: Readonly<Record<string, { readonly version: string; readonly dev?: boolean }>>;
}

const readPackages = (file: string) => (JSON.parse(readFileSync(file, 'utf8')) as LockFile).packages;

test('the image has a numeric user, and the programs with the versions of the lock file', async (t) => {
  const dockerfile = readFileSync(path.join(ROOT, 'Dockerfile'), 'utf8');
  t.regex(dockerfile, /^USER 1000:1000$/m);
  const [, install = ''] = /^RUN npm run build && (.*)$/m.exec(dockerfile) ?? [];
  const prefix = temporaryFolder(t);
  await run(
    ROOT,
    install.split(' ').map((word) => word.replace('/opt/quorumkv', prefix)),
  );

  const locked = readPackages(path.join(ROOT, 'package-lock.json'));
  const installed = readPackages(`${prefix}/lib/node_modules/quorumkv/node_modules/.package-lock.json`);
  for (const [name, { version }] of Object.entries(installed))
    if (name.startsWith('node_modules/')) t.like(locked[name], { version, dev: undefined }, name);
  for (const program of ['kv', 'kv-server', 'kv-gateway', 'kv-manager'])
    t.is(await run(prefix, [`bin/${program}`, '--version']), locked['']!.version);
  t.deepEqual(readdirSync(`${prefix}/lib/node_modules/quorumkv/dist/vendor/rocksdb-native/prebuilds`), [
    `${process.platform}-${process.arch}`,
  ]);
  // It warns if it can't load the storage engine.
  const check = await run(prefix, ['sh', '-c', 'bin/kv-server --id n1 --listen 127.0.0.1:1 --check 2>&1']);
  t.notRegex(check, /warning/);
});
