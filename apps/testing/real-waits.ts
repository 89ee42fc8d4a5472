/**
 * Explains a job that hangs in real I/O or a real timer. Neither ends while the simulation runs,
 * since a turn of the event loop would make the run depend on the machine. It only warns, since it
 * can't know that the job awaits them: a handler may write a log file, and then wait for a lock.
 */

import { createHook } from 'node:async_hooks';
import { setImmediate } from 'node:timers';
import type { SimulatedCluster } from './cluster/cluster.js';
import { readQueueSummaries } from './queue-summaries.js';
import { listActiveResources } from './run-callbacks.js';

/** The resources of Node.js that stand for timers, files, name lookups, sockets and processes. */
const REAL_WAIT = /^(Timeout|FSReq|GetAddrInfo|Connect|TCPSocket|Process)/;
/** A job that is active for a shorter simulated time may just be waiting for the cluster. */
const WARN_AFTER_MS = 100;

/** From version 26 on, Node.js does not list a `readFile` among its active resources. */
const HAS_UNLISTED_READS = Number.parseInt(process.versions.node, 10) >= 26;
/** Those that have begun since the last turn of the event loop, and so can't have ended. */
let fileRequests = 0;
const FILE_HOOK = {
  trackPromises: false,
  init(_id: number, type: string): void {
    // Without `unref`, the simulation would wait for this turn.
    if (type === 'FSREQCALLBACK' && (fileRequests += 1) === 1) setImmediate(() => (fileRequests = 0)).unref();
  },
};

function countRealWaits(): number {
  return listActiveResources().filter((name) => REAL_WAIT.test(name)).length + fileRequests;
}

export class RealWaits {
  readonly #cluster: SimulatedCluster;
  /** The run that has begun real waits, and how many there were before it. */
  #begun: { readonly atMs: number; readonly before: number } | undefined;
  #hasWarned = false;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  async watch<T>(run: () => Promise<T>): Promise<T> {
    if (this.#hasWarned) return run();
    const { world } = this.#cluster;
    const start = { atMs: world.nowMs, before: countRealWaits() };
    const begun = this.#begun !== undefined && start.before > this.#begun.before ? this.#begun : start;
    const hook = HAS_UNLISTED_READS ? createHook(FILE_HOOK).enable() : undefined;
    const result = await run().finally(() => hook?.disable());
    this.#begun = countRealWaits() > begun.before ? begun : undefined;
    if (this.#begun !== undefined && world.nowMs - begun.atMs >= WARN_AFTER_MS) this.#warnOfActiveJobs();
    return result;
  }

  #warnOfActiveJobs(): void {
    const disk = this.#cluster.leader()?.disk.state;
    const active =
      disk === undefined ? [] : readQueueSummaries(disk).filter(([, { counts }]) => counts.active > 0);
    if (active.length === 0) return;
    this.#hasWarned = true;
    process.emitWarning(
      `a job in ${active.map(([key]) => key).join(' or ')} seems to be waiting for real I/O or a real timer, ` +
        "which can't complete while the simulation runs; use a fake and cluster.sleep, or test with quorumkv/node",
      'SimulationWarning',
    );
  }
}
