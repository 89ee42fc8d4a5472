/**
 * `npm run check:packages [-- --quick]`: installs the packages into empty folders, as users do:
 * from `npm pack` and from a git URL, with npm, pnpm and yarn. Checks for each that a node starts,
 * that `kv` reads and writes, and that the client works with import and require, in TypeScript
 * under every module resolution, and in Jest. `--quick` only tries the packed files with npm,
 * without Jest; the rest takes minutes.
 */
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { npmCommand, prepare, ROOT, temporaryFolder } from '../prepare.mjs';
import { clientFiles, jestTest, typescriptProjects } from './sample-programs.mjs';

const EXPECTED = 'hello revision-mismatch v';
const isQuick = process.argv.includes('--quick');

await prepare();
const { freeAddresses } = await import('../../dist/bench/systems/loopback.js');
const folder = temporaryFolder('packages');

function run(cwd, [file, ...args], env = {}) {
  return execFileSync(file, args, { cwd, encoding: 'utf8', env: { ...process.env, ...env } });
}

function check(what, actual, expected) {
  if (actual.trim() !== expected) throw new Error(`${what}: printed ${actual}, expected ${expected}`);
  console.log(`ok ${what}`);
}

function emptyFolder(name) {
  const directory = path.join(folder, name);
  mkdirSync(directory);
  return directory;
}

const npmInstall = ['install', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'];

function installTools() {
  const tools = emptyFolder('tools');
  run(tools, npmCommand([...npmInstall, '--ignore-scripts', 'pnpm@10', 'yarn@1', 'jest@30']));
  const program = (name) => path.join(tools, 'node_modules/.bin', name);
  return {
    pnpm: [program('pnpm'), 'add'],
    // Yarn gives up on a slow download after 30 s.
    yarn: [program('yarn'), 'add', '--network-timeout', '600000'],
    jest: [program('jest'), '--silent', '--rootDir', '.'],
  };
}

function pack(directory) {
  // The packages were built above.
  const flags = ['--silent', '--ignore-scripts', '--pack-destination', folder];
  return path.join(folder, run(directory, npmCommand(['pack', ...flags])).trim());
}

/** Starts the node installed in `directory`, and calls `action` with its address. */
async function withNode(directory, action, programs = path.join(directory, 'node_modules/.bin')) {
  const [address] = await freeAddresses(1);
  // Outside of the folder: Jest would mistake the node's snapshots for its own.
  const options = ['--id', 'n1', '--listen', address, '--data-dir', `${directory}-data`];
  const server = spawn(path.join(programs, 'kv-server'), options, {
    cwd: directory,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const exited = new Promise((resolve) => server.once('exit', resolve));
  try {
    action(address, programs);
  } finally {
    server.kill('SIGTERM');
    await exited;
  }
}

function useCommandLine(what, directory, address, programs) {
  const kv = path.join(programs, 'kv');
  const env = { KV_ENDPOINTS: address };
  // Waits for the start of the node.
  run(directory, [kv, 'set', 'colour', 'blue', '--timeout', '60s'], env);
  check(`${what}: kv-server and kv`, run(directory, [kv, 'get', 'colour'], env), 'blue');
}

/** Uses the client with import and require, and compiled under every module resolution. */
function useClient(what, directory, address, packageName) {
  const env = { KV_ENDPOINTS: address };
  for (const [name, text] of Object.entries(clientFiles(packageName)))
    writeFileSync(path.join(directory, name), text);
  for (const name of ['plain.mjs', 'plain.cjs'])
    check(`${what}: ${name}`, run(directory, [process.execPath, name], env), EXPECTED);
  const tsc = path.join(ROOT, 'node_modules/typescript-7/bin/tsc');
  const types = path.join(ROOT, 'node_modules/@types');
  for (const [name, { config, programs }] of Object.entries(typescriptProjects)) {
    writeFileSync(path.join(directory, 'tsconfig.json'), JSON.stringify(config));
    check(`${what}: types under ${name}`, run(directory, [process.execPath, tsc, '--typeRoots', types]), '');
    for (const program of programs)
      check(`${what}: ${name}, ${program}`, run(directory, [process.execPath, program], env), EXPECTED);
  }
}

function useJest(what, directory, address, packageName) {
  writeFileSync(path.join(directory, 'client.test.js'), jestTest(packageName));
  run(directory, tools.jest, { KV_ENDPOINTS: address });
  console.log(`ok ${what}: in Jest`);
}

const server = pack(ROOT);
const client = pack(path.join(ROOT, 'client'));
const tools = isQuick ? undefined : installTools();

/** A name, the command, and the packages that it installs. */
const installations = [
  ['npm, packed', npmCommand([...npmInstall, server, client]), ['quorumkv', 'quorumkv-client']],
];
if (!isQuick) {
  const { pnpm, yarn } = tools;
  // The committed state.
  const url = `git+file://${run(ROOT, ['git', 'rev-parse', '--path-format=absolute', '--git-common-dir']).trim()}#${run(ROOT, ['git', 'rev-parse', 'HEAD']).trim()}`;
  installations.push(
    ['pnpm, packed', [...pnpm, server, client], ['quorumkv', 'quorumkv-client']],
    ['yarn, packed', [...yarn, server, client], ['quorumkv', 'quorumkv-client']],
    ['npm, git', npmCommand([...npmInstall, url]), ['quorumkv']],
    ['yarn, git', [...yarn, url], ['quorumkv']],
    // Packages from git are only built if that is allowed.
    ['pnpm, git', [...pnpm, `--allow-build=quorumkv@${url}`, url], ['quorumkv']],
  );
}

for (const [what, command, packages] of installations) {
  const directory = emptyFolder(what.replace(', ', '-'));
  try {
    // Yarn fails if a repository that it has cached has changed its branches.
    run(directory, command, { YARN_CACHE_FOLDER: path.join(folder, 'yarn-cache') });
    await withNode(directory, (address, programs) => {
      useCommandLine(what, directory, address, programs);
      for (const packageName of packages) {
        useClient(`${what}: ${packageName}`, directory, address, packageName);
        if (!isQuick) useJest(`${what}: ${packageName}`, directory, address, packageName);
      }
    });
  } catch (error) {
    // Carry on, so that one failed download doesn't hide the results of the others.
    console.log(`FAILED ${what}: ${error.message}`);
    process.exitCode = 1;
  }
}

if (process.platform === 'linux' && /^(x64|arm64)$/.test(process.arch)) {
  const koffi = './node_modules/quorumkv/dist/bundle/kv-server-koffi.js';
  const program = ['--input-type=module', '--eval', `await import('${koffi}')`];
  run(path.join(folder, 'npm-packed'), [process.execPath, ...program]);
  console.log('ok the binary of koffi');
}

if (!isQuick) {
  const globally = emptyFolder('global');
  run(globally, npmCommand([...npmInstall, '--global', '--prefix', globally, server]));
  await withNode(
    globally,
    (address, programs) => useCommandLine('npm, global', globally, address, programs),
    path.join(globally, 'bin'),
  );
}
