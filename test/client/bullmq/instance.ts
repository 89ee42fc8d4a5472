import test, { type ExecutionContext } from 'ava';
import { FlowProducer, type Job, Queue, QueueEvents, Worker, type WorkerOptions } from 'bullmq';
import { simulateCluster, type SimulatedCluster } from '../../../apps/testing/index.js';
import { Store } from '../../../client/adapters/bullmq/store/store.js';
import { bullmqBackend } from '../../../client/adapters/bullmq.js';
import type { KVClient } from 'quorumkv';
import { collectWarnings } from '../warnings.js';
import type { Test } from '../../support/needs.js';

export const TOKEN = 'token';
export const LOCK_MS = 2000;

/** BullMQ as one process has it. Jobs are taken by hand, since its timers are not simulated. */
export function createInstance(kv: KVClient, workerOptions: Partial<WorkerOptions> = {}) {
  const backend = bullmqBackend(kv);
  const options = { connection: {} };
  const worker = new Worker('mail', null, { ...options, lockDuration: LOCK_MS, ...workerOptions }, backend);
  return {
    kv,
    worker,
    queue: new Queue('mail', options, backend),
    flows: new FlowProducer(options, backend),
    engine: kv.namespace('bullmq/bull/').queue('mail'),
    listen: (lastEventId: string) => new QueueEvents('mail', { ...options, lastEventId }, backend),
    take: (token = TOKEN): Promise<Job | undefined> => worker.getNextJob(token, { block: false }),
  };
}

export function createFlow(jobId: string, length: number) {
  const job = (id: string) => ({ name: 'job', queueName: 'mail', opts: { jobId: id } });
  return { ...job(jobId), children: Array.from({ length }, (_, at) => job(`${jobId}-${at}`)) };
}

/** Counts the requests of this client from now on. */
export function countRequests(kv: KVClient): { count: number } {
  const { transport } = new Store(kv as never).internals.namespace.context;
  const exchange = transport.exchange.bind(transport);
  const requests = { count: 0 };
  transport.exchange = (request) => {
    requests.count += 1;
    return exchange(request);
  };
  return requests;
}

export type Instance = ReturnType<typeof createInstance>;
type Body = (t: ExecutionContext, one: Instance, cluster: SimulatedCluster) => Promise<void>;

/** `simulateWith(longTest)` declares a test that only the long list runs. */
export const simulateWith =
  (declare: Test) =>
  (title: string, body: Body): void => {
    declare.serial(title, async (t) => {
      // BullMQ starts real timers, which no test awaits.
      collectWarnings(t, /seems to be waiting for real I\/O or a real timer/);
      const cluster = simulateCluster({ seed: 1, nodes: 1 });
      await cluster.until(() => body(t, createInstance(cluster.client()), cluster), '10m');
    });
  };

export const simulate = simulateWith(test);
