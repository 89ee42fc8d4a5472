/** The options that the benchmark commands share, and those of `npm run bench`. */

import path from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { ROOT } from '../systems/cluster.js';
import { ALL_PEERS, PEERS, type PeerName, type SystemName } from '../systems/systems.js';
import { WORKLOADS, type Workload } from './workloads.js';

export interface ReportOptions {
  readonly peer?: PeerName;
  readonly save: boolean;
  readonly dir: string;
  /** In minutes. */
  readonly limit: number;
}

export interface Options extends ReportOptions {
  readonly workloads: readonly Workload[];
  readonly connections: readonly number[];
  readonly sizes: readonly number[];
  readonly keys: number;
  readonly nodes: number;
  readonly target: 'leader' | 'all';
  readonly seconds: number;
  readonly warmUp: number;
  readonly beside?: number;
  readonly rounds: number;
  readonly profile?: string;
  readonly cache?: string;
}

/** The median of fewer rounds is not reliable. */
const ROUNDS_WITH_PEER = 5;

export function positive(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError('It must be a whole number from 1 up.');
  return Number(text);
}

export function oneOf<T extends string>(choices: readonly T[]): (text: string) => T {
  return (text) => {
    const choice = choices.find((name) => name === text);
    if (choice === undefined) throw new InvalidArgumentError(`Allowed choices are ${choices.join(', ')}.`);
    return choice;
  };
}

export function listOf<T>(parse: (text: string) => T): (text: string) => T[] {
  return (text) => text.split(',').map(parse);
}

export const targetOption = (): Option =>
  new Option('--target <who>', 'the leader only, or all nodes evenly')
    .choices(['leader', 'all'])
    .default('leader');

export function benchCommand(script: string, description: string): Command {
  return new Command(script.includes('--') ? `npm run ${script}` : `npm run ${script} --`)
    .description(description)
    .option('--dir <path>', 'directory for the data; on a real disk', path.join(ROOT, 'data'));
}

/** A command with the `ReportOptions`: it can compare with a peer, and saves its results. */
export function reportCommand(
  script: string,
  description: string,
  limitMinutes: number,
  peers: readonly PeerName[] = PEERS,
): Command {
  return benchCommand(script, description)
    .addOption(new Option('--peer <name>', 'also measures this system').choices(peers))
    .option('--no-save', 'does not change bench/results/')
    .option('--limit <minutes>', 'time limit', positive, limitMinutes);
}

export const systemsToMeasure = (peer: PeerName | undefined): SystemName[] =>
  peer === undefined ? ['quorumkv'] : ['quorumkv', peer];

export function parseOptions(args: readonly string[]): Options {
  const description = 'Measures a fresh cluster on this machine: shipped defaults, real disk, fsync on.';
  const given = reportCommand('bench', description, 120, ALL_PEERS)
    .option('--workloads <list>', `any of ${WORKLOADS.join(', ')}`, listOf(oneOf(WORKLOADS)), [
      'put',
      'get',
      'mix',
    ])
    .option(
      '--connections <list>',
      'keep-alive connections, each with one request at a time',
      listOf(positive),
      [1, 64, 256],
    )
    .option('--sizes <list>', 'bytes of a value', listOf(positive), [256])
    .option('--keys <n>', 'number of keys, loaded first', positive, 100_000)
    .option('--nodes <n>', 'number of nodes', positive, 3)
    .addOption(targetOption())
    .option('--seconds <n>', 'how long each run takes', positive, 3)
    .option('--warm-up <n>', 'seconds of warm-up for each workload', positive, 30)
    .option('--beside <bytes>', 'during each run, also puts values of this size, one at a time', positive)
    .option('--rounds <n>', `runs of each kind; default: 1, with a peer ${ROUNDS_WITH_PEER}`, positive)
    .option('--cache <size>', 'limits.cacheBytes of quorumkv, to measure a state that exceeds it')
    .option('--profile <directory>', 'writes CPU profiles of the leader and of a follower there')
    .parse(args, { from: 'user' })
    .opts<Omit<Options, 'rounds'> & { rounds?: number }>();
  return { ...given, rounds: given.rounds ?? (given.peer === undefined ? 1 : ROUNDS_WITH_PEER) };
}
