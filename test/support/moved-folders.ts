/** Earlier releases have another layout, and the tests load modules from their builds. */

import { existsSync } from 'node:fs';
import path from 'node:path';

/** Each moved folder or file of those releases, and where it is now. */
const MOVED_FOLDERS = Object.entries({
  'kv/': 'state-machine/kv/',
  'queues/': 'state-machine/queues/',
  'machine/': 'state-machine/',
  'client/calls/ordering/key-claims.js': 'client/calls/ordering/ordering-keys.js',
  'test/integration/': 'test/support/',
  'test/manual/': 'test/docs/',
  'test/cli/': 'test/apps/cli/',
  'test/gateway/': 'test/apps/gateway/',
});

export function toCurrentPath(released: string): string {
  const move = MOVED_FOLDERS.find(([from]) => released.startsWith(from));
  return move === undefined ? released : released.replace(...move);
}

/** Finds a compiled module, given by its current path, in a built clone with either layout. */
export function findInBuild(clone: string, file: string): string {
  const current = path.resolve(clone, 'dist', file);
  const move = MOVED_FOLDERS.find(([, to]) => file.startsWith(to));
  if (move === undefined || existsSync(current)) return current;
  return path.resolve(clone, 'dist', file.replace(move[1], move[0]));
}
