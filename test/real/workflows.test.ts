import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { run, temporaryFolder } from './programs.js';
import { isolate, publishCommand } from './registry.js';

test('actionlint finds nothing wrong with the workflows', async (t) => {
  const workflows = readdirSync(path.join(ROOT, '.github/workflows')).map(
    (name) => `.github/workflows/${name}`,
  );
  t.is(await run(ROOT, ['actionlint', ...workflows]), '');
});

test('a workflow builds the image', (t) => {
  t.regex(readFileSync(path.join(ROOT, '.github/workflows/ci.yml'), 'utf8'), /^ +- run: docker build /m);
});

/** The variables with which a copy of `.ci/run` starts the real tests. It installs nothing. */
async function readTestEnvironment(t: ExecutionContext, variables: readonly string[]): Promise<string[]> {
  const folder = temporaryFolder(t);
  cpSync(path.join(ROOT, '.ci/run'), path.join(folder, '.ci/run'));
  const programs = { 'apt-get': '', micromamba: '', etcdutl: '', npm: '[ "$1" != run ] || env' };
  for (const [name, script] of Object.entries(programs))
    writeFileSync(path.join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = ['env', '-i', `PATH=${folder}:/usr/bin:/bin`, `ETCD_DIR=${folder}`, ...variables];
  const lines = (await run(folder, [...env, 'bash', '.ci/run', 'test:real'])).split('\n');
  return lines.filter((line) => !/^(PATH|ETCD_DIR|CI|PWD|OLDPWD|SHLVL|_)=/.test(line)).toSorted();
}

test('.ci/run reduces what the manual says, and the nightly workflow reduces nothing', async (t) => {
  const manual = readFileSync(path.join(ROOT, 'docs/internals/testing.md'), 'utf8');
  const rows = manual.matchAll(/^\| `([A-Z_]+)` +\|.*\| `?([\w.,]+)`? +\|$/gm);
  const reduced = [...rows].map(([, name, value = '']) => `${name}=${value.replaceAll(',', '')}`);
  t.deepEqual(await readTestEnvironment(t, []), reduced.toSorted());

  const workflow = readFileSync(path.join(ROOT, '.github/workflows/search.yml'), 'utf8');
  const [, nightly = ''] = /((?: \w+=\w+)+) bash \.ci\/run test:real$/m.exec(workflow) ?? [];
  const variables = nightly.trim().split(' ');
  t.deepEqual(await readTestEnvironment(t, variables), variables.toSorted());
});

test('the release publishes by the script that the tests run, and in no other way', (t) => {
  const workflow = readFileSync(path.join(ROOT, '.github/workflows/release.yml'), 'utf8');
  t.deepEqual(workflow.match(/(?<=run: ).*(npm|publish).*/g), ['npm ci', 'bash .ci/publish --provenance']);
});

/** A registry that takes one version of each package, and only with this token. */
async function startRegistry(t: ExecutionContext, token: string) {
  const packages = new Map<string | undefined, string>();
  const server = createServer((request, response) => {
    const { method, url, headers } = request;
    void text(request).then((body) => {
      if (method === 'GET') response.statusCode = packages.has(url) ? 200 : 404;
      else if (headers.authorization !== `Bearer ${token}` || packages.has(url)) response.statusCode = 403;
      else packages.set(url, body);
      response.end(packages.get(url) ?? '{}');
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  return { packages, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` };
}

test('the first release asks for a token, publishes with it, and can be run again', async (t) => {
  const { packages, url } = await startRegistry(t, 'first');
  const folder = temporaryFolder(t);
  mkdirSync(path.join(folder, 'client'));
  for (const [name, file] of Object.entries({ server: 'package.json', client: 'client/package.json' }))
    writeFileSync(path.join(folder, file), JSON.stringify({ name, version: '1.2.3' }));
  const isolated = isolate(url, temporaryFolder(t));
  const publish = (token: string, version = '1.2.3') =>
    run(folder, [...isolated, ...publishCommand(version, token)]);

  await t.throwsAsync(publish('first', '1.2.4'), { message: /version is 1.2.3, but the tag is v1.2.4/ });
  await t.throwsAsync(publish(''), { message: /::error::client is not on npm.*NPM_TOKEN/ });
  await publish('first');
  t.true(packages.delete('/server'));
  await publish('first');
  t.deepEqual([...packages.keys()], ['/client', '/server']);
});
