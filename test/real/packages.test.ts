/**
 * Installs the packages into empty folders, as users do: from `npm pack` and from a git URL, with
 * npm, pnpm and yarn. The git URL names the last commit, so it lacks uncommitted changes.
 */

import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import { shared } from '../integration/shared-fixture.js';
import {
  installNode,
  installPackages,
  NPM_INSTALL,
  pack,
  programIn,
  run,
  temporaryFolder,
  type Command,
  type Environment,
} from './programs.js';
import { clientFiles, JEST_SIMULATION, jestTest, typescriptProjects } from './sample-programs.js';

/** What the programs of `clientFiles` print. */
const EXPECTED = 'hello revision-mismatch v';
const STOP_MS_MAX = 10_000;
/** An installation that tries to compile something fails. */
const NO_COMPILER = { CC: 'false', CXX: 'false' };

/** Packs a copy with the scripts, which would edit and rebuild this clone under other tests. */
async function packWithScripts(folder: string, file: string): Promise<string> {
  await run(folder, ['tar', '--extract', '--strip-components=1', '--file', file]);
  for (const name of ['package-lock.json', 'client/package.json'])
    copyFileSync(path.join(ROOT, name), path.join(folder, name));
  await run(folder, ['npm', 'pkg', 'delete', 'scripts.prepare']);
  await run(folder, ['npm', 'ci', '--ignore-scripts', '--omit=dev', '--omit=peer', '--prefer-offline']);
  return path.join(folder, await run(folder, ['npm', 'pack', '--silent']));
}

const fixture = shared(async (scope) => {
  const tools = await installPackages(scope, ['pnpm@12', 'yarn@1', 'jest@30']);
  const repository = await run(ROOT, ['git', 'rev-parse', '--path-format=absolute', '--git-common-dir']);
  return {
    server: await packWithScripts(temporaryFolder(scope), await pack(scope, 'server')),
    client: await pack(scope, 'client'),
    gitUrl: `git+${pathToFileURL(repository).href}#${await run(ROOT, ['git', 'rev-parse', 'HEAD'])}`,
    pnpm: [programIn(tools, 'pnpm'), 'add', '--store-dir', path.join(tools, 'pnpm-store')],
    // Yarn's cache is its own, since it fails if a cached repository has changed its branches.
    yarn: [programIn(tools, 'yarn'), 'add', '--cache-folder', path.join(tools, 'yarn-cache')],
    // One file at a time, since the tests of both packages use the same keys.
    jest: [programIn(tools, 'jest'), '--silent', '--runInBand', '--rootDir', '.'],
  };
});

type Fixture = Awaited<ReturnType<typeof fixture>>;

/** Starts the installed `kv-server`, uses it with `kv`, and returns the variables for clients. */
async function serve(t: ExecutionContext, programs: string, env: Environment): Promise<Environment> {
  const [address = ''] = await freeAddresses(1);
  // Its own folder, since Jest would mistake the node's snapshots for its own.
  const cwd = temporaryFolder(t);
  const server = new Subprocess([path.join(programs, 'kv-server'), '--id', 'n1', '--listen', address], {
    cwd,
    env: { ...process.env, ...env },
  });
  t.teardown(async () => {
    await server.stop(STOP_MS_MAX);
  });
  const kv = path.join(programs, 'kv');
  const clientEnv = { ...env, KV_ENDPOINTS: address };
  // Waits for the start of the node.
  await run(cwd, [kv, 'set', 'colour', 'blue', '--timeout', '60s'], clientEnv);
  t.is(await run(cwd, [kv, 'get', 'colour'], clientEnv), 'blue');
  t.regex(await (await fetch(`http://${address}/status`)).text(), /"engine":"rocksdb/);
  t.regex(await (await fetch(`http://${address}/ui/`)).text(), /<title>/);
  return clientEnv;
}

/** Uses the SDK by import and require, compiled under every module resolution, and in Jest. */
async function useSdk(
  t: ExecutionContext,
  folder: string,
  names: readonly string[],
  env: Environment,
): Promise<void> {
  for (const name of names) {
    mkdirSync(path.join(folder, name));
    for (const [file, text] of Object.entries({ ...clientFiles(name), 'client.test.js': jestTest(name) }))
      writeFileSync(path.join(folder, name, file), text);
  }
  const runEach = async (programs: readonly string[], kind: string): Promise<void> => {
    for (const file of names.flatMap((name) => programs.map((program) => path.join(name, program))))
      t.is(await run(folder, ['node', file], env), EXPECTED, `${kind}: ${file}`);
  };
  await runEach(['plain.mjs', 'plain.cjs'], 'JavaScript');
  for (const [resolution, { config, programs }] of Object.entries(typescriptProjects)) {
    writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify(config));
    await run(folder, [
      path.join(ROOT, 'node_modules/typescript-7/bin/tsc'),
      '--singleThreaded',
      '--typeRoots',
      path.join(ROOT, 'node_modules/@types'),
    ]);
    await runEach(programs, resolution);
  }
  writeFileSync(path.join(folder, 'simulation.test.js'), JEST_SIMULATION);
  await run(folder, (await fixture()).jest, env);
}

interface Installation {
  readonly command: (fixture: Fixture) => Command;
  readonly packages: readonly string[];
  /** Default: the one that runs the tests. */
  readonly node?: string;
}

const BOTH = ['quorumkv', 'quorumkv-client'];
const npmPacked: Installation = { command: (f) => [...NPM_INSTALL, f.server, f.client], packages: BOTH };
const npmGit: Installation = { command: (f) => [...NPM_INSTALL, f.gitUrl], packages: ['quorumkv'] };

const USUAL: Readonly<Record<string, Installation>> = {
  'npm, packed, Node.js 20': { ...npmPacked, node: '20' },
  'npm, packed, Node.js 24': { ...npmPacked, node: '24' },
  'npm, git, Node.js 24': { ...npmGit, node: '24' },
  'pnpm, packed': { command: (f) => [...f.pnpm, f.server, f.client], packages: BOTH },
  'yarn, packed': { command: (f) => [...f.yarn, f.server, f.client], packages: BOTH },
};

/** Each installs the tools of the build, and builds everything, which takes minutes. */
const SLOW: Readonly<Record<string, Installation>> = {
  'npm, git, Node.js 20': { ...npmGit, node: '20' },
  // Packages from git are only built if that is allowed.
  'pnpm, git': {
    command: (f) => [...f.pnpm, `--allow-build=quorumkv@${f.gitUrl}`, f.gitUrl],
    packages: ['quorumkv'],
  },
  // Yarn ignores package-lock.json, and the newest tools of the build refuse Node.js 20.
  'yarn, git, Node.js 24': { command: (f) => [...f.yarn, f.gitUrl], packages: ['quorumkv'], node: '24' },
};

const INSTALLATIONS = { ...USUAL, ...(process.env['INSTALLATIONS'] === 'all' && SLOW) };

for (const [title, { command, packages, node }] of Object.entries(INSTALLATIONS))
  test.serial(`the installed packages serve with RocksDB, and the SDK works: ${title}`, async (t) => {
    const folder = temporaryFolder(t);
    const env = node === undefined ? {} : (await installNode(t, node)).env;
    await run(folder, command(await fixture()), { ...env, ...NO_COMPILER });
    const clientEnv = await serve(t, path.join(folder, 'node_modules/.bin'), env);
    await useSdk(t, folder, packages, clientEnv);
  });

test.serial('the programs work after a global installation', async (t) => {
  const prefix = temporaryFolder(t);
  await run(prefix, [...NPM_INSTALL, '--global', '--prefix', prefix, (await fixture()).server], NO_COMPILER);
  await serve(t, path.join(prefix, 'bin'), {});
});

test.serial('the package of the server contains the manual and the deployment files', async (t) => {
  const folder = temporaryFolder(t);
  await run(folder, ['tar', '--extract', '--strip-components=1', '--file', (await fixture()).server]);
  const tracked = (await run(ROOT, ['git', 'ls-files', 'docs', ':!docs/site', 'deploy'])).split('\n');
  t.deepEqual(
    tracked.filter((file) => !existsSync(path.join(folder, file))),
    [],
  );
  const binaries = readdirSync(folder, { recursive: true }).filter((file) =>
    /^(?!node_modules\/).*\.(node|wasm)$/.test(String(file)),
  );
  t.deepEqual(binaries, []);
});

for (const name of ['server', 'client'] as const) {
  test.serial(`the README of the ${name}'s package links only to what the package contains`, async (t) => {
    const folder = temporaryFolder(t);
    await run(folder, ['tar', '--extract', '--strip-components=1', '--file', (await fixture())[name]]);
    const links = [...readFileSync(path.join(folder, 'README.md'), 'utf8').matchAll(/\]\(([^)#\s]+)/g)];
    const files = links.map(([, link = '']) => link).filter((link) => !/^https?:/.test(link));
    t.deepEqual(
      files.filter((file) => file.startsWith('..') || !existsSync(path.join(folder, file))),
      [],
    );
  });

  test.serial(`the ${name}'s package passes npm publish --dry-run`, async (t) => {
    const output = await run(ROOT, ['npm', 'publish', '--dry-run', (await fixture())[name]]);
    t.regex(output, /^\+ quorumkv(-client)?@\d/m);
  });
}
