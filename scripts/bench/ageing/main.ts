/**
 * `npm run bench -- ageing`: what a quiet cluster and its client keep over time. Three nodes have
 * TLS, users, encryption and backups, and are scraped. In the middle third, a follower is down.
 */

import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { KVClientOptions } from 'quorumkv-client';
import { PATHS } from '../../../api/paths.js';
import { type Cluster, type ClusterNode, ROOT, startProduct } from '../../launcher/cluster.js';
import { Subprocess } from '../../launcher/subprocess.js';
import { runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { diskBytes } from '../probes/processes.js';
import { Authority, secureQuorumkv } from '../systems/secured.js';
import type { Outcome, Request } from './program.js';
import {
  formatSample,
  measureDisk,
  measureProcess,
  PROBE_ARGUMENTS,
  type Sample,
  SAMPLES_HEAD,
} from './samples.js';
import { formatLateGrowth, judgeRun } from './verdicts.js';

const PREFIX = 'app/';
/**
 * They fall on the thirds and the quarters of the run. They are few, since their collections also
 * free garbage that a node would have kept for longer.
 */
const SAMPLES = 12;
const ROUNDS_PER_SCRAPE = 15;
const SPARE_MINUTES = 30;
/** The certificates of `Authority` last a day. */
const MINUTES_MAX = 23 * 60;

/** The process of `program.ts`. */
class Program {
  readonly process: Subprocess;
  #onAnswer: ((line: string | undefined) => void) | undefined;

  constructor(options: KVClientOptions, directory: string) {
    const file = path.join(import.meta.dirname, 'program.js');
    this.process = new Subprocess([process.execPath, ...PROBE_ARGUMENTS, file], {
      cwd: directory,
      env: { CLIENT_OPTIONS: JSON.stringify(options), PREFIX },
      onLine: (line, stream) =>
        stream === 'stdout' ? this.#onAnswer?.(line) : console.log(`program: ${line}`),
    });
    // A broken pipe means that the program has ended, which `ask` reports.
    this.process.child.stdin?.on('error', () => undefined);
    void this.process.ended.then(() => this.#onAnswer?.(undefined));
  }

  async ask(request: Request): Promise<Outcome> {
    const line = await new Promise<string | undefined>((resolve) => {
      this.#onAnswer = resolve;
      if (this.process.isRunning) this.process.child.stdin?.write(`${request}\n`);
      else resolve(undefined);
    });
    if (line === undefined) throw new Error(`the program ended with ${this.process.state}`);
    return JSON.parse(line) as Outcome;
  }
}

interface Setup {
  readonly system: ReturnType<typeof secureQuorumkv>;
  readonly cluster: Cluster;
  readonly program: Program;
  readonly archive: string;
}

/** The processes and files are removed when this process ends. */
async function setUp(parent: string, signal: AbortSignal): Promise<Setup> {
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(path.resolve(parent, 'ageing-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  const archive = path.join(folder, 'archive');
  mkdirSync(archive);
  const keyFile = path.join(folder, 'storage.key');
  writeFileSync(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
  const server = [...PROBE_ARGUMENTS, path.join(ROOT, 'bin/kv-server.js')];
  const settings = { storage: { encryption: { keyFile } }, backups: { to: archive } };
  const system = secureQuorumkv(new Authority(folder), server, settings);
  const cluster = await startProduct(system.product, 3, folder, signal);
  const program = new Program(await system.createUser(cluster, PREFIX), cluster.directory);
  return { system, cluster, program, archive };
}

async function takeSamples(
  { cluster, program, archive }: Setup,
  nodes: readonly ClusterNode[],
  round: number,
): Promise<Sample[]> {
  const leader = await cluster.leader();
  const samples: Sample[] = [];
  for (const node of nodes) {
    const dataDir = path.join(cluster.directory, node.id);
    const figures = {
      ...(await measureProcess(node.process, cluster.directory)),
      ...measureDisk(dataDir, `${dataDir}.log`),
    };
    samples.push({ round, name: node.id, role: node === leader ? 'leader' : 'follower', figures });
  }
  return [
    ...samples,
    { round, name: 'program', figures: await measureProcess(program.process, cluster.directory) },
    { round, name: 'archive', figures: { backups: diskBytes(archive) } },
  ];
}

async function scrape({ system }: Setup, node: ClusterNode): Promise<void> {
  const { ok, text } = await system.ask(node, PATHS.metrics);
  if (!ok) console.log(`${node.id} could not be scraped: ${text}`);
}

/** Everything follows the count of rounds, so a busy machine does the same work, only later. */
async function runRounds(
  setup: Setup,
  rounds: number,
  roundMs: number,
  signal: AbortSignal,
): Promise<Sample[]> {
  const { cluster, program } = setup;
  const samples: Sample[] = [];
  const startMs = performance.now();
  let down: ClusterNode | undefined;
  for (let round = 1; round <= rounds; round += 1) {
    await delay(Math.max(0, startMs + round * roundMs - performance.now()), undefined, { signal });
    await program.ask('round');
    const nodes = cluster.nodes.filter((node) => node !== down);
    if (round % ROUNDS_PER_SCRAPE === 0) await Promise.all(nodes.map((node) => scrape(setup, node)));
    if (round === 1 || round % (rounds / SAMPLES) === 0) {
      const taken = await takeSamples(setup, nodes, round);
      samples.push(...taken);
      console.log(taken.map(formatSample).join('\n'));
    }
    if (round === rounds / 3) {
      const leader = await cluster.leader();
      down = nodes.find((node) => node !== leader);
      if (down !== undefined) await cluster.kill(down);
    } else if (round === (2 * rounds) / 3 && down !== undefined) {
      await cluster.restart(down);
      down = undefined;
    }
  }
  return samples;
}

const command = benchCommand(
  'bench -- ageing',
  'Measures what a quiet cluster and its client keep over time.',
)
  .option('--minutes <n>', 'length of the run, at one write and twenty reads a second', positive, 120)
  .option('--speed <n>', 'makes the same calls in a time that is this many times shorter', positive, 1)
  .parse();
const { minutes, speed, dir } = command.opts<{ minutes: number; speed: number; dir: string }>();
if (minutes > MINUTES_MAX)
  command.error(`error: --minutes may be ${MINUTES_MAX} at most, since the certificates last a day`);

await runBenchmark(minutes + SPARE_MINUTES, async (signal) => {
  const rounds = minutes * 60;
  const setup = await setUp(dir, signal);
  try {
    console.log(
      `${minutes} minutes at speed ${speed}, on Node.js ${process.versions.node}, from ${new Date().toISOString()}.`,
    );
    console.log(
      [
        "Sizes are in KiB. A node's buffers include its whole row cache, which is resident only once used.",
        '',
        ...SAMPLES_HEAD,
      ].join('\n'),
    );
    const samples = await runRounds(setup, rounds, 1000 / speed, signal);
    console.log(`\nThe rounds ended at ${new Date().toISOString()}.`);
    console.log(['', ...formatLateGrowth(samples, rounds), ''].join('\n'));
    const verdicts = judgeRun(samples, rounds, await setup.program.ask('check'));
    for (const { isMet, text } of verdicts) console.log(`${isMet ? 'ok' : 'FAILED'}: ${text}`);
    return verdicts.every(({ isMet }) => isMet) ? 0 : 1;
  } finally {
    await setup.program.process.kill();
    await setup.cluster.stop();
  }
});
