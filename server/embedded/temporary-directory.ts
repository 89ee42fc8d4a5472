/** The data directory of a node that leaves nothing behind. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { NodeError } from './node-error.js';

const inUse = new Set<string>();

export function createTemporaryDirectory(): string {
  let directory;
  try {
    directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-'));
  } catch (cause) {
    const remedy = 'set TMPDIR to a directory that this process can write to';
    throw new NodeError('data-directory', `a temporary node can't use ${tmpdir()}: ${remedy}`, { cause });
  }
  if (inUse.size === 0) process.once('exit', removeAll);
  inUse.add(directory);
  return directory;
}

export function removeTemporaryDirectory(directory: string): void {
  inUse.delete(directory);
  if (inUse.size === 0) process.off('exit', removeAll);
  try {
    // At the exit of the process, the node's thread may still be creating files.
    rmSync(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 10 });
  } catch (error) {
    process.emitWarning(`could not remove a temporary node's directory: ${String(error)}`);
  }
}

function removeAll(): void {
  for (const directory of inUse) removeTemporaryDirectory(directory);
}
