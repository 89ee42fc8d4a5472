/** The queues that are compared, each on three servers of its own, behind one interface. */

import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { codecs, KVClient } from 'quorumkv-client';
import {
  type Cluster,
  type NodeAddresses,
  type Product,
  quorumkv,
  startProduct,
} from '../../launcher/cluster.js';

const NODES = 3;
const QUEUE = 'bench';
const COUNTER = 'orders-booked';

const orderKey = ({ index }: Payload): string => `orders/${index}`;

export interface Payload {
  readonly index: number;
  readonly text: string;
}

export interface WorkerSetup {
  readonly concurrency: number;
  readonly withData?: boolean;
  /** BullMQ has no such option. */
  readonly prefetch?: number;
}

export interface QueueSystem {
  readonly name: string;
  readonly cluster: Cluster;
  enqueue(payload: Payload): Promise<unknown>;
  /** Stores an order, and enqueues a job for it. Only quorumkv does that atomically. */
  enqueueWithData(payload: Payload): Promise<unknown>;
  /** Sets two keys, in one transaction or by two concurrent calls. */
  setTwo(a: string, b: string, value: string, isAtomic: boolean): Promise<unknown>;
  /** The counter that jobs with data increment. */
  countBooked(): Promise<number>;
  /** The quickest way to add many jobs. */
  fill(payloads: readonly Payload[]): Promise<unknown>;
  /**
   * The worker's `close` resolves once the servers have the results of all jobs that it ran. With
   * data, each job changes its order and one shared counter, as in `docs/applications/queues.md`.
   */
  work(onJob: () => void, options: WorkerSetup): { close(): Promise<void> };
  /** The jobs that are not completed. */
  count(): Promise<number>;
  stop(): Promise<void>;
}

export async function startQuorumkv(directory: string, signal: AbortSignal): Promise<QueueSystem> {
  const cluster = await startProduct(quorumkv(), NODES, directory, signal);
  const kv = new KVClient(cluster.nodes.map(({ http }) => http));
  const queue = kv.queue(QUEUE, { codec: codecs.json<Payload>() });
  return {
    name: 'quorumkv',
    cluster,
    enqueue: (payload) => queue.enqueue(payload),
    fill: (payloads) => Promise.all(payloads.map((payload) => queue.enqueue(payload))),
    enqueueWithData: (payload) =>
      kv.atomic().set(orderKey(payload), payload.text).enqueue(queue, payload).commit(),
    setTwo: (a, b, value, isAtomic) =>
      isAtomic
        ? kv.atomic().set(a, value).set(b, value).commit()
        : Promise.all([kv.set(a, value), kv.set(b, value)]),
    countBooked: async () => Number((await kv.get(COUNTER)) ?? 0),
    work: (onJob, { concurrency, withData = false, prefetch }) =>
      queue.work(
        async (job) => {
          if (withData) await job.atomic().set(orderKey(job.value), 'booked').increment(COUNTER).commit();
          onJob();
        },
        { concurrency, prefetch },
      ),
    async count() {
      const { waiting, delayed, active, dead } = await queue.stats();
      return waiting + delayed + active + dead;
    },
    stop: () => kv.close().then(() => cluster.stop()),
  };
}

interface Multi {
  set(key: string, value: string): Multi;
  incr(key: string): Multi;
  exec(): Promise<unknown>;
}

/** What the benchmark uses of the packages `bullmq` and `ioredis`, which are no dependencies. */
interface BullMQ {
  /** Its own, and that of Valkey. */
  readonly versions: string;
  readonly Redis: new (options: object) => {
    get(key: string): Promise<string | null>;
    set(key: string, value: string): Promise<unknown>;
    multi(): Multi;
    quit(): Promise<unknown>;
  };
  readonly Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: Payload): Promise<unknown>;
    addBulk(jobs: readonly { name: string; data: Payload }[]): Promise<unknown>;
    getJobCountByTypes(...types: string[]): Promise<number>;
    close(): Promise<void>;
  };
  readonly Worker: new (
    name: string,
    handler: (job: { readonly data: Payload }) => Promise<void>,
    options: object,
  ) => { close(): Promise<void> };
}

/** Throws with the remedy if BullMQ or Valkey is missing. */
export function loadBullMQ(folder: string): BullMQ {
  const { status, stdout } = spawnSync('valkey-server', ['--version'], { encoding: 'utf8' });
  if (status !== 0) throw new Error('valkey-server is not on the PATH; conda-forge has it');
  try {
    const require = createRequire(path.resolve(folder, 'index.js'));
    const { version } = require('bullmq/package.json') as { version: string };
    const versions = `BullMQ ${version} on Valkey ${/v=(\S+)/.exec(stdout)?.[1] ?? ''}`;
    return { ...(require('bullmq') as BullMQ), versions, Redis: require('ioredis') as BullMQ['Redis'] };
  } catch (cause) {
    throw new Error(`BullMQ is missing: run npm install --prefix ${folder} bullmq ioredis`, { cause });
  }
}

export async function startBullMQ(
  { Queue, Redis, Worker }: BullMQ,
  directory: string,
  signal: AbortSignal,
): Promise<QueueSystem> {
  const cluster = await startProduct(valkey, NODES, directory, signal);
  const connection = splitAddress(await cluster.leader());
  // A completed job leaves nothing behind, as in quorumkv.
  const queue = new Queue(QUEUE, { connection, defaultJobOptions: { removeOnComplete: true } });
  const redis = new Redis({ ...connection, enableAutoPipelining: true });
  return {
    name: 'BullMQ',
    cluster,
    enqueue: (payload) => queue.add('job', payload),
    fill: (payloads) => queue.addBulk(payloads.map((data) => ({ name: 'job', data }))),
    enqueueWithData: (payload) =>
      Promise.all([redis.set(orderKey(payload), payload.text), queue.add('job', payload)]),
    setTwo: (a, b, value, isAtomic) =>
      isAtomic
        ? redis.multi().set(a, value).set(b, value).exec()
        : Promise.all([redis.set(a, value), redis.set(b, value)]),
    countBooked: async () => Number(await redis.get(COUNTER)),
    work: (onJob, { concurrency, withData = false }) =>
      new Worker(
        QUEUE,
        async ({ data }) => {
          if (withData) await redis.multi().set(orderKey(data), 'booked').incr(COUNTER).exec();
          onJob();
        },
        { connection, concurrency },
      ),
    count: () => queue.getJobCountByTypes('waiting', 'delayed', 'active', 'failed'),
    stop: () => Promise.all([queue.close(), redis.quit()]).then(() => cluster.stop()),
  };
}

export function splitAddress({ http }: NodeAddresses): { readonly host: string; readonly port: number } {
  const { hostname, port } = new URL(`http://${http}`);
  return { host: hostname, port: Number(port) };
}

/** A primary and two replicas. Each syncs every write, but the primary waits for no replica. */
export const valkey: Product = {
  name: 'Valkey',
  command(self, [primary = self], directory) {
    const { host, port } = splitAddress(self);
    const dir = path.join(directory, self.id);
    mkdirSync(dir, { recursive: true });
    const settings = { bind: host, port, dir, appendonly: 'yes', appendfsync: 'always', save: '' };
    const source = splitAddress(primary);
    return [
      'valkey-server',
      ...Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]),
      ...['--repl-diskless-sync-delay', '0'],
      ...(self.id === primary.id ? [] : ['--replicaof', source.host, String(source.port)]),
    ];
  },
  async notReady(node) {
    const info = await readReplication(node);
    return /role:master|master_link_status:up/.test(info) ? undefined : info;
  },
  leads: async (node) => (await readReplication(node)).includes('role:master'),
};

async function readReplication(node: NodeAddresses): Promise<string> {
  const socket = connect(splitAddress(node));
  socket.write('INFO replication\r\nQUIT\r\n');
  return text(socket);
}
