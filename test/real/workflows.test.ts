import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { run, temporaryFolder, type Command } from './programs.js';
import { isolate, publishCommand, storeLogin } from './registry.js';

test('actionlint finds nothing wrong with the workflows', async (t) => {
  const workflows = readdirSync(path.join(ROOT, '.github/workflows')).map(
    (name) => `.github/workflows/${name}`,
  );
  t.is(await run(ROOT, ['actionlint', ...workflows]), '');
});

test('a workflow builds the image', (t) => {
  t.regex(
    readFileSync(path.join(ROOT, '.github/workflows/ci.yml'), 'utf8'),
    /^ +- run: docker compose up --build /m,
  );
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
  t.notRegex(workflow, /secrets\./);
});

/** A registry that takes one version of each package, and only with this token. */
async function startRegistry(t: ExecutionContext, token: string) {
  const packages = new Map<string | undefined, string>();
  const server = createServer((request, response) => {
    const { method, url, headers } = request;
    void text(request).then((body) => {
      if (url === '/-/whoami') return void response.end('{"username": "owner"}');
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

/** A repository with two tiny packages, and the scripts that publish them. */
async function createRepository(t: ExecutionContext, isolated: Command): Promise<string> {
  const folder = temporaryFolder(t);
  cpSync(path.join(ROOT, '.ci'), path.join(folder, '.ci'), { recursive: true });
  mkdirSync(path.join(folder, 'client'));
  const files = {
    'package.json': { name: 'server', version: '1.2.3', scripts: { build: 'touch built.js' } },
    'package-lock.json': { lockfileVersion: 3, packages: {} },
    'client/package.json': { name: 'client', version: '1.2.3' },
  };
  for (const [file, content] of Object.entries(files))
    writeFileSync(path.join(folder, file), JSON.stringify(content));
  const commit = 'git init && git add . && git -c user.name=a -c user.email=a@example.com commit -m a';
  await run(folder, [...isolated, 'sh', '-c', commit]);
  return folder;
}

test('the owner publishes the first release, can repeat that, and the workflow then skips it', async (t) => {
  const { packages, url } = await startRegistry(t, 'login');
  const [owner, runner] = [temporaryFolder(t), temporaryFolder(t)];
  storeLogin(url, owner, 'login');
  const folder = await createRepository(t, isolate(url, owner));
  const release = (...args: string[]) => run(folder, [...isolate(url, owner), '.ci/first-release', ...args]);
  const runWorkflow = (version: string) =>
    run(folder, [...isolate(url, runner), 'GITHUB_ACTIONS=true', ...publishCommand(version)]);

  await t.throwsAsync(runWorkflow('1.2.4'), { message: /version is 1.2.3, but the release is v1.2.4/ });
  await t.throwsAsync(runWorkflow('1.2.3'), { message: /::error::client is not on npm.*first-release/ });
  for (const args of [[], ['a/b', '--dry']]) await t.throwsAsync(release(...args), { message: /usage/ });
  // The workflow has edited the manifests.
  await t.throwsAsync(release('a/b'), { message: /commit or undo these changes/ });
  await run(folder, ['git', 'checkout', '.']);

  writeFileSync(path.join(folder, 'tokens.yaml'), '');
  await release('a/b');
  t.true(packages.delete('/server'));
  await release('a/b');
  t.deepEqual([...packages.keys()], ['/client', '/server']);
  t.is(await run(folder, ['git', 'status', '--porcelain']), '?? tokens.yaml');
  const published = packages.get('/server')!;
  t.true(published.includes('git+https://github.com/a/b.git'));
  const tarball = gunzipSync(Buffer.from(/"data":"(.*?)"/.exec(published)![1]!, 'base64'));
  t.true(tarball.includes('package/built.js'));
  t.false(tarball.includes('package/tokens.yaml'));
  t.regex(await runWorkflow('1.2.3'), /client@1.2.3 .* skipped\nserver@1.2.3 .* skipped/);
});
