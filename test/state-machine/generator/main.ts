/** `npm run fuzz:machine`: runs the generator with new seeds, or shows the log of one. */

import { randomInt } from 'node:crypto';
import { Command, InvalidArgumentError } from 'commander';
import { compareWithRelease, loadRelease } from './earlier-release.js';
import { Run } from './run.js';

function parseNumber(text: string): number {
  if (!(Number(text) > 0)) throw new InvalidArgumentError('a number above 0 is needed');
  return Number(text);
}

function shorten(_name: string, value: unknown): unknown {
  const { type, data } = (value ?? {}) as { type?: string; data: number[] };
  const text = type === 'Buffer' ? Buffer.from(data).toString() : value;
  return typeof text === 'string'
    ? text.replace(/(.|\\u0001)\1{20,}/g, (all, one: string) => `${one}×${all.length}`)
    : text;
}

const options = new Command('fuzz:machine')
  .description('Random commands to replicas of the state machine, which must neither throw nor differ.')
  .option('--minutes <n>', 'for how long to try new seeds', parseNumber, 1)
  .option('--seed <n>', 'replays one seed, and prints its log', parseNumber)
  .option('--against <clone>', 'also compares with a built clone of an earlier release, in its formats')
  .parse()
  .opts<{ minutes: number; seed?: number; against?: string }>();

const release = options.against === undefined ? undefined : await loadRelease(options.against);
const endMs = performance.now() + options.minutes * 60_000;
const faults = new Set<string>();
let [seeds, entries, failed] = [0, 0, 0];
do {
  const seed = options.seed ?? randomInt(1, 2 ** 31);
  const run = new Run(seed, release?.STATE_FORMAT);
  try {
    run.check();
    if (release !== undefined) compareWithRelease(run, release);
  } catch (error) {
    const { message, stack = '' } = error as Error;
    const kind = `${message.split(':')[0]} ${stack.split('\n').slice(1, 4).join()}`;
    if (!faults.has(kind)) console.error(`--seed ${seed}, after ${run.log.length} entries: ${stack}`);
    faults.add(kind);
    failed += 1;
  }
  if (options.seed !== undefined)
    for (const { index, stampMs, commands } of run.log)
      console.log(
        index,
        stampMs,
        JSON.stringify([commands.slice(0, 4), run.results[index - 1]?.slice(0, 4)], shorten),
      );
  seeds += 1;
  entries += run.log.length;
} while (options.seed === undefined && performance.now() < endMs);
console.log(`${seeds} seeds, ${entries} entries, ${failed} failed`);
process.exitCode = Number(failed > 0);
