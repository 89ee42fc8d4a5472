/** Takes CPU profiles of servers during a load, and summarises them. */

import { once } from 'node:events';
import { mkdirSync, readFileSync, watch, writeFileSync } from 'node:fs';
import path from 'node:path';
import Table from 'cli-table3';
import { z } from 'zod';
import { ROOT, type Cluster, type ClusterNode } from '../systems/cluster.js';

/**
 * Node.js arguments for a server that SIGUSR2 profiles. It runs from its modules, since a profile
 * of the bundle would attribute everything to one file.
 */
export const PROFILED_SERVER: readonly string[] = [
  ...['--import', new URL('profiler.js', import.meta.url).href],
  path.join(ROOT, 'dist/server/main.js'),
];

const TIMEOUT_MS = 20_000;
const ROWS_MAX = 25;
/** Rows to print; the files contain all. */
const PRINTED_ROWS_MAX = 15;

/** The inspector's own native function is left out: starting it takes much of a second. */
const INSPECTOR_FUNCTION = 'dispatch';

const profileSchema = z.object({
  nodes: z.array(
    z.object({
      id: z.number(),
      callFrame: z.object({ functionName: z.string(), url: z.string(), lineNumber: z.number() }),
    }),
  ),
  samples: z.array(z.number()),
  timeDeltas: z.array(z.number()),
});

type Profile = z.infer<typeof profileSchema>;

/**
 * Runs `work` while profiling the leader and one follower, writes the profiles and tables into
 * `directory`, and prints both by module, package and file.
 */
export async function withProfiles<T>(
  cluster: Cluster,
  leader: ClusterNode,
  directory: string,
  name: string,
  work: () => Promise<T>,
): Promise<T> {
  const follower = cluster.nodes.find(({ id }) => id !== leader.id);
  const targets = [
    { role: 'leader', node: leader },
    ...(follower === undefined ? [] : [{ role: 'follower', node: follower }]),
  ];
  for (const { node } of targets) node.process.kill('SIGUSR2');
  const result = await work();
  mkdirSync(directory, { recursive: true });
  const columns: Column[] = [];
  for (const { role, node } of targets) {
    const text = await stopProfiler(cluster, node);
    const file = path.join(directory, `${name}-${role}`);
    writeFileSync(`${file}.cpuprofile`, text);
    const times = selfTimes(profileSchema.parse(JSON.parse(text)));
    writeFileSync(`${file}.txt`, summarize(times));
    columns.push({ role, times });
  }
  console.log(`${name}, by the profiles in ${directory}:\n${sideBySide(columns)}`);
  return result;
}

async function stopProfiler(cluster: Cluster, node: ClusterNode): Promise<string> {
  // `profiler.ts` writes it into the working directory of the server.
  const name = `profile-${node.process.pid ?? 0}.json`;
  const watcher = watch(cluster.directory, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  try {
    node.process.kill('SIGUSR2');
    for (;;) {
      const [kind, file] = (await once(watcher, 'change')) as unknown[];
      // It is written under another name first.
      if (kind === 'rename' && file === name) return readFileSync(path.join(cluster.directory, name), 'utf8');
    }
  } finally {
    watcher.close();
  }
}

/** Self times in microseconds by name. */
type Shares = ReadonlyMap<string, number>;

/** Relative to the time that the thread was not idle. */
export interface SelfTimes {
  readonly busyUs: number;
  readonly idleUs: number;
  /** By module, package, Node.js module, or garbage collection. */
  readonly modules: Shares;
  readonly files: Shares;
  readonly functions: Shares;
}

interface Column {
  readonly role: string;
  readonly times: SelfTimes;
}

export function selfTimes({ nodes, samples, timeDeltas }: Profile): SelfTimes {
  const selfUs = new Map<number, number>();
  samples.forEach((id, at) => selfUs.set(id, (selfUs.get(id) ?? 0) + (timeDeltas[at] ?? 0)));
  const modules = new Map<string, number>();
  const files = new Map<string, number>();
  const functions = new Map<string, number>();
  let busyUs = 0;
  let idleUs = 0;
  const add = (to: Map<string, number>, name: string, us: number): void =>
    void to.set(name, (to.get(name) ?? 0) + us);
  for (const { id, callFrame } of nodes) {
    const us = selfUs.get(id) ?? 0;
    const { functionName, url, lineNumber } = callFrame;
    if (functionName === '(idle)') {
      idleUs += us;
      continue;
    }
    if (functionName === INSPECTOR_FUNCTION && url === '') continue;
    busyUs += us;
    const module = moduleOf(functionName, url);
    add(modules, module, us);
    add(files, fileOf(module, url, functionName), us);
    const where = url === '' ? '' : ` ${path.basename(url)}:${lineNumber + 1}`;
    add(functions, `${functionName === '' ? '(anonymous)' : functionName}${where} [${module}]`, us);
  }
  return { busyUs, idleUs, modules, files, functions };
}

/** Self time by module or package, by file, and by function. */
export function summarize(times: SelfTimes): string {
  const column = [{ role: 'self', times }];
  const tables = (['modules', 'files', 'functions'] as const).map((part) => table(part, column, ROWS_MAX));
  return `${utilization(times)}\n${tables.join('\n')}\n`;
}

/** The top rows of all columns, in one table for modules and one for files. */
export function sideBySide(columns: readonly Column[]): string {
  const heads = columns.map(({ role, times }) => `${role} ${utilization(times)}`);
  const tables = (['modules', 'files'] as const).map((part) => table(part, columns, PRINTED_ROWS_MAX));
  return `${heads.join('; ')}\n${tables.join('\n')}\n`;
}

function utilization({ busyUs, idleUs }: SelfTimes): string {
  const allUs = busyUs + idleUs;
  return `busy ${((100 * busyUs) / Math.max(1, allUs)).toFixed(0)} % of ${(allUs / 1e6).toFixed(1)} s`;
}

/** Native functions (system calls, JSON parsing) are listed by name. */
function fileOf(module: string, url: string, functionName: string): string {
  if (url === '' && !functionName.startsWith('('))
    return `native ${functionName === '' ? '(anonymous)' : functionName}`;
  const [, inDist] = /\/dist\/(.*)$/.exec(url) ?? [];
  return url.includes('/node_modules/') || inDist === undefined ? module : inDist;
}

function moduleOf(functionName: string, url: string): string {
  if (functionName.startsWith('(')) return functionName;
  if (url === '') return 'V8 and bindings';
  if (url.startsWith('node:')) return `node:${url.slice(5).split('/').slice(0, 2).join('/')}`;
  const [, inPackage] = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(url) ?? [];
  if (inPackage !== undefined) return `npm ${inPackage}`;
  const [, inDist] = /\/dist\/(.*)\/[^/]+$/.exec(url) ?? [];
  return inDist ?? 'other';
}

const TITLES = {
  modules: 'module or package',
  files: 'file or native function',
  functions: 'function',
} as const;

/** Sorted by the largest value of any column. */
function table(part: keyof typeof TITLES, columns: readonly Column[], rowsMax: number): string {
  const output = new Table({
    head: [TITLES[part], ...columns.map(({ role }) => `${role} %`)],
    colAligns: ['left', ...columns.map(() => 'right' as const)],
    style: { head: [], border: [], compact: true },
  });
  const names = new Set(columns.flatMap(({ times }) => [...times[part].keys()]));
  const rows = [...names].map((name) => {
    const shares = columns.map(
      ({ times }) => (100 * (times[part].get(name) ?? 0)) / Math.max(1, times.busyUs),
    );
    return { name, shares, max: Math.max(...shares) };
  });
  const first = rows.toSorted((a, b) => b.max - a.max).slice(0, rowsMax);
  for (const { name, shares } of first) output.push([name, ...shares.map((share) => share.toFixed(1))]);
  return output.toString();
}
