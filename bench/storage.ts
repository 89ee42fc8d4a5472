/**
 * `npm run bench -- storage`: loads a cluster of three and measures small writes from 16
 * connections, alternating between idle periods, creating a snapshot, and sending one to a node
 * with an empty disk. Then measures a restart, and the disk usage while overwriting 1,000 keys.
 */

import { rmSync } from 'node:fs';
import { Agent, request } from 'node:http';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { PATHS } from '../api/paths.js';
import type { Cluster, ClusterNode } from './systems/cluster.js';
import { startCluster } from './systems/cluster.js';
import { preload } from './load/load.js';
import { benchCommand, positive } from './load/options.js';
import { percentiles } from './load/generator.js';
import { diskBytes, peakBytes, processUse, resetPeak } from './probes/processes.js';
import { medianOf } from './report/compare.js';
import { getSystem } from './systems/systems.js';
import { randomValue } from './load/workloads.js';

const CONNECTIONS = 16;
const VALUE = 'v'.repeat(256);
const OVERWRITTEN = 1000;
const QUIET_MS = 10_000;
const DISK_SAMPLE_MS = 5000;
const DISK_REPORT_MS = 60_000;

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

/** Resolves when the snapshot is complete; the server responds with 202 while it is in progress. */
async function createSnapshot(node: ClusterNode): Promise<void> {
  while ((await post(node, PATHS.snapshot, undefined)).status === 202);
}

interface Figures {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly failed: number;
}

/** Overwrites a few keys on the leader with 16 connections, until the promise settles. */
async function measureWrites(cluster: Cluster, until: Promise<unknown>): Promise<Figures> {
  const node = await cluster.leader();
  const latenciesMs: number[] = [];
  let failed = 0;
  let isRunning = true;
  void until.finally(() => (isRunning = false));
  const startMs = performance.now();
  const work = async (_: unknown, worker: number): Promise<void> => {
    for (let at = worker; isRunning; at += CONNECTIONS) {
      const sentMs = performance.now();
      const { status, text } = await post(node, PATHS.set, { key: `hot${at % OVERWRITTEN}`, value: VALUE });
      if (status === 200) latenciesMs.push(performance.now() - sentMs);
      else {
        failed += 1;
        if (failed === 1) console.log(`first failed write of the period below: ${text}`);
      }
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, work));
  await until;
  const seconds = (performance.now() - startMs) / 1000;
  return { perSecond: latenciesMs.length / seconds, ...percentiles(latenciesMs), failed };
}

const mebibytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(0)} MiB`;

const pidOf = (node: ClusterNode): number => node.process.pid ?? 0;

function print(what: string, { perSecond, p50Ms, p99Ms, failed }: Figures): void {
  console.log(
    `${what}: ${perSecond.toFixed(0)} writes/s, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms, ${failed} failed`,
  );
}

/** Alternates between idle periods and periods with `work`, and compares their median p99. */
async function compareWithIdle(
  what: string,
  rounds: number,
  cluster: Cluster,
  work: (leader: ClusterNode) => Promise<unknown>,
): Promise<void> {
  const p99s: { quiet: number; busy: number }[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    const quiet = await measureWrites(cluster, delay(QUIET_MS));
    print(`quiet, round ${round}`, quiet);
    const leader = await cluster.leader();
    resetPeak(pidOf(leader));
    const busy = await measureWrites(cluster, work(leader));
    print(`${what}, round ${round}`, busy);
    console.log(`the leader's memory, at most: ${mebibytes(peakBytes(pidOf(leader)))}`);
    p99s.push({ quiet: quiet.p99Ms, busy: busy.p99Ms });
  }
  const quietMs = medianOf(p99s.map(({ quiet }) => quiet));
  const busyMs = medianOf(p99s.map(({ busy }) => busy));
  console.log(
    `${what}: p99 ${busyMs.toFixed(1)} ms, quiet ${quietMs.toFixed(1)} ms (medians of ${rounds}): ${(busyMs / quietMs).toFixed(2)} times`,
  );
}

function printSizes(cluster: Cluster, what: string): void {
  for (const node of cluster.nodes) {
    const of = (part: string): string => mebibytes(diskBytes(path.join(cluster.directory, node.id, part)));
    console.log(
      `${what}: ${node.id} resident ${mebibytes(processUse(pidOf(node)).residentBytes)}, log ${of('log')}, state ${of('state')}, snapshots ${of('snapshots')}`,
    );
  }
}

async function timed<T>(what: string, work: () => Promise<T>): Promise<T> {
  const startMs = performance.now();
  const result = await work();
  console.log(`${what}: ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
  return result;
}

/** Waits until a node has every key again, read from its own state. */
async function waitUntilReady(node: ClusterNode): Promise<void> {
  for (;;) {
    const { status } = await fetch(`http://${node.http}${PATHS.readyz}`).catch(() => ({ status: 0 }));
    if (status === 200) return;
    await delay(50);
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
    preload(getSystem('quorumkv'), first, data, new AbortController().signal),
  );
  printSizes(cluster, 'loaded');
  await timed('one snapshot', () => createSnapshot(first));
  await compareWithIdle('while a snapshot is made', rounds, cluster, createSnapshot);
  await compareWithIdle('while one is sent and restored', rounds, cluster, async (leader) => {
    const follower = followerOf(cluster, leader);
    await cluster.kill(follower);
    rmSync(path.join(cluster.directory, follower.id), { recursive: true, force: true });
    await timed('full transfer to an empty disk', async () => {
      await cluster.restart(follower);
      await waitUntilReady(follower);
    });
    console.log(`the follower's memory, at most: ${mebibytes(peakBytes(pidOf(follower)))}`);
  });
  const follower = followerOf(cluster, await cluster.leader());
  await cluster.kill(follower);
  await timed('restart to ready', () => cluster.restart(follower));
  printSizes(cluster, 'restarted');
  await overwrite(cluster, seconds);
}

function followerOf(cluster: Cluster, leader: ClusterNode): ClusterNode {
  const follower = cluster.nodes.find(({ id }) => id !== leader.id);
  if (follower === undefined) throw new Error('there is no follower');
  return follower;
}

async function overwrite(cluster: Cluster, seconds: number): Promise<void> {
  const directory = path.join(cluster.directory, (await cluster.leader()).id);
  const peak = { log: 0, all: 0 };
  const startMs = performance.now();
  let reportedMs = 0;
  const sample = (): void => {
    const [log, all] = [diskBytes(path.join(directory, 'log')), diskBytes(directory)];
    peak.log = Math.max(peak.log, log);
    peak.all = Math.max(peak.all, all);
    const nowMs = performance.now() - startMs;
    if (nowMs - reportedMs < DISK_REPORT_MS) return;
    reportedMs = nowMs;
    console.log(`after ${(nowMs / 1000).toFixed(0)} s: log ${mebibytes(log)}, all ${mebibytes(all)}`);
  };
  const timer = setInterval(sample, Math.min(DISK_SAMPLE_MS, seconds * 100));
  print(
    `${seconds} s of overwrites of ${OVERWRITTEN} keys`,
    await measureWrites(cluster, delay(seconds * 1000)),
  );
  clearInterval(timer);
  sample();
  console.log(`peak disk usage of the leader: log ${mebibytes(peak.log)}, all ${mebibytes(peak.all)}`);
  printSizes(cluster, 'overwritten');
}

const description = 'Snapshots, transfers and restarts of three nodes, and their effect on writes.';
const options = benchCommand('bench -- storage', description)
  .option('--keys <n>', 'number of keys, loaded first', positive, 1_000_000)
  .option('--size <n>', 'bytes of a value', positive, 256)
  .option('--rounds <n>', 'runs of each kind', positive, 3)
  .option('--seconds <n>', 'duration of the overwrites at the end', positive, 600)
  .parse()
  .opts<Options>();
const cluster = await startCluster(3, options.dir);
try {
  await measure(cluster, options);
} finally {
  agent.destroy();
  await cluster.stop();
}
