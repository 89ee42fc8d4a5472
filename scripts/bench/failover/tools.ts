/** Builds and starts the benchmark's C and Go programs. */

import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../launcher/cluster.js';
import { Subprocess } from '../../launcher/subprocess.js';
import { BINARIES, buildGoProgram } from '../etcd/go-load.js';

export const SLOW_DISK = path.join(BINARIES, 'slow-disk');
export const BAD_LINK = path.join(BINARIES, 'bad-link');
export const ETCD_CLIENT = path.join(BINARIES, 'etcd-client');

const START_TIMEOUT_MS = 30_000;

export function buildTools(): void {
  buildGoProgram('scripts/bench/failover/etcd-client.go', ETCD_CLIENT);
  buildCProgram('bad-link.c', BAD_LINK);
  buildSlowDisk();
}

export function buildSlowDisk(): void {
  buildCProgram('slow-disk.c', SLOW_DISK, ['-lfuse3', '-lpthread']);
}

function buildCProgram(source: string, binary: string, libraries: readonly string[] = []): void {
  mkdirSync(BINARIES, { recursive: true });
  const args = ['-O2', '-o', binary, `scripts/bench/failover/${source}`, ...libraries];
  if (spawnSync('cc', args, { cwd: ROOT, stdio: 'inherit' }).status !== 0)
    throw new Error(`${source} does not compile; on Debian 12: apt-get install gcc libfuse3-dev`);
}

/** Waits until the program prints `ready`, and returns a function that sends it a line. */
export async function startTool(
  command: readonly string[],
  onLine?: (line: string) => void,
): Promise<(line: string) => void> {
  let isReady = false;
  const tool = new Subprocess(command, {
    detached: true,
    onLine(line, stream) {
      if (line === 'ready') isReady = true;
      else if (stream === 'stdout') onLine?.(line);
    },
  });
  await tool.waitUntil(`${command[0]} was ready`, () => isReady, START_TIMEOUT_MS);
  return (line) => {
    if (!tool.isRunning) throw new Error(`${command[0]} ended with ${tool.state}:\n${tool.lastLines()}`);
    tool.child.stdin?.write(`${line}\n`);
  };
}
