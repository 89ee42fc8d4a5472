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

/** The scripts that a copy of `.ci/run` starts with these arguments. It installs nothing. */
async function listScripts(t: ExecutionContext, args: readonly string[]): Promise<string[]> {
  const folder = temporaryFolder(t);
  cpSync(path.join(ROOT, '.ci/run'), path.join(folder, '.ci/run'));
  const programs = { 'apt-get': '', micromamba: '', etcdutl: '', npm: 'echo "npm $*"' };
  for (const [name, script] of Object.entries(programs))
    writeFileSync(path.join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = ['env', '-i', `PATH=${folder}:/usr/bin:/bin`, `ETCD_DIR=${folder}`];
  const lines = (await run(folder, [...env, 'bash', '.ci/run', ...args])).split('\n');
  return lines.filter((line) => /^npm (test|run)/.test(line));
}

test('.ci/run runs the short tests, the checks and the long tests, or the script that it is given', async (t) => {
  t.deepEqual(await listScripts(t, []), ['npm test', 'npm run check', 'npm run test:long']);
  t.deepEqual(await listScripts(t, ['test:release', '--minutes', '15']), [
    'npm run test:release -- --minutes 15',
  ]);
});

test('a release waits for every list, and the nightly workflow reduces nothing', (t) => {
  const read = (name: string) => readFileSync(path.join(ROOT, `.github/workflows/${name}.yml`), 'utf8');
  for (const script of ['[test]', 'check', "'test:long'"]) t.true(read('ci').includes(`script: ${script}`));
  t.regex(read('release'), /ci\.yml.*\.ci\/run test:release.*needs: \[test, test-release\]/s);
  t.regex(read('search'), /script: \['test:long', 'test:release'\].*FULL_SIZES=true bash \.ci\/run/s);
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
