/** Builds and runs `load.go`, and measures the servers meanwhile. */

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { z } from 'zod';
import { runProgram } from '../command.js';
import { clusterUse } from '../probes/processes.js';
import { ROOT, type Cluster } from '../../launcher/cluster.js';

/** Where Debian's packages put the source of Go libraries. */
const GOPATH = '/usr/share/gocode';
export const BINARIES = path.join(ROOT, 'node_modules/.cache/bench');
const PROGRAM = path.join(BINARIES, 'etcd-load');
const INSTALL = 'on Debian 12: apt-get install golang-go golang-etcd-server-dev';

/** The flags of `load.go`. */
export interface Load {
  readonly operation: string;
  readonly callers: number;
  readonly seconds?: number;
  readonly valueBytes?: number;
  readonly keys?: number;
  readonly watches?: number;
  readonly prefix?: string;
  readonly text?: boolean;
}

/** One round of a work on one system. */
export const sampleSchema = z.object({
  /** Of calls, listed keys, events or pods. */
  count: z.number().positive(),
  seconds: z.number().positive(),
  p99Ms: z.number().optional(),
  /** The calls that ended in each second. */
  bySecond: z.array(z.number()).optional(),
  /** Of all nodes together. */
  cpuSeconds: z.number(),
  loadCpuSeconds: z.number().optional(),
  /** Of the largest node, at the end. */
  residentBytes: z.number(),
});

export type Sample = z.infer<typeof sampleSchema>;

export function buildLoad(): void {
  buildGoProgram('scripts/bench/etcd/load.go', PROGRAM);
}

export function buildGoProgram(source: string, output: string): void {
  if (!existsSync(path.join(GOPATH, 'src/go.etcd.io/etcd/clientv3')))
    throw new Error(`etcd's Go client is not in ${GOPATH}; ${INSTALL}`);
  const { error, status, stderr } = spawnSync('go', ['build', '-o', output, source], {
    cwd: ROOT,
    env: { ...process.env, GO111MODULE: 'off', GOPATH },
    encoding: 'utf8',
  });
  if (error !== undefined) throw new Error(`go is not installed; ${INSTALL}`);
  if (status !== 0) throw new Error(`${source} does not compile:\n${stderr}`);
}

/** The callers are spread over all nodes, beginning with the leader. */
export async function runGoLoad(cluster: Cluster, load: Load, signal: AbortSignal): Promise<Sample> {
  const leader = await cluster.leader();
  const nodes = [leader, ...cluster.nodes.filter((node) => node !== leader)];
  // `quorumkvAsEtcd` serves its own HTTP API at the `rpc` addresses.
  const endpoints = nodes.map((node) => (load.operation.startsWith('http-') ? node.rpc : node.http)).join();
  const flags = Object.entries({ ...load, endpoints }).map(([name, value]) => `-${name}=${value}`);
  let cpuSecondsBefore = 0;
  let sample: unknown;
  await runProgram([PROGRAM, ...flags], {}, signal, (line) => {
    const { cpuSeconds, residentBytes } = clusterUse(cluster);
    if (line === 'start') cpuSecondsBefore = cpuSeconds;
    else
      sample = { ...(JSON.parse(line) as object), cpuSeconds: cpuSeconds - cpuSecondsBefore, residentBytes };
  });
  return sampleSchema.parse(sample);
}
