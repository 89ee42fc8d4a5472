/** The works of `npm run bench -- etcd`, in the order in which they run and are shown. */

import type { Load } from './go-load.js';

interface Named {
  readonly name: string;
  readonly title: string;
}

/** Runs on the warm clusters that these works share. */
export interface WarmWork extends Named {
  readonly kind: 'warm';
  readonly load: Load;
  /** What quorumkv gets instead of `load.operation`. */
  readonly ownOperation?: string;
  /** Whether it reads keys that must be written first. */
  readonly needsKeys?: boolean;
}

/** Each round has a new cluster. */
export interface FreshWork extends Named {
  readonly kind: 'start' | 'kubernetes';
}

export type Work = WarmWork | FreshWork;

export const KEYS = 10_000;
export const PODS = 2000;
export const START_SECONDS = 10;

export const PUTS: Load = { operation: 'put', callers: 64, keys: KEYS };
export const GETS: Load = { ...PUTS, operation: 'get' };

function warm(name: string, title: string, load: Load, more: Partial<WarmWork> = {}): WarmWork {
  return { kind: 'warm', name, title, load, ...more };
}

/** Each system is called through its own HTTP API. */
function http(name: string, title: string, load: Load): WarmWork {
  const { operation } = load;
  return warm(
    name,
    title,
    { prefix: '/text/', ...load, operation: `gateway-${operation}`, text: true },
    { ownOperation: `http-${operation}`, needsKeys: operation === 'get' },
  );
}

function list(thousands: number, valueBytes: number, size: string): WarmWork {
  const name = `list-${thousands}k`;
  const load = { operation: 'list', callers: 1, keys: thousands * 1000, valueBytes, prefix: `/${name}/` };
  return warm(name, `keys listed, ${thousands},000 × ${size}`, load, { needsKeys: true });
}

export const WORKS: readonly Work[] = [
  http('http-get-64', 'get over HTTP, 64 callers', GETS),
  http('http-put-64', 'put over HTTP, 64 callers', PUTS),
  http('http-get-1', 'get over HTTP, one caller', { ...GETS, callers: 1 }),
  http('http-put-1', 'put over HTTP, one caller', { ...PUTS, callers: 1 }),
  http('http-get-64k', 'get of 64 KiB over HTTP, 16 callers', {
    operation: 'get',
    callers: 16,
    keys: 100,
    valueBytes: 64 * 1024,
    prefix: '/large/',
  }),
  warm('put-64', 'put, 64 callers', PUTS),
  warm('put-1', 'put, one caller', { ...PUTS, callers: 1 }),
  warm('get-64', 'get, 64 callers', GETS),
  warm('get-1', 'get, one caller', { ...GETS, callers: 1 }),
  warm('txn-4k', 'Txn that updates 4 KiB, 64 callers', {
    operation: 'txn',
    callers: 64,
    valueBytes: 4096,
    prefix: '/txn/',
  }),
  warm('keep-alive', 'lease keep-alive, 64 callers', { operation: 'keep-alive', callers: 64 }),
  warm('idle-900', 'put with 900 idle watches', { ...PUTS, operation: 'idle-watches', watches: 900 }),
  warm('idle-9000', 'put with 9,000 idle watches', { ...PUTS, operation: 'idle-watches', watches: 9000 }),
  warm('fanout-100', 'events to 100 watches', { ...PUTS, operation: 'fan-out', callers: 8, watches: 100 }),
  list(10, 1024, '1 KiB'),
  list(90, 1024, '1 KiB'),
  list(300, 256, '256 B'),
  {
    kind: 'start',
    name: 'start',
    title: `put in the first ${START_SECONDS} s, 64 callers`,
  },
  {
    kind: 'kubernetes',
    name: 'kubernetes',
    title: 'Kubernetes pods scheduled, 2,000 in total',
  },
];

/** These take minutes, or add little to a similar workload, so they run only if `--works` asks. */
const OPTIONAL = new Set(['http-get-1', 'idle-9000', 'list-90k', 'list-300k', 'kubernetes']);

export const DEFAULT_WORKS = WORKS.map(({ name }) => name).filter((name) => !OPTIONAL.has(name));
