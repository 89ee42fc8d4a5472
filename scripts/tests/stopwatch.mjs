/** Measures the wall time and the CPU time of a process, with all processes that it starts. */
import { readFileSync } from 'node:fs';

/** Linux reports CPU time in hundredths of a second. */
const TICK_MS = 10;
/** A process that outlives its parent can't be found any more, so it is counted beforehand. */
const SAMPLE_MS = 500;

/** The result includes children that have ended. It is 0 on other systems than Linux. */
function readTreeCpuMs(pid) {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The fields utime, stime, cutime and cstime of proc(5). The name before them may have spaces.
    const ticks = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12, 16);
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
    const parts = [...ticks.map((count) => count * TICK_MS), ...children.map(readTreeCpuMs)];
    return parts.reduce((sum, ms) => sum + ms);
  } catch {
    return 0;
  }
}

export class Stopwatch {
  #pid;
  #sampledCpuMs = 0;
  #lapCpuMs = 0;
  #lapStartMs = performance.now();

  constructor(child) {
    this.#pid = child.pid;
    const timer = setInterval(() => this.#sample(), SAMPLE_MS).unref();
    child.once('exit', () => clearInterval(timer));
  }

  /** Returns `{ wallMs, cpuMs }` since the last call, or since the start. */
  lap() {
    this.#sample();
    const nowMs = performance.now();
    const times = { wallMs: Math.round(nowMs - this.#lapStartMs), cpuMs: this.#lapCpuMs };
    [this.#lapStartMs, this.#lapCpuMs] = [nowMs, 0];
    return times;
  }

  #sample() {
    const cpuMs = readTreeCpuMs(this.#pid);
    this.#lapCpuMs += Math.max(0, cpuMs - this.#sampledCpuMs);
    this.#sampledCpuMs = cpuMs;
  }
}

export function sumTimes(laps) {
  const sum = (field) => laps.reduce((total, lap) => total + lap[field], 0);
  return { wallMs: sum('wallMs'), cpuMs: sum('cpuMs') };
}
