/**
 * Measures which processes use the CPU during a benchmark, since other load distorts the results.
 */

import { readFileSync } from 'node:fs';
import { cpuTicks, TICKS_PER_SECOND } from './processes.js';

/** Shares of the CPU time of all cores, 0 to 1. */
export interface CpuUse {
  /** The measured servers. */
  readonly servers: number;
  /** The benchmark itself: this process and the load generator. */
  readonly load: number;
  /** All other processes, except idle servers of the benchmark. */
  readonly others: number;
  /** CPU time of all cores, in seconds. */
  readonly seconds: number;
}

interface Reading {
  readonly total: number;
  readonly busy: number;
  readonly servers: number;
  readonly idleServers: number;
  readonly load: number;
}

/**
 * Starts measuring; the returned function ends it. Child processes count as `load` if they have
 * ended by then. Undefined without /proc.
 * @param servers the measured processes
 * @param idleServers other processes of the benchmark
 */
export function trackCpu(
  servers: readonly number[],
  idleServers: readonly number[] = [],
): () => CpuUse | undefined {
  const before = read(servers, idleServers);
  return () => {
    const after = read(servers, idleServers);
    if (before === undefined || after === undefined) return undefined;
    const used = (part: keyof Reading): number => Math.max(0, after[part] - before[part]);
    const total = used('total');
    if (total <= 0) return undefined;
    const others = used('busy') - used('servers') - used('idleServers') - used('load');
    return {
      servers: used('servers') / total,
      load: used('load') / total,
      others: Math.max(0, others) / total,
      seconds: total / TICKS_PER_SECOND,
    };
  };
}

/** In clock ticks. */
function read(servers: readonly number[], idleServers: readonly number[]): Reading | undefined {
  try {
    const line = readFileSync('/proc/stat', 'utf8').split('\n', 1)[0] ?? '';
    const [user = 0, nice = 0, system = 0, idle = 0, iowait = 0, irq = 0, softirq = 0, steal = 0] = line
      .split(/\s+/)
      .slice(1)
      .map(Number);
    // Interrupts are not attributed: most of them are network traffic of the benchmark itself.
    const busy = user + nice + system + steal;
    const sum = (pids: readonly number[]): number => pids.reduce((ticks, pid) => ticks + cpuTicks(pid), 0);
    return {
      total: busy + idle + iowait + irq + softirq,
      busy,
      servers: sum(servers),
      idleServers: sum(idleServers),
      load: cpuTicks(process.pid),
    };
  } catch {
    return undefined;
  }
}
