import { getHeapStatistics } from 'node:v8';

/**
 * The limit that `--max-old-space-size` sets, or else the one that Node.js has chosen. V8 reports
 * only the sum with the young generation, which is 48 MiB in Node.js 20 and 192 MiB in Node.js 24.
 */
export function readHeapLimitBytes(
  flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' '),
): number {
  const given = [...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1);
  const givenBytes = Number(given?.[1] ?? 0) * 1024 * 1024;
  return Math.min(givenBytes > 0 ? givenBytes : Infinity, getHeapStatistics().heap_size_limit);
}
