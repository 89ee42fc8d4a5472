/**
 * For tests in `test/real/` that need something npm doesn't install. Where it is missing, such a
 * test is skipped with the reason; under `CI=true` it fails, since `.ci/run` installs everything.
 *
 *     needs(COMPILER).serial('acknowledged writes survive a power cut', async (t) => { ... });
 */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';

export interface Need {
  /** Completes "needs ...". */
  readonly name: string;
  readonly isMet: () => boolean;
}

type Declare = (title: string, body: (t: ExecutionContext) => void | Promise<void>) => void;
export type Test = Declare & { readonly serial: Declare };

/** A substitute for ava's `test` that declares nothing, for a test that another list runs. */
export const leftOut: Test = Object.assign(() => undefined, { serial: () => undefined });

const checked = new Map<Need, boolean>();

function isMet(need: Need): boolean {
  if (!checked.has(need)) checked.set(need, need.isMet());
  return checked.get(need) === true;
}

/** Returns ava's `test`, or a substitute that reports what is missing. */
export function needs(...all: readonly Need[]): Test {
  const missing = all.find((need) => !isMet(need));
  if (missing === undefined) return test;
  if (process.env['CI'] !== 'true') return skipped(`needs ${missing.name}`);
  const fail: Declare = (title) => test(title, (t) => t.fail(`needs ${missing.name}; see .ci/run`));
  return Object.assign(fail, { serial: fail });
}

/**
 * For behaviour that only exists on some platforms or releases of Node.js. No installation helps
 * elsewhere, so the test is skipped under CI as well.
 */
export function onlyOn(where: string, applies: boolean): Test {
  return applies ? test : skipped(`only on ${where}`);
}

function skipped(reason: string): Test {
  const skip: Declare = (title, body) => test.skip(`${title} (${reason})`, body);
  return Object.assign(skip, { serial: skip });
}

export const onLinux = onlyOn('Linux', process.platform === 'linux');

/** A program on the PATH. */
export function program(name: string): Need {
  return { name, isMet: () => spawnSync('which', [name]).status === 0 };
}

/** A right of this user, tried by a shell command in an empty directory. */
export function permission(name: string, command: string): Need {
  const isAllowed = (): boolean => {
    const cwd = mkdtempSync(path.join(tmpdir(), 'quorumkv-needs-'));
    const { status } = spawnSync('sh', ['-ec', command], { cwd });
    rmSync(cwd, { recursive: true });
    return status === 0;
  };
  return { name: `permission to ${name}`, isMet: isAllowed };
}

/** For the faulty disk (`real/disk/disk-shim.ts`), which is preloaded by Linux's dynamic linker. */
export const COMPILER: Need = {
  name: 'Linux and a C compiler (cc)',
  isMet: () => process.platform === 'linux' && program('cc').isMet(),
};

/** The `script` of util-linux, which runs a command in a terminal. */
export const TERMINAL: Need = {
  name: 'script from util-linux',
  isMet: () => spawnSync('script', ['--version']).status === 0,
};

export const MOUNT = permission('mount a tmpfs', 'mkdir disk; mount -t tmpfs tmpfs disk; umount disk');
