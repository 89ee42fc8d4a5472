import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { parse } from 'yaml';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { run, temporaryFolder } from './programs.js';

test('actionlint finds nothing wrong with the workflows', async (t) => {
  const workflows = ['ci', 'frameworks', 'release', 'site'].map((name) => `.github/workflows/${name}.yml`);
  t.is(await run(ROOT, ['actionlint', ...workflows]), '');
});

test('a workflow builds the image', (t) => {
  t.regex(readFileSync(path.join(ROOT, '.github/workflows/ci.yml'), 'utf8'), /^ +- run: docker build /m);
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
  const { jobs } = parse(readFileSync(path.join(ROOT, '.github/workflows/release.yml'), 'utf8')) as {
    jobs: { publish: { steps: { name?: string; run: string }[] } };
  };
  // Only GitHub can attest the provenance.
  const script = jobs.publish.steps.find(({ name }) => name === 'Publish')!.run.replace('--provenance', '');
  const { packages, url } = await startRegistry(t, 'first');
  const folder = temporaryFolder(t);
  mkdirSync(path.join(folder, 'client'));
  for (const [name, file] of Object.entries({ server: 'package.json', client: 'client/package.json' }))
    writeFileSync(path.join(folder, file), JSON.stringify({ name, version: '1.2.3' }));
  // Nothing of the user's environment may lead npm to a real registry.
  const env = [
    `PATH=${process.env['PATH']}`,
    `HOME=${temporaryFolder(t)}`,
    `npm_config_registry=${url}`,
    'npm_config_noproxy=127.0.0.1',
    'npm_config_update_notifier=false',
    'GITHUB_REF_NAME=v1.2.3',
  ];
  const publish = (token: string) =>
    run(folder, ['env', '-i', ...env, `NPM_TOKEN=${token}`, 'bash', '-ec', script]);

  await t.throwsAsync(publish(''), { message: /::error::client is not on npm.*NPM_TOKEN/ });
  await publish('first');
  t.true(packages.delete('/server'));
  await publish('first');
  t.deepEqual([...packages.keys()], ['/client', '/server']);
});
