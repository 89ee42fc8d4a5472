/**
 * Generates load on a cluster: with `wrk` if installed, which uses the least CPU time, otherwise
 * with autocannon; with `socket-load.ts` if a peer doesn't speak HTTP; with `sdk-load.ts` for the
 * SDK. Wrong responses are errors and don't count.
 */

import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, request as httpRequest } from 'node:http';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { z } from 'zod';
import { ROOT, type ClusterNode } from '../systems/cluster.js';
import { Connection } from '../systems/connection.js';
import { withKey, getSystem, type PeerName, type System } from '../systems/systems.js';
import {
  READ_PERCENT,
  keyAt,
  randomKey,
  randomValue,
  type Data,
  type RequestTemplate,
  type Workload,
} from './workloads.js';
import { resultSchema, type Task } from './generator.js';

export type Tool = 'wrk' | 'autocannon' | 'bench/load/socket-load.ts';

export interface Load {
  readonly system: System;
  readonly workload: Workload;
  readonly data: Data;
  /** The connections are distributed over them. */
  readonly targets: readonly ClusterNode[];
  /** Persistent, with one request at a time each; for the SDK: concurrent calls. */
  readonly connections: number;
  readonly seconds: number;
  /** Requests per second. Without it, each connection sends as soon as it has a response. */
  readonly rate?: number;
  /** Number of requests that may fail, for example during a change of leaders; default: none. */
  readonly errorsMax?: number;
}

type Result = z.infer<typeof resultSchema>;

export type Measured = Omit<Result, 'bytes'>;

const PRELOAD_CONNECTIONS = 8;
/** Number of keys whose values are checked before and after each run. */
const SAMPLE_SIZE = 32;
const SEND_TIMEOUT_MS = 30_000;
/**
 * Requests that are not measured (loading, checking values) are retried, for example after a change
 * of leaders.
 */
const ATTEMPTS = 10;
const ATTEMPT_PAUSE_MS = 500;
/** A node that is no longer the leader applies the writes slightly later. */
const APPLIED_TIMEOUT_MS = 2000;
const APPLIED_POLL_MS = 100;

export function loadTool(peer?: PeerName): Tool {
  if (peer !== undefined && getSystem(peer).protocol !== undefined) return 'bench/load/socket-load.ts';
  return spawnSync('wrk', ['-v'], { stdio: 'ignore' }).error === undefined ? 'wrk' : 'autocannon';
}

/** Sets every key. `signal` cancels it with an error. */
export async function preload(
  system: System,
  target: ClusterNode,
  data: Data,
  signal: AbortSignal,
): Promise<void> {
  const senders = await Promise.all(
    Array.from({ length: PRELOAD_CONNECTIONS }, () => openSender(system, target)),
  );
  // At most half a MiB per request.
  const step = Math.max(1, Math.min(system.loadMax, Math.floor(2 ** 19 / data.value.length)));
  let next = 0;
  const worker = async (sender: Sender): Promise<void> => {
    while (next < data.keys) {
      const first = next;
      next = Math.min(data.keys, first + step);
      await sendWithRetries(sender, system.load(first, next, data), signal);
    }
  };
  try {
    await Promise.all(senders.map(worker));
  } finally {
    for (const sender of senders) sender.close();
  }
}

type Sender = Pick<Connection, 'send' | 'close'>;

async function openSender({ protocol }: System, target: ClusterNode): Promise<Sender> {
  if (protocol !== undefined) return Connection.open(target.http, protocol());
  const agent = new Agent({ keepAlive: true });
  return { send: (request) => send(target, agent, request), close: () => agent.destroy() };
}

/** A response other than 200. */
class StatusError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** 429: the servers are temporarily overloaded. */
const isRetryable = (status: number): boolean => status >= 500 || status === 429;

async function sendWithRetries(
  sender: Sender,
  request: RequestTemplate,
  signal: AbortSignal,
): Promise<string> {
  for (let attempt = 1; ; attempt += 1) {
    signal.throwIfAborted();
    try {
      return await sender.send(request);
    } catch (error) {
      if (attempt === ATTEMPTS || (error instanceof StatusError && !isRetryable(error.status))) throw error;
      await delay(ATTEMPT_PAUSE_MS);
    }
  }
}

/** Resolves with the body; rejects unless the status is 200. */
export function send(
  target: Pick<ClusterNode, 'http'>,
  agent: Agent,
  request: RequestTemplate,
): Promise<string> {
  const { method, path: where, body } = request;
  return new Promise((resolve, reject) => {
    const outgoing = httpRequest(`http://${target.http}${where}`, { agent, method }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (piece: string) => (text += piece));
      response.once('error', reject);
      response.once('end', () => {
        if (response.statusCode === 200) resolve(text);
        else {
          const status = response.statusCode ?? 0;
          reject(new StatusError(status, `${method} ${where} was answered ${status}: ${text}`));
        }
      });
    });
    outgoing.once('error', reject);
    outgoing.setTimeout(SEND_TIMEOUT_MS, () =>
      outgoing.destroy(new Error(`${method} ${where} was not answered within ${SEND_TIMEOUT_MS} ms`)),
    );
    outgoing.end(body);
  });
}

/** Puts values of this size, one at a time, until the returned function is called. */
export function startBackgroundPuts(
  system: System,
  target: ClusterNode,
  { keys }: Data,
  valueBytes: number,
): () => Promise<void> {
  const agent = new Agent({ keepAlive: true });
  const request = withKey(system, system.put({ keys, value: randomValue(valueBytes) }), keyAt(keys));
  const stop = new AbortController();
  const loop = (async (): Promise<void> => {
    while (!stop.signal.aborted) await send(target, agent, request);
  })();
  return async () => {
    stop.abort();
    await loop.finally(() => agent.destroy());
  };
}

/** Checks the values of random keys. */
export async function checkSample(
  { system, workload, data, targets }: Pick<Load, 'system' | 'workload' | 'data' | 'targets'>,
  signal: AbortSignal = new AbortController().signal,
): Promise<void> {
  const template = system.get(workload);
  if (template === undefined) return;
  const check = async (target: ClusterNode): Promise<void> => {
    const sender = await openSender(system, target);
    try {
      for (let count = 0; count < SAMPLE_SIZE / targets.length; count += 1) {
        const key = randomKey(data);
        const answer = await sendWithRetries(sender, withKey(system, template, key), signal);
        if (system.valueOf(answer) !== data.value)
          throw new Error(`${system.name} gives a wrong value for ${key}: ${answer.slice(0, 200)}`);
      }
    } finally {
      sender.close();
    }
  };
  await Promise.all(targets.map(check));
}

/** Runs one load and returns its measurements. `signal` cancels it with an error. */
export async function runLoad(tool: Tool, load: Load, signal: AbortSignal): Promise<Measured> {
  await checkSample(load, signal);
  const [target] = load.targets;
  if (target === undefined) throw new Error('there is no target');
  const before = await load.system.revision(target);
  const { bytes, ...result } = await generate(tool, load, signal);
  const written = (await waitForRevision(load.system, target, before + writesMin(load, result))) - before;
  await checkSample(load, signal);
  const mismatch = findMismatch(load, result, bytes, written);
  if (mismatch !== undefined) throw new Error(`${load.system.name}, ${load.workload}: ${mismatch}`);
  return result;
}

/** The revision once it has reached `goal`, or the latest one after a timeout. */
async function waitForRevision(system: System, target: ClusterNode, goal: number): Promise<number> {
  const deadlineMs = performance.now() + APPLIED_TIMEOUT_MS;
  for (;;) {
    const revision = await system.revision(target);
    if (revision >= goal || performance.now() > deadlineMs) return revision;
    await delay(APPLIED_POLL_MS);
  }
}

/**
 * Six standard deviations: the requests of a mix are chosen randomly, and no run falls further
 * below its share by chance.
 */
const DEVIATIONS = 6;

/** The smallest plausible number of requests with this share. */
function lowerBound(requests: number, share: number): number {
  const deviation = Math.sqrt(requests * share * (1 - share));
  return Math.max(0, Math.floor(share * requests - DEVIATIONS * deviation));
}

/** The smallest number of writes that must have been applied; failed requests may be among them. */
function writesMin({ workload }: Load, { requests, errors }: Measured): number {
  return lowerBound(Math.max(0, requests - errors), 1 - READ_PERCENT[workload] / 100);
}

/** Returns the evidence, if any, that some of the counted responses were wrong. */
function findMismatch(load: Load, result: Measured, bytes: number, written: number): string | undefined {
  const { requests, errors } = result;
  if (errors > (load.errorsMax ?? 0))
    return `${errors} of ${requests} requests had no answer, or a wrong one`;
  if (written < writesMin(load, result))
    return `${requests} requests were answered, but only ${written} writes were applied`;
  const reads = lowerBound(Math.max(0, requests - errors), READ_PERCENT[load.workload] / 100);
  const bytesMin = reads * load.system.responseBytesMin(load.data.value.length);
  if (bytes < bytesMin) return `${bytes} bytes of answers do not hold the values of ${requests} requests`;
  return undefined;
}

async function generate(tool: Tool, load: Load, signal: AbortSignal): Promise<Result> {
  const directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-load-'));
  try {
    const file = path.join(directory, 'load');
    const output = await run(commandOf(tool, load, file), { ...process.env, BENCH_LOAD: file }, signal);
    const last = output.trimEnd().split('\n').at(-1) ?? '';
    return resultSchema.parse(JSON.parse(last));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Writes the task into `file`, and returns the command of the generator. */
function commandOf(tool: Tool, load: Load, file: string): string[] {
  const { system, workload, data, targets, connections, seconds, rate } = load;
  const get = system.get(workload);
  if (get === undefined) throw new Error(`${system.name} has no ${workload}`);
  const viaSdk = workload.startsWith('sdk-') && system.name === 'quorumkv';
  const task: Task = {
    connections,
    seconds,
    keys: data.keys,
    value: data.value,
    system: system.name,
    targets: targets.map(({ http }) => http),
    readPercent: READ_PERCENT[workload],
    keyEncoding: system.keyEncoding,
    put: system.put(data),
    get,
    ...(rate !== undefined && { rate }),
  };
  if (tool === 'wrk' && !viaSdk && rate === undefined) {
    writeFileSync(file, asLua(task));
    return wrk(targets, connections, seconds);
  }
  writeFileSync(file, JSON.stringify(task));
  const generator = tool === 'bench/load/socket-load.ts' ? 'socket-load.js' : 'autocannon-load.js';
  const program = viaSdk ? 'sdk-load.js' : rate === undefined ? generator : 'fixed-rate-load.js';
  return [process.execPath, path.join(ROOT, 'dist/bench/load', program)];
}

function wrk(targets: readonly ClusterNode[], connections: number, seconds: number): string[] {
  return [
    'wrk',
    // One thread per target, since a thread of wrk has one address.
    ...['--threads', String(Math.min(targets.length, connections))],
    ...['--connections', String(connections)],
    ...['--duration', `${seconds}s`],
    ...['--timeout', '10s'],
    ...['--script', path.join(ROOT, 'bench/load/load.lua')],
    `http://${targets[0]?.http ?? ''}`,
  ];
}

/** A Lua table; long brackets need no escaping. */
function asLua(value: unknown, depth = 0): string {
  if (typeof value === 'number') return String(value);
  if (typeof value === 'string') return `[==[${value}]==]`;
  const rows = Object.entries(value ?? {}).map(([name, inner]) => {
    return Array.isArray(value) ? asLua(inner, depth + 1) : `${name} = ${asLua(inner, depth + 1)}`;
  });
  return `${depth === 0 ? 'return ' : ''}{ ${rows.join(', ')} }`;
}

function run(
  [command = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { env, signal, stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => (output += text));
    }
    child.once('error', reject);
    child.once('close', (code) => {
      if (code === 0) resolve(output);
      else reject(new Error(`${command} ended with exit code ${code ?? 'none'}: ${output.trim()}`));
    });
  });
}
