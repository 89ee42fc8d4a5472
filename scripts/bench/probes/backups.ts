/**
 * `npm run bench -- backups`: puts on a cluster with backups and on one without, in turns. With
 * `--outage`, the target is stopped under load instead, and the archive is verified afterwards.
 */

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Option } from 'commander';
import type { BackupsResponse } from '../../../api/backups.js';
import { PATHS } from '../../../api/paths.js';
import { originOf, runBenchmark, saveResults } from '../command.js';
import { preload, runLoad } from '../load/load.js';
import { benchCommand, positive } from '../load/options.js';
import { measure, warmUp } from '../load/runs.js';
import { randomValue, type Data } from '../load/workloads.js';
import { machine } from './machine.js';
import { heading, integer, mebibytes, tableHead, tableRow } from '../report/format.js';
import { medianOf } from '../report/spread.js';
import { ROOT, ask, quorumkv, startProduct, type Cluster } from '../../launcher/cluster.js';
import { BUCKET, startS3Server } from '../systems/seaweedfs.js';

interface BackupsOptions {
  readonly to: 'directory' | 's3';
  readonly outage?: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly connections: number;
  readonly keys: number;
  readonly size: number;
  readonly save: boolean;
  readonly dir: string;
  readonly limit: number;
}

interface StoppableTarget {
  /** The section `backups` of the configuration. */
  readonly settings: { readonly to: string; readonly s3?: object };
  /** The variables that `kv` needs for it. */
  readonly env: Readonly<Record<string, string>>;
  pause(): void;
  resume(): void;
  stop(): Promise<void>;
}

interface Setup {
  readonly options: BackupsOptions;
  readonly target: StoppableTarget;
  readonly data: Data;
  readonly signal: AbortSignal;
  /** Starts three nodes and loads the keys. They are stopped at the end. */
  readonly start: (settings: object) => Promise<Cluster>;
}

interface Result {
  readonly lines: readonly string[];
  readonly isGood: boolean;
}

const OUTAGE_SECONDS = 300;
const POLL_MS = 250;

function readOptions(): BackupsOptions {
  return benchCommand('bench -- backups', 'What automatic backups cost, and what a stopped target does.')
    .addOption(
      new Option('--to <target>', 's3 starts SeaweedFS, whose program weed must be on the PATH')
        .choices(['directory', 's3'])
        .default('directory'),
    )
    .addOption(
      new Option('--outage [seconds]', 'stop the target for this long under load')
        .preset(String(OUTAGE_SECONDS))
        .argParser(positive),
    )
    .option('--rounds <n>', 'turns of each cluster', positive, 5)
    .option('--seconds <n>', 'duration of a turn, and of the warm-up', positive, 10)
    .option('--connections <n>', 'keep-alive connections, each with one request at a time', positive, 64)
    .option('--keys <n>', 'number of keys, loaded first', positive, 100_000)
    .option('--size <n>', 'bytes of a value', positive, 256)
    .option('--no-save', 'does not change scripts/bench/results/')
    .option('--limit <minutes>', 'time limit', positive, 30)
    .parse()
    .opts<BackupsOptions>();
}

async function startTarget({ to, dir }: BackupsOptions): Promise<StoppableTarget> {
  mkdirSync(dir, { recursive: true });
  if (to === 's3') {
    const server = await startS3Server(dir);
    return { ...server, settings: { to: `s3://${BUCKET}/bench`, s3: server.settings } };
  }
  const parent = mkdtempSync(path.join(dir, 'backups-'));
  const [here, away] = [path.join(parent, 'archive'), path.join(parent, 'away')];
  return {
    settings: { to: here },
    env: {},
    pause: () => renameSync(here, away),
    resume: () => renameSync(away, here),
    stop: () => rm(parent, { recursive: true, force: true }),
  };
}

async function readStatus(cluster: Cluster): Promise<BackupsResponse | undefined> {
  const { ok, text } = await ask(await cluster.leader(), PATHS.backups);
  return ok ? (JSON.parse(text) as BackupsResponse) : undefined;
}

/** Waits until all that is committed now is archived; resolves with that revision. */
async function waitUntilArchived(one: Cluster, signal: AbortSignal): Promise<number> {
  const { text } = await ask(await one.leader(), PATHS.status);
  const { commitIndex } = JSON.parse(text) as { readonly commitIndex: number };
  while (((await readStatus(one))?.archivedRevision ?? 0) < commitIndex)
    await delay(POLL_MS, undefined, { signal });
  return commitIndex;
}

async function compareRates({ options, target, data, signal, start }: Setup): Promise<Result> {
  const { rounds, seconds, connections } = options;
  const plain = await start({});
  const backed = await start({ backups: target.settings });
  const plan = { workload: 'put', data, connections, seconds, target: 'leader' } as const;
  for (const one of [plain, backed]) await warmUp(one, plan, signal);
  const lines = tableHead(['round', 'puts/s without', 'with backups', 'ratio', 'p99 ms without', 'with']);
  console.log(lines.join('\n'));
  const ratios: number[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    // What is left to archive must not slow the other cluster.
    await waitUntilArchived(backed, signal);
    const { measured: off } = await measure(plain, [backed], plan, signal);
    const { measured: on } = await measure(backed, [plain], plan, signal);
    const [offRate, onRate] = [off.requests / off.seconds, on.requests / on.seconds];
    ratios.push(onRate / offRate);
    const tails = [off.p99Ms.toFixed(1), on.p99Ms.toFixed(1)];
    lines.push(tableRow([round, integer(offRate), integer(onRate), (onRate / offRate).toFixed(2), ...tails]));
    console.log(lines.at(-1));
  }
  const verdict = await verify(target, await waitUntilArchived(backed, signal));
  const summary = `With backups, puts keep ${medianOf(ratios).toFixed(2)} of their rate (median).`;
  return { lines: [...lines, '', summary, ...verdict.lines], isGood: verdict.isGood };
}

async function surviveOutage({ options, target, data, signal, start }: Setup): Promise<Result> {
  const { outage = OUTAGE_SECONDS, seconds, connections } = options;
  const one = await start({ backups: target.settings });
  await warmUp(one, { data, workload: 'put', seconds }, signal);
  await waitUntilArchived(one, signal);
  const lines = tableHead(['target', 'seconds', 'puts/s', 'p99 ms', 'failed', 'backups', 'backlog MiB']);
  console.log(lines.join('\n'));
  let failed = 0;
  const runPhase = async (name: string, duration: number): Promise<void> => {
    const targets = [await one.leader()];
    const load = { data, targets, connections, seconds: duration, errorsMax: Infinity };
    const measured = await runLoad({ ...load, workload: 'put' }, signal);
    const status = await readStatus(one);
    failed += measured.errors;
    const figures = [
      integer(measured.requests / measured.seconds),
      measured.p99Ms.toFixed(1),
      measured.errors,
    ];
    lines.push(
      tableRow([name, duration, ...figures, status?.state ?? '?', mebibytes(status?.backlogBytes ?? 0)]),
    );
    console.log(lines.at(-1));
  };
  await runPhase('running', seconds);
  target.pause();
  await runPhase('stopped', outage);
  target.resume();
  const resumedMs = performance.now();
  const caughtUp = waitUntilArchived(one, signal).then(() => (performance.now() - resumedMs) / 1000);
  const [catchUpSeconds] = await Promise.all([caughtUp, runPhase('back', seconds)]);
  const verdict = await verify(target, await waitUntilArchived(one, signal));
  const summary = `${failed} requests failed. The changes of the outage were archived ${catchUpSeconds.toFixed(1)} s after its end.`;
  return { lines: [...lines, '', summary, ...verdict.lines], isGood: failed === 0 && verdict.isGood };
}

interface Verdict {
  readonly segments: number;
  readonly problems: readonly string[];
  readonly spans: readonly { readonly to: { readonly revision: number } }[];
}

/** By `kv backups verify`, which reads every object. */
async function verify({ settings, env }: StoppableTarget, revision: number): Promise<Result> {
  const args = [path.join(ROOT, 'bin/kv.js'), 'backups', 'verify', '--from', settings.to, '--json'];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { env }).catch(
    (error: unknown) => error as { readonly stdout: string; readonly stderr: string },
  );
  if (stdout === '') throw new Error(stderr);
  const { segments, problems, spans } = JSON.parse(stdout) as Verdict;
  const isGood = problems.length === 0 && spans.length === 1 && (spans[0]?.to.revision ?? 0) >= revision;
  const line = isGood
    ? `The archive has no gap: ${integer(segments)} intact segments reach revision ${revision}.`
    : `The archive does not reach revision ${revision} without a gap: ${problems.join('; ')}`;
  return { lines: [line], isGood };
}

async function main(options: BackupsOptions, signal: AbortSignal): Promise<number> {
  const { keys, size, connections, dir, outage, to } = options;
  const data = { keys, value: randomValue(size) };
  const target = await startTarget(options);
  const running: Cluster[] = [];
  const start = async (settings: object): Promise<Cluster> => {
    const one = await startProduct(quorumkv(undefined, settings), 3, dir, signal);
    running.push(one);
    await preload(await one.leader(), data, signal);
    return one;
  };
  try {
    const setup = { options, target, data, signal, start };
    const { lines, isGood } = await (outage === undefined ? compareRates(setup) : surviveOutage(setup));
    console.log(lines.slice(lines.indexOf('')).join('\n'));
    const origin = originOf('bench -- backups', machine('wrk', false));
    const text = [
      ...heading(outage === undefined ? '# Puts with backups' : '# A stopped target of backups', origin),
      `Three nodes with their defaults; ${connections} connections to the leader; ${integer(keys)} keys of ${size} B.`,
      `The target is ${to === 's3' ? 'SeaweedFS' : 'a directory'} on the same machine.`,
      '',
      ...lines,
      '',
    ].join('\n');
    const name = `backups-${outage === undefined ? '' : 'outage-'}${to}`;
    if (options.save) saveResults(name, text, { ...origin, lines });
    return isGood ? 0 : 1;
  } finally {
    for (const cluster of running) await cluster.stop();
    await target.stop();
  }
}

const options = readOptions();
await runBenchmark(options.limit, (signal) => main(options, signal));
