/** A real npm registry on loopback, and the release of this clone to it. */

import { cpSync, existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import type { Scope } from '../support/shared-fixture.js';
import { Daemon } from './daemon.js';
import {
  installNode,
  installPackages,
  programIn,
  REGISTRY_CERTIFICATES,
  run,
  temporaryFolder,
  type Command,
} from './programs.js';

const MANIFEST = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as {
  readonly version: string;
  readonly files: readonly string[];
};

export interface Registry {
  readonly url: string;
  /** The path of the tarball that was published under this name. */
  tarball(name: string): string;
}

/**
 * The start of a command that has a home of its own, and none of the user's variables. So no
 * setting leads a package manager to another registry, and nothing is left in the user's caches.
 */
export function isolate(registryUrl: string, home: string, searchPath = process.env['PATH']): Command {
  return [
    ...['env', '-i', `PATH=${searchPath}`, `HOME=${home}`, `npm_config_registry=${registryUrl}`],
    ...['npm_config_update_notifier=false', 'npm_config_audit=false', 'npm_config_fund=false'],
    'npm_config_prefer_offline=true',
  ];
}

/** The command of `release.yml`, in its environment. Only GitHub can attest the provenance. */
export function publishCommand(version: string): Command {
  return [
    ...[`GITHUB_REF_NAME=v${version}`, 'GITHUB_SERVER_URL=https://example.com', 'GITHUB_REPOSITORY=a/b'],
    ...['bash', path.join(ROOT, '.ci/publish')],
  ];
}

/** Leaves in a home what `npm login` does. */
export function storeLogin(registryUrl: string, home: string, token: string): void {
  writeFileSync(path.join(home, '.npmrc'), `//${new URL(registryUrl).host}/:_authToken=${token}\n`);
}

/** Starts Verdaccio, which takes other packages from npm's configured registry, and publishes. */
export async function startRegistryWithRelease(scope: Scope): Promise<Registry> {
  const node = await installNode(scope, '24');
  const program = programIn(await installPackages(scope, ['verdaccio@6']), 'verdaccio');
  const [address = ''] = await freeAddresses(1);
  const url = `http://${address}/`;
  const verdaccio = new Daemon(scope);
  const config = {
    storage: 'storage',
    max_body_size: '200mb',
    web: { enable: false },
    auth: { htpasswd: { file: 'users' } },
    uplinks: { npm: { url: await run(ROOT, ['npm', 'config', 'get', 'registry']), maxage: '1h' } },
    packages: {
      'quorumkv*': { access: '$all', publish: '$authenticated' },
      '**': { access: '$all', proxy: 'npm' },
    },
    log: { type: 'stdout', format: 'json', level: 'warn' },
  };
  writeFileSync(path.join(verdaccio.folder, 'config.yaml'), JSON.stringify(config));
  // It reaches that registry as npm does.
  const network = Object.entries(process.env).filter(([name]) => /_proxy$|_CA_CERTS$/i.test(name));
  verdaccio.start([program, '--config', 'config.yaml', '--listen', address], {
    ...(Object.fromEntries(network) as Record<string, string>),
    ...REGISTRY_CERTIFICATES,
    ...node.env,
  });
  await verdaccio.waitFor('Verdaccio answers', async () => (await fetch(`${url}-/ping`)).ok);

  const home = temporaryFolder(scope);
  storeLogin(url, home, await addUser(url));
  const isolated = isolate(url, home, node.env.PATH);
  await run(await copyClone(scope), [...isolated, ...publishCommand(MANIFEST.version)]);
  return {
    url,
    tarball: (name) => path.join(verdaccio.folder, 'storage', name, `${name}-${MANIFEST.version}.tgz`),
  };
}

/** Resolves with the user's token. */
async function addUser(url: string): Promise<string> {
  const response = await fetch(`${url}-/user/org.couchdb.user:publisher`, {
    method: 'PUT',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ name: 'publisher', password: 'publisher' }),
  });
  return ((await response.json()) as { readonly token: string }).token;
}

/** Publishing edits the manifests. The copy is not built again: installations from git do that. */
async function copyClone(scope: Scope): Promise<string> {
  const folder = temporaryFolder(scope);
  const tracked = (await run(ROOT, ['git', 'ls-files'])).split('\n');
  for (const file of [...tracked, ...MANIFEST.files.filter((name) => /^(client\/)?dist\b/.test(name))])
    if (existsSync(path.join(ROOT, file)))
      cpSync(path.join(ROOT, file), path.join(folder, file), { recursive: true });
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(folder, 'node_modules'));
  for (const cwd of [folder, path.join(folder, 'client')])
    await run(cwd, ['npm', 'pkg', 'delete', 'scripts.prepare']);
  return folder;
}
