/** One node whose time, memory, disk and event loop are measured from outside, work by work. */

import { existsSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { KVClient } from 'quorumkv-client';
import { PATHS } from '../../../api/paths.js';
import type { ListResponse, StatusResponse } from '../../../api/types.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { preload } from '../load/load.js';
import { randomValue } from '../load/workloads.js';
import { peakBytes, processUse, resetPeak, transferredBytes } from '../probes/processes.js';
import { ROOT, ask, quorumkv, startProduct, type Cluster, type ClusterNode } from '../../launcher/cluster.js';

/** The benchmark's own time limit ends a call long before. */
const CALL_TIMEOUT_MS = 24 * 3_600_000;
const POLL_MS = 20;
/** A node that takes less CPU time in a second counts as idle. */
const IDLE_CPU_SECONDS = 0.04;
const PROGRAM = [
  '--import',
  path.join(import.meta.dirname, 'hold-probe.js'),
  path.join(ROOT, 'bin/kv-server.js'),
];

export interface Figures {
  readonly ms: number;
  readonly cpuMs: number;
  /** Resident memory when the work began, and the most until it ended. */
  readonly bytesBefore: number;
  readonly peakBytes: number;
  /** The longest delay of the event loop. */
  readonly holdMs: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
}

export class MeasuredNode {
  readonly node: ClusterNode;
  readonly client: KVClient;
  readonly #cluster: Cluster;
  readonly #id: string;
  readonly #signal: AbortSignal;

  /**
   * Resolves once the process answers; see `waitUntilReady`.
   * @param settings sections of the configuration that differ from the defaults; read at each start
   */
  static async start(
    id: string,
    settings: object,
    directory: string,
    signal: AbortSignal,
  ): Promise<MeasuredNode> {
    const product = quorumkv(PROGRAM, settings);
    const cluster = await startProduct(
      {
        ...product,
        command: (self, _, folder) => product.command({ ...self, id }, [], folder),
        notReady: async (node) => ((await ask(node, PATHS.livez)).ok ? undefined : 'it does not answer'),
      },
      1,
      directory,
      signal,
    );
    return new MeasuredNode(cluster, id, signal);
  }

  private constructor(cluster: Cluster, id: string, signal: AbortSignal) {
    const [node] = cluster.nodes;
    if (node === undefined) throw new Error('the cluster has no node');
    this.node = node;
    this.client = new KVClient({ endpoints: [node.http], timeoutMs: CALL_TIMEOUT_MS });
    this.#cluster = cluster;
    this.#id = id;
    this.#signal = signal;
    signal.addEventListener('abort', () => void this.client.close());
  }

  get #pid(): number {
    return this.node.process.pid;
  }

  /** Of this node, whereas the client turns to the leader. */
  async #get<T>(target: string): Promise<T> {
    const response = await fetch(`http://${this.node.http}${target}`, { signal: this.#signal });
    if (!response.ok) throw new Error(`GET ${target}: ${await response.text()}`);
    return (await response.json()) as T;
  }

  status(): Promise<StatusResponse> {
    return this.#get(PATHS.status);
  }

  async countOwnKeys(): Promise<number> {
    return (await this.#get<ListResponse>(`${PATHS.list}?countOnly&consistency=stale`)).count ?? 0;
  }

  /** Until it serves, in the newest format of the state, and has applied this index. */
  async waitUntilReady(index = 0): Promise<void> {
    await this.#waitFor(async () => {
      const [ready, status] = await Promise.all([ask(this.node, PATHS.readyz), ask(this.node, PATHS.status)]);
      if (!ready.ok || !status.ok) return false;
      const { stateFormat, lastApplied } = JSON.parse(status.text) as StatusResponse;
      return stateFormat === STATE_FORMAT && lastApplied >= index;
    });
  }

  async #waitFor(isDone: () => boolean | Promise<boolean>): Promise<void> {
    while (!(await isDone())) {
      if (!this.node.process.isRunning) throw new Error(`${this.#id} has ended`);
      await delay(POLL_MS, undefined, { signal: this.#signal });
    }
  }

  /** Sets the keys from `keyAt(0)` on. Values are random, or snapshots would be tiny. */
  async fill(keys: number, valueBytes: number): Promise<void> {
    const createValue = (): string => randomValue(valueBytes);
    await preload(this.node, { keys, value: createValue() }, this.#signal, createValue);
  }

  async measure(work: () => Promise<unknown>): Promise<Figures> {
    await this.#takeHoldMs();
    resetPeak(this.#pid);
    const before = processUse(this.#pid);
    const { readBytes, writtenBytes } = transferredBytes(this.#pid);
    const startMs = performance.now();
    await work();
    const figures = await this.figuresSince(startMs);
    return {
      ...figures,
      cpuMs: figures.cpuMs - 1000 * before.cpuSeconds,
      bytesBefore: before.residentBytes,
      readBytes: figures.readBytes - readBytes,
      writtenBytes: figures.writtenBytes - writtenBytes,
    };
  }

  /** The figures of a process that was started at this time. */
  async figuresSince(startMs: number): Promise<Figures> {
    const ms = performance.now() - startMs;
    const cpuMs = 1000 * processUse(this.#pid).cpuSeconds;
    const bytes = { bytesBefore: 0, peakBytes: peakBytes(this.#pid), ...transferredBytes(this.#pid) };
    return { ms, cpuMs, ...bytes, holdMs: await this.#takeHoldMs() };
  }

  async #takeHoldMs(): Promise<number> {
    const file = path.join(this.#cluster.directory, `hold-${this.#pid}.txt`);
    rmSync(file, { force: true });
    this.node.process.signal('SIGUSR2');
    await this.#waitFor(() => existsSync(file));
    return Number(readFileSync(file, 'utf8'));
  }

  get dataDir(): string {
    return path.join(this.#cluster.directory, this.#id);
  }

  /** Until its snapshots and compactions have ended, so that they count for their cause. */
  async waitUntilIdle(): Promise<void> {
    await this.#waitFor(async () => {
      const before = processUse(this.#pid).cpuSeconds;
      await delay(1000, undefined, { signal: this.#signal });
      const isIdle = processUse(this.#pid).cpuSeconds - before < IDLE_CPU_SECONDS;
      return isIdle && (await this.status()).snapshot === null;
    });
  }

  /**
   * After `kill -9`, until it is ready.
   * @param whileDown is not measured
   */
  async measureRestart(whileDown?: () => Promise<void>): Promise<Figures> {
    const { lastApplied } = await this.status();
    await this.#cluster.kill(this.node);
    await whileDown?.();
    const startMs = performance.now();
    await this.#cluster.restart(this.node);
    await this.waitUntilReady(lastApplied);
    return this.figuresSince(startMs);
  }

  /** A snapshot that was under way may be older than the state, so this asks until one is not. */
  async createSnapshot(): Promise<void> {
    const { lastApplied } = await this.status();
    while (!(await this.status()).snapshots.some(({ index }) => index >= lastApplied))
      await this.client.cluster.snapshot();
  }

  async #readMetric(name: string): Promise<number> {
    const { text } = await ask(this.node, PATHS.metrics);
    return Number(new RegExp(`^${name}\\S* (\\S+)$`, 'm').exec(text)?.[1] ?? 0);
  }

  /** Deletes that many keys, and waits until their rows are purged. */
  async deleteAndPurge(prefix: string, keys: number): Promise<void> {
    checkCount(await this.client.deletePrefix(prefix, { allowOverlap: true }), keys);
    while ((await this.#readMetric('kv_unpurged_keys')) > 0)
      await delay(200, undefined, { signal: this.#signal });
  }

  /** Lists every key with its value, through the SDK; throws unless there are that many. */
  async listAll(keys: number): Promise<void> {
    let listed = 0;
    for await (const { entries } of this.client.listPages()) listed += entries.length;
    checkCount(listed, keys);
  }

  async stop(): Promise<void> {
    await this.client.close();
    await this.#cluster.stop();
  }
}

/** A figure counts only if the answer was right. */
export function checkCount(found: number, expected: number): void {
  if (found !== expected) throw new Error(`found ${found} keys instead of ${expected}`);
}
