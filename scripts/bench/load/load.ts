/**
 * Generates load on a cluster: by `wrk` for HTTP, and by `sdk-load.ts` for the SDK. A run counts
 * only if its writes were applied, and its reads have returned their values.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { KVClient } from 'quorumkv-client';
import { z } from 'zod';
import { PATHS } from '../../../api/paths.js';
import { ROOT, type NodeAddresses } from '../../launcher/cluster.js';
import { runProgram } from '../command.js';
import { isPut, keyAt, randomKey, type Data, type Workload } from './workloads.js';

type Target = Pick<NodeAddresses, 'http'>;

export interface Load {
  readonly workload: Workload;
  readonly data: Data;
  /** The connections are distributed over them. */
  readonly targets: readonly Target[];
  /** Persistent, with one request at a time each; for the SDK: concurrent calls. */
  readonly connections: number;
  readonly seconds: number;
  /** Number of requests that may fail, for example during a change of leaders; default: none. */
  readonly errorsMax?: number;
}

const resultSchema = z.object({
  requests: z.number(),
  /** Sent before the measurement; they used CPU time, too. */
  warmUpRequests: z.number().default(0),
  seconds: z.number().positive(),
  p50Ms: z.number(),
  p99Ms: z.number(),
  /** Broken connections, missing responses, and wrong responses. */
  errors: z.number(),
  /** The size of all responses, including headers. */
  bytes: z.number(),
});

export type Measured = z.infer<typeof resultSchema>;

const PRELOAD_WRITERS = 8;
const PRELOAD_KEYS_MAX = 500;
const PRELOAD_BYTES_MAX = 2 ** 19;
const PRELOAD_TIMEOUT_MS = 300_000;
/** Number of keys whose values are checked after each run. */
const SAMPLE_SIZE = 32;
/** A node that is no longer the leader applies the writes slightly later. */
const APPLIED_TIMEOUT_MS = 2000;
const APPLIED_POLL_MS = 100;

/** Sets every key, in transactions. `createValue` replaces the one value of the data. */
export async function preload(
  target: Target,
  { keys, value }: Data,
  signal: AbortSignal,
  createValue = (): string => value,
): Promise<void> {
  const kv = new KVClient({ endpoints: target.http, timeoutMs: PRELOAD_TIMEOUT_MS });
  const step = Math.max(1, Math.min(PRELOAD_KEYS_MAX, Math.floor(PRELOAD_BYTES_MAX / value.length)));
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const txn = kv.atomic();
      for (const end = Math.min(keys, next + step); next < end; next += 1)
        txn.set(keyAt(next), createValue());
      await txn.commit({ signal });
    }
  };
  await Promise.all(Array.from({ length: PRELOAD_WRITERS }, write)).finally(() => kv.close());
}

/** Runs one load and returns its measurements. `signal` cancels it with an error. */
export async function runLoad(load: Load, signal: AbortSignal): Promise<Measured> {
  const { workload, data, errorsMax = 0 } = load;
  const [target] = load.targets;
  if (target === undefined) throw new Error('there is no target');
  const appliedBefore = await countApplied(target);
  const measured = await generate(load, signal);
  const { requests, errors, bytes } = measured;
  const answered = Math.max(0, requests - errors);
  if (errors > errorsMax)
    throw new Error(`${workload}: ${errors} of ${requests} requests had no answer, or a wrong one`);
  if (isPut(workload)) await checkApplied(target, appliedBefore, answered);
  else if (bytes < answered * data.value.length)
    throw new Error(`${workload}: ${bytes} bytes of answers do not hold the values of ${requests} requests`);
  await checkSample(target, data);
  return measured;
}

/** By a metric, since concurrent writes may share a revision. */
async function countApplied({ http }: Target): Promise<number> {
  const text = await (await fetch(`http://${http}${PATHS.metrics}`)).text();
  const count = /^kv_commands_applied_total (\d+)$/m.exec(text)?.[1];
  if (count === undefined) throw new Error('the metric kv_commands_applied_total is missing');
  return Number(count);
}

async function checkApplied(target: Target, before: number, answered: number): Promise<void> {
  const endMs = performance.now() + APPLIED_TIMEOUT_MS;
  for (;;) {
    const applied = (await countApplied(target)) - before;
    if (applied >= answered) return;
    if (performance.now() > endMs)
      throw new Error(`${answered} writes were answered, but only ${applied} were applied`);
    await delay(APPLIED_POLL_MS);
  }
}

async function checkSample({ http }: Target, { keys, value }: Data): Promise<void> {
  const kv = new KVClient({ endpoints: http, autoPipeline: false });
  try {
    for (let count = 0; count < SAMPLE_SIZE; count += 1) {
      const key = randomKey(keys);
      if ((await kv.get(key)) !== value) throw new Error(`${key} has a wrong value`);
    }
  } finally {
    await kv.close();
  }
}

async function generate(load: Load, signal: AbortSignal): Promise<Measured> {
  const directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-load-'));
  try {
    const valueFile = path.join(directory, 'value');
    writeFileSync(valueFile, load.data.value);
    let lastLine = '';
    await runProgram(generatorCommand(load, valueFile), {}, signal, (line) => (lastLine = line));
    return resultSchema.parse(JSON.parse(lastLine));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function generatorCommand(
  { workload, data, targets, connections, seconds }: Load,
  valueFile: string,
): string[] {
  const addresses = targets.map(({ http }) => http);
  const task = [workload, String(data.keys), valueFile, ...addresses];
  if (workload.startsWith('sdk-')) {
    const program = path.join(import.meta.dirname, 'sdk-load.js');
    return [process.execPath, program, String(connections), String(seconds), ...task];
  }
  return [
    ...['wrk', '--threads', String(Math.min(targets.length, connections))],
    ...['--connections', String(connections), '--duration', `${seconds}s`, '--timeout', '10s'],
    ...[
      '--script',
      path.join(ROOT, 'scripts/bench/load/wrk.lua'),
      `http://${addresses[0] ?? ''}`,
      '--',
      ...task,
    ],
  ];
}
