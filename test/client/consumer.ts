/** A project that uses the built package. */

import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { ExecutionContext } from 'ava';

const FOLDERS = { quorumkv: '.', 'quorumkv-client': 'client' };

/** Creates a directory with the package in its `node_modules`; removed when the test ends. */
export async function consumer(
  t: ExecutionContext,
  name: keyof typeof FOLDERS = 'quorumkv-client',
): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'kv-consumer-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  await mkdir(join(directory, 'node_modules'));
  await symlink(resolve(FOLDERS[name]), join(directory, 'node_modules', name));
  return directory;
}
