/**
 * Loads an engine. The prebuilt binary of the package `rocksdb` aborts the process under Node.js 22
 * and later, which can't be caught. Unless it is known to load, a child process therefore tries it
 * first (`docs/internals/storage.md`).
 */

import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { isMainThread } from 'node:worker_threads';
import type { Engine, EngineName } from './engine.js';
import { EngineUnavailableError } from '../errors.js';

/** `process.versions.modules` of Node.js 20, for which the prebuilt binary was made. */
const ABI_KNOWN = '115';

/** The child takes about 80 ms; one that hangs must not block the start forever. */
const PROBE_MS_MAX = 30_000;

const REMEDY: Readonly<Record<EngineName, string>> = {
  'rocksdb-native':
    'on Linux, its binary needs glibc 2.34, the C++ library of GCC 12 and libatomic (the package libatomic1 or libatomic); or set storage.engine: classic-level',
  rocksdb:
    'install it for this Node.js version: npm install rocksdb@5 --build-from-source, or set storage.engine: auto',
  'classic-level':
    'it needs a binary for this system: run the node from a clone, after npm rebuild classic-level && npm run build',
};

/**
 * The runtime's name, if it isn't Node.js. Both RocksDB packages call libuv functions that Bun and
 * Deno lack, and such a call kills the process.
 */
export function findOtherRuntime(): string | undefined {
  const { bun, deno } = process.versions;
  if (bun !== undefined) return `Bun ${bun}`;
  return deno === undefined ? undefined : `Deno ${deno}`;
}

/** @throws EngineUnavailableError when it can't be loaded */
export async function loadEngine(name: EngineName): Promise<Engine> {
  const runtime = findOtherRuntime();
  if (runtime !== undefined && name !== 'classic-level')
    throw new EngineUnavailableError(
      `${name} needs Node.js, but this is ${runtime}`,
      'set storage.engine: auto',
    );
  try {
    if (name === 'rocksdb-native') return (await import('./rocksdb-native.js')).rocksdbNativeEngine;
    if (name === 'classic-level') return (await import('./classic-level.js')).classicLevelEngine;
    // The addon can register itself only once per process, so it would fail in a second thread.
    if (!isMainThread) throw new Error('its binary does not support worker threads');
    const isKnown = process.versions.modules === ABI_KNOWN && fileOf(name) !== undefined;
    const fault = isKnown ? undefined : await probe(name);
    if (fault !== undefined) throw new Error(fault);
    return (await import('./rocksdb.js')).rocksdbEngine;
  } catch (error) {
    const why = describeCause(error);
    const here = `${runtime ?? `Node ${process.version}`} on ${process.platform}-${process.arch}`;
    throw new EngineUnavailableError(`${name} can't be loaded on ${here}: ${why}`, REMEDY[name], error);
  }
}

/** An addon's load error names only the addon's file. The missing library is named in the cause. */
function describeCause(error: unknown): string {
  if (error instanceof Error && error.cause instanceof Error) return describeCause(error.cause);
  return (error instanceof Error ? error.message : String(error)).split('\n', 1)[0] ?? '';
}

function fileOf(packageName: string): string | undefined {
  try {
    return createRequire(import.meta.url).resolve(packageName);
  } catch {
    return undefined;
  }
}

/** Why a package can't be loaded under this Node.js; undefined when it can. */
export async function probe(packageName: string): Promise<string | undefined> {
  const file = fileOf(packageName);
  if (file === undefined) return 'it is not installed';
  return new Promise((resolve) => {
    // Drop this process's Node.js options, which may set a debugger port or a loader.
    const env = { ...process.env, NODE_OPTIONS: '' };
    const options = { env, timeout: PROBE_MS_MAX, killSignal: 'SIGKILL' as const };
    execFile(process.execPath, ['-e', 'require(process.argv[1])', file], options, (error, _, stderr) => {
      if (error === null) resolve(undefined);
      else if (error.killed === true) resolve(`loading it took more than ${PROBE_MS_MAX / 1000} s`);
      else if (error.signal) resolve(`its binary crashes the process with ${error.signal}`);
      else resolve(/^\w*Error: .*/m.exec(stderr)?.[0] ?? `loading it failed with exit code ${error.code}`);
    });
  });
}
