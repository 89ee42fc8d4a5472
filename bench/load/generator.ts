/**
 * Shared by the load generators (`*-load.ts`). Each runs in its own process, reads its task from
 * the file that BENCH_LOAD names, and prints its result as one line of JSON.
 */

import { readFileSync } from 'node:fs';
import { z } from 'zod';
import { ALL_PEERS, withKey } from '../systems/systems.js';
import { randomKey, type RequestTemplate } from './workloads.js';

const request = z.object({
  method: z.enum(['GET', 'POST', 'PUT']),
  path: z.string(),
  body: z.string().exactOptional(),
});

const taskSchema = z.object({
  system: z.enum(['quorumkv', ...ALL_PEERS]),
  targets: z.array(z.string()),
  connections: z.number(),
  seconds: z.number(),
  rate: z.number().optional(),
  keys: z.number(),
  value: z.string(),
  readPercent: z.number(),
  keyEncoding: z.enum(['plain', 'base64']),
  /** Each with a placeholder for the key. */
  put: request,
  get: request,
});

/** `load.lua` gets the same fields as a Lua table. */
export type Task = z.infer<typeof taskSchema>;

export const resultSchema = z.object({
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

export function readTask(): Task {
  return taskSchema.parse(JSON.parse(readFileSync(process.env['BENCH_LOAD'] ?? '', 'utf8')));
}

/** A read or a write of a random key, in the mix of the workload. */
export function nextRequest(task: Task): RequestTemplate {
  return withKey(task, Math.random() * 100 < task.readPercent ? task.get : task.put, randomKey(task));
}

export function percentiles(latenciesMs: readonly number[]): { p50Ms: number; p99Ms: number } {
  const sorted = Float64Array.from(latenciesMs).sort();
  const quantile = (share: number): number => sorted[Math.floor((sorted.length - 1) * share)] ?? 0;
  return { p50Ms: quantile(0.5), p99Ms: quantile(0.99) };
}

export function printResult(result: z.input<typeof resultSchema>): void {
  process.stdout.write(`${JSON.stringify(result)}\n`);
}
