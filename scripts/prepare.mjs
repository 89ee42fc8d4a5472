/**
 * Updates dependencies and build. Plain JavaScript without dependencies, because it runs in a fresh
 * clone before anything is installed or compiled.
 */
import '../bin/node-version.js';
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

export const ROOT = path.dirname(import.meta.dirname);

const LOCK_POLL_MS = 200;

/** Written by npm at each installation. */
export const INSTALLED = path.join(ROOT, 'node_modules/.package-lock.json');

/** Folders with compiled files; each mirrors the repository. */
export const OUTPUTS = ['dist', ...['types', 'esm', 'cjs', 'web'].map((name) => `client/dist/${name}`)].map(
  (folder) => path.join(ROOT, folder),
);

/** A failed check; the reason has already been printed. */
export class PrepareError extends Error {}

/** The running npm, so that `npm start` uses the same one throughout. */
export function npmCommand(args) {
  const npm = process.env.npm_execpath;
  return npm?.endsWith('.js') ? [process.execPath, npm, ...args] : ['npm', ...args];
}

/** Runs a command; resolves with its exit code, or null when a signal ended it. */
export function run([file, ...args], options = {}) {
  return new Promise((resolve, reject) => {
    const child = spawn(file, args, { cwd: ROOT, stdio: ['ignore', 'inherit', 'inherit'], ...options });
    options.onSpawn?.(child);
    child.once('error', reject).once('close', resolve);
  });
}

/** A folder that is removed when this process ends. */
export function temporaryFolder(name) {
  const folder = mkdtempSync(path.join(tmpdir(), `quorumkv-${name}-`));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
  return folder;
}

/** Installs and builds what is outdated; on failure, ends the process with the reason. */
export async function prepare(args = []) {
  try {
    await withLock(async () => {
      await ensureInstalled();
      await ensureBuilt({}, args);
    });
  } catch (error) {
    if (!(error instanceof PrepareError)) throw error;
    console.error(`${error.message}; see above`);
    process.exit(1);
  }
}

/** Commands that are started in several terminals at once must not install or build at once. */
export async function withLock(action) {
  const lock = path.join(ROOT, '.preparing');
  for (let tries = 0; !tryLock(lock); tries += 1) {
    // Not on stdout, where `npm pack` prints its result.
    if (tries === 0) console.error('Waiting for another install or build in this folder ...');
    await delay(LOCK_POLL_MS);
  }
  const release = () => rmSync(lock, { force: true });
  process.once('exit', release);
  try {
    return await action();
  } finally {
    process.off('exit', release);
    release();
  }
}

function tryLock(lock) {
  try {
    writeFileSync(lock, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
  }
  try {
    const owner = Number(readFileSync(lock, 'utf8'));
    // Zero: the file is being written.
    if (owner !== 0) process.kill(owner, 0);
  } catch (error) {
    if (error.code === 'ESRCH') rmSync(lock, { force: true });
    else if (error.code !== 'ENOENT' && error.code !== 'EPERM') throw error;
  }
  return false;
}

/** Why an installation is needed; undefined if node_modules matches package-lock.json. */
export function installReason() {
  if (!existsSync(INSTALLED)) return 'there is no node_modules yet';
  const wanted = readPackages(path.join(ROOT, 'package-lock.json'));
  const installed = readPackages(INSTALLED);
  for (const [name, entry] of Object.entries(wanted)) {
    // The project's own packages are linked, so their versions need no installation.
    if (!name.includes('node_modules/')) continue;
    const found = installed[name];
    // The lock file also lists packages for other platforms, which are not installed.
    if (found === undefined && (entry.optional === true || entry.devOptional === true)) continue;
    if (found?.version !== entry.version || found?.integrity !== entry.integrity) {
      return `${name} doesn't match package-lock.json`;
    }
  }
  return undefined;
}

function readPackages(file) {
  return JSON.parse(readFileSync(file, 'utf8')).packages ?? {};
}

/** Installs missing or outdated packages. */
export async function ensureInstalled(options = {}) {
  const reason = installReason();
  if (reason !== undefined) {
    console.log(`Installing dependencies (${reason}) ...`);
    // `npm ci` deletes everything first; an existing folder is only updated.
    const command = existsSync(path.join(ROOT, 'node_modules')) ? ['install', '--no-save'] : ['ci'];
    const code = await install(command, options);
    if (code !== 0) throw new PrepareError(`npm ${command[0]} failed with exit code ${code}`);
  }
}

/**
 * Tries npm's cache first, and the registry only if that fails. Since package-lock.json has no
 * URLs, npm would otherwise query the registry for every package, even a cached one.
 */
export async function install(command, options = {}) {
  // Hides npm's report; errors are still printed. Install scripts are not needed: packages with
  // binaries include them.
  const full = npmCommand([...command, '--ignore-scripts', '--loglevel=error']);
  const code = await showSeconds(run([...full, '--prefer-offline'], { ...options, stdio: 'ignore' }));
  return code === 0 ? code : run(full, options);
}

/** On a terminal, counts the seconds of a task that prints nothing, as a sign of life. */
async function showSeconds(task) {
  if (!process.stdout.isTTY) return task;
  let seconds = 0;
  const timer = setInterval(() => process.stdout.write(`\r  ${(seconds += 1)} s`), 1000);
  try {
    return await task;
  } finally {
    clearInterval(timer);
    process.stdout.write('\r\x1b[K');
  }
}

/** Runs the steps of the build that are outdated. `args` are for `scripts/build/main.mjs`. */
export async function ensureBuilt(options = {}, args = []) {
  const code = await run([process.execPath, 'scripts/build/main.mjs', '--outdated', ...args], options);
  if (code !== 0) throw new PrepareError(`the build failed with exit code ${code}`);
}

/** Removes the compiled files whose source was deleted, and returns whether there were any. */
export function removeOrphans(outputs) {
  if (!existsSync(outputs)) return false;
  let found = false;
  for (const entry of readdirSync(outputs, { recursive: true, withFileTypes: true })) {
    const stem = /^(.+?)(\.d\.ts|\.js|\.js\.map)$/.exec(entry.name)?.[1];
    if (!entry.isFile() || stem === undefined) continue;
    const folder = path.relative(outputs, entry.parentPath);
    // These folders are left to the tools that write them.
    if (
      /^(bundle|suites|types|ui|vendor)\b/.test(folder) ||
      existsSync(path.join(ROOT, folder, `${stem}.ts`))
    )
      continue;
    // Otherwise the compiler would take the file for built if its source came back.
    rmSync(path.join(outputs, '.tsbuildinfo'), { force: true });
    rmSync(path.join(entry.parentPath, entry.name));
    found = true;
  }
  return found;
}

// npm's `prepare` script, run at each `npm install` and `npm pack`, and at the first `npx kv` in a
// clone. It only builds after a change, since a cluster may be running from `dist/`.
if (process.argv[1] === import.meta.filename) {
  // Yarn inherits the variable if npx starts it, but its clone of a git dependency has no build.
  const isNpxInClone = process.env.npm_command === 'exec' && existsSync(OUTPUTS[0]);
  await withLock(() => ensureBuilt({}, isNpxInClone ? ['--minimal'] : []));
}
