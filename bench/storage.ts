/**
 * `npm run bench:storage`: loads a cluster of three and measures small writes from 16 connections,
 * alternating between idle periods, creating a snapshot, and sending one to a node with an empty
 * disk. Then measures a restart, and the disk usage while overwriting 1,000 keys.
 */

import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import path from 'node:path';
import { Command } from 'commander';
import { PATHS } from '../api/paths.js';
import type { Cluster, ClusterNode } from './systems/cluster.js';
import { startCluster } from './systems/cluster.js';
import { preload } from './load/load.js';
import { DIRECTORY, positive } from './load/options.js';
import { systemNamed } from './systems/systems.js';
import { randomValue } from './load/workloads.js';

const CONNECTIONS = 16;
const VALUE = 'v'.repeat(256);
const OVERWRITTEN = 1000;
const QUIET_MS = 10_000;
const DISK_LOOK_MS = 5000;
const DISK_TELL_MS = 60_000;

const agent = new Agent({ keepAlive: true, maxSockets: 64 });

interface Answer {
  readonly status: number;
  readonly text: string;
}

function post(node: ClusterNode, route: string, body: unknown): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const outgoing = request(`http://${node.http}${route}`, { method: 'POST', agent }, (incoming) => {
      let text = '';
      incoming.setEncoding('utf8').on('data', (part: string) => (text += part));
      incoming.once('end', () => resolve({ status: incoming.statusCode ?? 0, text }));
    });
    outgoing.once('error', reject);
    outgoing.end(JSON.stringify(body));
  });
}

/** Resolves when it is complete, which the server answers only if it doesn't take long. */
async function createSnapshot(node: ClusterNode): Promise<void> {
  while ((await post(node, PATHS.snapshot, undefined)).status === 202);
}

interface Figures {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly failed: number;
}

/** Overwrites a few keys on the leader with 16 connections, until `over`. */
async function writes(cluster: Cluster, over: Promise<unknown>): Promise<Figures> {
  const node = await cluster.leader();
  const tookMs: number[] = [];
  let failed = 0;
  let going = true;
  void over.finally(() => (going = false));
  const startMs = performance.now();
  const work = async (_: unknown, worker: number): Promise<void> => {
    for (let at = worker; going; at += CONNECTIONS) {
      const sentMs = performance.now();
      const { status, text } = await post(node, PATHS.set, { key: `hot${at % OVERWRITTEN}`, value: VALUE });
      if (status === 200) tookMs.push(performance.now() - sentMs);
      else {
        failed += 1;
        if (failed === 1) process.stdout.write(`the first write that failed, of the next period: ${text}\n`);
      }
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, work));
  await over;
  const seconds = (performance.now() - startMs) / 1000;
  tookMs.sort((a, b) => a - b);
  const quantile = (part: number): number => tookMs[Math.floor(tookMs.length * part)] ?? 0;
  return { perSecond: tookMs.length / seconds, p50Ms: quantile(0.5), p99Ms: quantile(0.99), failed };
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

const mebibytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(0)} MiB`;

function diskBytes(directory: string): number {
  try {
    return Number(
      execFileSync('du', ['-sb', directory], { stdio: ['ignore', 'pipe', 'ignore'] })
        .toString()
        .split('\t')[0],
    );
  } catch {
    // The file was deleted meanwhile.
    return 0;
  }
}

function residentBytes(node: ClusterNode, field: 'VmRSS' | 'VmHWM' = 'VmRSS'): number {
  const status = readFileSync(`/proc/${node.process.pid ?? 0}/status`, 'utf8');
  return Number(new RegExp(`${field}:\\s+(\\d+) kB`).exec(status)?.[1] ?? 0) * 1024;
}

/** From now on `VmHWM` is the most memory since this call. */
function resetPeak(node: ClusterNode): void {
  writeFileSync(`/proc/${node.process.pid ?? 0}/clear_refs`, '5');
}

function print(what: string, { perSecond, p50Ms, p99Ms, failed }: Figures): void {
  process.stdout.write(
    `${what}: ${perSecond.toFixed(0)} writes/s, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms, ${failed} failed\n`,
  );
}

/** The median, since other load on the machine varies. */
function median(numbers: readonly number[]): number {
  const sorted = [...numbers].sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? 0;
}

/** Alternates between idle periods and others. */
async function compared(
  what: string,
  rounds: number,
  cluster: Cluster,
  work: (leader: ClusterNode) => Promise<unknown>,
): Promise<void> {
  const p99s: { quiet: number; busy: number }[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    const quiet = await writes(cluster, pause(QUIET_MS));
    print(`quiet, round ${round}`, quiet);
    const leader = await cluster.leader();
    resetPeak(leader);
    const busy = await writes(cluster, work(leader));
    print(`${what}, round ${round}`, busy);
    process.stdout.write(`the leader's memory, at most: ${mebibytes(residentBytes(leader, 'VmHWM'))}\n`);
    p99s.push({ quiet: quiet.p99Ms, busy: busy.p99Ms });
  }
  const quietMs = median(p99s.map(({ quiet }) => quiet));
  const busyMs = median(p99s.map(({ busy }) => busy));
  process.stdout.write(
    `${what}: p99 ${busyMs.toFixed(1)} ms, quiet ${quietMs.toFixed(1)} ms (medians of ${rounds}): ${(busyMs / quietMs).toFixed(2)} times\n`,
  );
}

function sizes(cluster: Cluster, what: string): void {
  for (const node of cluster.nodes) {
    const of = (part: string): string => mebibytes(diskBytes(path.join(cluster.directory, node.id, part)));
    process.stdout.write(
      `${what}: ${node.id} resident ${mebibytes(residentBytes(node))}, log ${of('log')}, state ${of('state')}, snapshots ${of('snapshots')}\n`,
    );
  }
}

async function timed<T>(what: string, work: () => Promise<T>): Promise<T> {
  const startMs = performance.now();
  const result = await work();
  process.stdout.write(`${what}: ${((performance.now() - startMs) / 1000).toFixed(1)} s\n`);
  return result;
}

/** Waits until a node has every key again, read from its own state. */
async function transferred(node: ClusterNode): Promise<void> {
  for (;;) {
    const { status } = await fetch(`http://${node.http}${PATHS.readyz}`).catch(() => ({ status: 0 }));
    if (status === 200) return;
    await pause(50);
  }
}

interface Options {
  readonly keys: number;
  readonly size: number;
  readonly seconds: number;
  readonly rounds: number;
  readonly dir: string;
}

async function measure(cluster: Cluster, { keys, size, seconds, rounds }: Options): Promise<void> {
  const first = await cluster.leader();
  const data = { keys, value: randomValue(size) };
  await timed(`load of ${keys} keys of ${size} B`, () =>
    preload(systemNamed('quorumkv'), first, data, new AbortController().signal),
  );
  sizes(cluster, 'loaded');
  await timed('one snapshot', () => createSnapshot(first));
  await compared('while a snapshot is made', rounds, cluster, createSnapshot);
  await compared('while one is sent and restored', rounds, cluster, async (leader) => {
    const follower = followerOf(cluster, leader);
    await cluster.kill(follower);
    rmSync(path.join(cluster.directory, follower.id), { recursive: true, force: true });
    await timed('full transfer to an empty disk', async () => {
      await cluster.restart(follower);
      await transferred(follower);
    });
    process.stdout.write(`the follower's memory, at most: ${mebibytes(residentBytes(follower, 'VmHWM'))}\n`);
  });
  const follower = followerOf(cluster, await cluster.leader());
  await cluster.kill(follower);
  await timed('restart to ready', () => cluster.restart(follower));
  sizes(cluster, 'restarted');
  await overwrite(cluster, seconds);
}

function followerOf(cluster: Cluster, leader: ClusterNode): ClusterNode {
  const follower = cluster.nodes.find(({ id }) => id !== leader.id);
  if (follower === undefined) throw new Error('there is no follower');
  return follower;
}

async function overwrite(cluster: Cluster, seconds: number): Promise<void> {
  const directory = path.join(cluster.directory, (await cluster.leader()).id);
  const most = { log: 0, all: 0 };
  const startMs = performance.now();
  let toldMs = 0;
  const look = (): void => {
    const [log, all] = [diskBytes(path.join(directory, 'log')), diskBytes(directory)];
    most.log = Math.max(most.log, log);
    most.all = Math.max(most.all, all);
    const nowMs = performance.now() - startMs;
    if (nowMs - toldMs < DISK_TELL_MS) return;
    toldMs = nowMs;
    process.stdout.write(
      `after ${(nowMs / 1000).toFixed(0)} s: log ${mebibytes(log)}, all ${mebibytes(all)}\n`,
    );
  };
  const looking = setInterval(look, Math.min(DISK_LOOK_MS, seconds * 100));
  print(`${seconds} s of overwrites of ${OVERWRITTEN} keys`, await writes(cluster, pause(seconds * 1000)));
  clearInterval(looking);
  look();
  process.stdout.write(
    `most on the leader's disk meanwhile: log ${mebibytes(most.log)}, all ${mebibytes(most.all)}\n`,
  );
  sizes(cluster, 'overwritten');
}

const options = new Command('npm run bench:storage --')
  .description('Snapshots, transfers and restarts of three nodes, and what writers notice of them.')
  .option('--keys <n>', 'how many are loaded', positive, 1_000_000)
  .option('--size <n>', 'bytes of a value', positive, 256)
  .option('--rounds <n>', 'of each measurement', positive, 3)
  .option('--seconds <n>', 'of overwrites at the end', positive, 600)
  .option('--dir <path>', 'directory for the data; on a real disk', DIRECTORY)
  .parse()
  .opts<Options>();
const cluster = await startCluster(3, options.dir);
try {
  await measure(cluster, options);
} finally {
  agent.destroy();
  await cluster.stop();
}
