/** Measures works on quorumkv and on etcd, in turns. */

import path from 'node:path';
import { runProgram } from '../command.js';
import { waitUntilIdle } from '../load/runs.js';
import { integer } from '../report/format.js';
import { ROOT, startProduct, type Cluster, type Product } from '../../launcher/cluster.js';
import { etcd, quorumkvAsEtcd } from '../systems/etcd.js';
import { runGoLoad, sampleSchema, type Load, type Sample } from './go-load.js';
import { GETS, PODS, PUTS, START_SECONDS, type WarmWork, type Work } from './works.js';

export interface Settings {
  readonly rounds: number;
  readonly freshRounds: number;
  readonly seconds: number;
  readonly warmUp: number;
  readonly shrink: number;
  readonly dir: string;
}

/** The samples at one index are from the same round. */
export interface Samples {
  readonly quorumkv: readonly Sample[];
  readonly etcd: readonly Sample[];
}

const NODES = 3;
const FILL_CALLERS = 8;

export class Rounds {
  readonly #settings: Settings;
  readonly #signal: AbortSignal;
  readonly #warmClusters = new Map<Product, Cluster>();

  constructor(settings: Settings, signal: AbortSignal) {
    this.#settings = settings;
    this.#signal = signal;
  }

  async measure(work: Work): Promise<Samples> {
    const { rounds, freshRounds, seconds } = this.#settings;
    if (work.kind === 'warm') {
      for (const product of [quorumkvAsEtcd, etcd]) await this.#prepare(product, work);
      return alternate(work, rounds, (product) => this.#runWarm(product, work, seconds));
    }
    await this.stop();
    return alternate(work, freshRounds, (product) =>
      work.kind === 'start' ? this.#runAfterStart(product) : this.#runKubernetes(product),
    );
  }

  async stop(): Promise<void> {
    for (const cluster of this.#warmClusters.values()) await cluster.stop();
    this.#warmClusters.clear();
  }

  #shrink(count: number): number {
    return Math.ceil(count / this.#settings.shrink);
  }

  #run(cluster: Cluster, load: Load): Promise<Sample> {
    const sizes = { keys: this.#shrink(load.keys ?? 0), watches: this.#shrink(load.watches ?? 0) };
    return runGoLoad(cluster, { ...load, ...sizes }, this.#signal);
  }

  #fill(cluster: Cluster, load: Load): Promise<Sample> {
    return this.#run(cluster, { ...load, operation: 'fill', callers: FILL_CALLERS });
  }

  async #warmCluster(product: Product): Promise<Cluster> {
    const running = this.#warmClusters.get(product);
    if (running !== undefined) return running;
    const { dir, warmUp } = this.#settings;
    console.log(`${product.name}: starting, and ${warmUp} s of warm-up ...`);
    const cluster = await startProduct(product, NODES, dir, this.#signal);
    this.#warmClusters.set(product, cluster);
    await this.#fill(cluster, PUTS);
    await this.#run(cluster, { ...PUTS, seconds: (warmUp * 2) / 3 });
    await this.#run(cluster, { ...GETS, seconds: warmUp / 3 });
    return cluster;
  }

  async #prepare(product: Product, work: WarmWork): Promise<void> {
    const cluster = await this.#warmCluster(product);
    if (work.needsKeys === true) await this.#fill(cluster, work.load);
    // The cluster's warm-up is by gRPC, and has not run the code of either HTTP API.
    if (work.ownOperation !== undefined) await this.#runWarm(product, work, this.#settings.warmUp / 3);
    else await waitUntilIdle(cluster, this.#signal);
  }

  async #runWarm(product: Product, { load, ownOperation }: WarmWork, seconds: number): Promise<Sample> {
    const cluster = await this.#warmCluster(product);
    const operation = (product === etcd ? undefined : ownOperation) ?? load.operation;
    const sample = await this.#run(cluster, { ...load, operation, seconds });
    await waitUntilIdle(cluster, this.#signal);
    return sample;
  }

  async #runAfterStart(product: Product): Promise<Sample> {
    const cluster = await startProduct(product, NODES, this.#settings.dir, this.#signal);
    try {
      return await this.#run(cluster, { ...PUTS, seconds: this.#shrink(START_SECONDS) });
    } finally {
      await cluster.stop();
    }
  }

  async #runKubernetes(product: Product): Promise<Sample> {
    const program = path.join(ROOT, 'dist/test/release/kubernetes/time-pods.js');
    const command = [process.execPath, program, String(this.#shrink(PODS))];
    const env = { REAL_STORE: product.name, TMPDIR: path.resolve(this.#settings.dir) };
    let output = '';
    await runProgram(command, env, this.#signal, (line) => (output = line));
    return sampleSchema.parse(JSON.parse(output));
  }
}

async function alternate(
  { name }: Work,
  rounds: number,
  run: (product: Product) => Promise<Sample>,
): Promise<Samples> {
  const samples = { quorumkv: [] as Sample[], etcd: [] as Sample[] };
  for (let round = 1; round <= rounds; round += 1) {
    const [ours, theirs] = [await run(quorumkvAsEtcd), await run(etcd)];
    samples.quorumkv.push(ours);
    samples.etcd.push(theirs);
    const [ourRate, theirRate] = [ours, theirs].map(({ count, seconds }) => integer(count / seconds));
    console.log(`${name}, round ${round}: quorumkv ${ourRate}/s, etcd ${theirRate}/s`);
  }
  return samples;
}
