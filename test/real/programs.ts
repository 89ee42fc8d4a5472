/** Installs and runs other people's programs, in folders that end with the test. */

import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { ROOT } from '../../scripts/launcher/cluster.js';
import type { Scope } from '../support/shared-fixture.js';

export type Command = readonly string[];
export type Environment = Readonly<Record<string, string>>;

const COMMAND_MS_MAX = 600_000;
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;

/** Without the variables by which `npm run` points package managers at this repository. */
const INHERITED = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^npm_(package|lifecycle|config_local_prefix)/.test(name)),
);
/** `scripts/test.mjs` hides these from the tests. Programs that may download get them back. */
export const REGISTRY_CERTIFICATES: Environment =
  process.env['TEST_EXTRA_CA_CERTS'] === undefined
    ? {}
    : { NODE_EXTRA_CA_CERTS: process.env['TEST_EXTRA_CA_CERTS'] };
const NO_VERSION_CHECKS = { npm_config_update_notifier: 'false', YARN_DISABLE_SELF_UPDATE_CHECK: 'true' };

export const NPM_INSTALL: Command = ['npm', 'install', '--prefer-offline', '--no-audit', '--no-fund'];

/** Bun's program for this system. */
export const BUN_PACKAGE = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`;

export function temporaryFolder(t: Scope): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-real-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
  return folder;
}

/**
 * A folder that the first test to ask for it fills, and that no test changes afterwards.
 * `scripts/test.mjs` keeps these in TEST_CACHE until it ends.
 */
export async function cachedFolder(
  t: Scope,
  name: string,
  fill: (folder: string) => Promise<unknown>,
): Promise<string> {
  const cached = path.join(process.env['TEST_CACHE'] ?? temporaryFolder(t), name);
  if (existsSync(cached)) return cached;
  const folder = mkdtempSync(`${cached}-`);
  await fill(folder);
  await rename(folder, cached).catch((error: unknown) => {
    // Another file may have finished first.
    if (!existsSync(cached)) throw error;
  });
  return cached;
}

/** Resolves with the trimmed standard output; rejects with all output if the command fails. */
export function run(cwd: string, [file = '', ...args]: Command, env: Environment = {}): Promise<string> {
  const certificates = file === process.execPath ? {} : REGISTRY_CERTIFICATES;
  const options = {
    cwd,
    env: { ...INHERITED, ...NO_VERSION_CHECKS, ...certificates, ...env },
    timeout: COMMAND_MS_MAX,
    maxBuffer: OUTPUT_BYTES_MAX,
  };
  return new Promise((resolve, reject) => {
    execFile(file, args, options, (error, stdout) => {
      if (error === null) resolve(stdout.trim());
      else if (error.code === 'ENOENT')
        reject(new Error(`${file} is not installed; see docs/internals/testing.md`));
      else {
        const cause = error.killed === true ? `It was killed after ${COMMAND_MS_MAX} ms.\n` : '';
        reject(new Error(`${cause}${error.message}\n${stdout}`));
      }
    });
  });
}

/** Installs packages of the npm registry into a new folder, and returns that folder. */
export async function installPackages(t: Scope, packages: readonly string[]): Promise<string> {
  const folder = temporaryFolder(t);
  await installInto(folder, packages);
  return folder;
}

async function installInto(folder: string, packages: readonly string[]): Promise<void> {
  writeFileSync(path.join(folder, 'package.json'), '{"type": "module"}');
  await run(folder, [...NPM_INSTALL, '--ignore-scripts', ...packages]);
}

/** Packs a package of this clone as it is built, and returns the path of the file. */
export async function pack(t: Scope, name: 'server' | 'client'): Promise<string> {
  const source = name === 'server' ? ROOT : path.join(ROOT, 'client');
  const folder = await cachedFolder(t, `packed-${name}`, (empty) =>
    run(source, ['npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', empty]),
  );
  return path.join(folder, readdirSync(folder)[0]!);
}

/** The path of a program that a package in `folder` provides. */
export const programIn = (folder: string, name: string): string =>
  path.join(folder, 'node_modules/.bin', name);

/** Installs a release of Node.js. `bin` is its folder, and `env` puts that first on the PATH. */
export async function installNode(t: Scope, version: string) {
  const name = `node-${process.platform}-${process.arch}`;
  const folder = await cachedFolder(t, `node-${version}`, (empty) =>
    installInto(empty, [`${name}@${version}`]),
  );
  const bin = path.join(folder, 'node_modules', name, 'bin');
  return { bin, env: { PATH: [bin, process.env['PATH']].join(path.delimiter) } };
}
