/** Measures what a process keeps in memory and on disk. It needs Linux. */

import { existsSync, lstatSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import type { Subprocess } from '../../launcher/subprocess.js';
import { diskBytes, peakBytes, processUse } from '../probes/processes.js';
import { integer, tableHead, tableRow } from '../report/format.js';
import type { Memory } from './memory-probe.js';

/** The arguments of Node.js for a process that `measureProcess` can measure. */
export const PROBE_ARGUMENTS = ['--expose-gc', '--import', path.join(import.meta.dirname, 'memory-probe.js')];
const PROBE_TIMEOUT_MS = 120_000;

export const MEASURES = [
  ...(['peak', 'resident', 'heap', 'code', 'buffers', 'descriptors'] as const),
  ...(['log', 'state', 'snapshots', 'events', 'other', 'output', 'backups'] as const),
];
export type Measure = (typeof MEASURES)[number];

/** In bytes, except for the descriptors. */
export type Figures = Readonly<Partial<Record<Measure, number>>>;

export interface Sample {
  /** How many rounds the program has made. Each has one write, and stands for a second. */
  readonly round: number;
  /** The id of a node, `program` or `archive`. */
  readonly name: string;
  readonly role?: 'leader' | 'follower';
  readonly figures: Figures;
}

/** @param directory the working directory of the process */
export async function measureProcess(subprocess: Subprocess, directory: string): Promise<Figures> {
  const { pid } = subprocess;
  const file = path.join(directory, `memory-${pid}.json`);
  subprocess.signal('SIGUSR2');
  await subprocess.waitUntil('it reported its memory', () => existsSync(file), PROBE_TIMEOUT_MS);
  const memory = JSON.parse(readFileSync(file, 'utf8')) as Memory;
  rmSync(file);
  return {
    ...memory,
    peak: peakBytes(pid),
    resident: processUse(pid).residentBytes,
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
  };
}

/** The data directory of a node by kind, and what the node has printed. */
export function measureDisk(dataDir: string, outputFile: string): Figures {
  const figures = { log: 0, state: 0, snapshots: 0, events: 0, other: 0 };
  for (const entry of readdirSync(dataDir, { withFileTypes: true })) {
    const file = path.join(dataDir, entry.name);
    const kind = Object.hasOwn(figures, entry.name) ? (entry.name as keyof typeof figures) : 'other';
    figures[kind] += entry.isDirectory()
      ? diskBytes(file)
      : (lstatSync(file, { throwIfNoEntry: false })?.size ?? 0);
  }
  return { ...figures, output: lstatSync(outputFile).size };
}

export const SAMPLES_HEAD = tableHead(['minute', 'of', 'role', ...MEASURES]);

/** Sizes are in KiB. */
export function formatFigure(measure: Measure, value: number | undefined): string {
  if (value === undefined) return '';
  return integer(measure === 'descriptors' ? value : value / 1024);
}

export function formatSample({ round, name, role, figures }: Sample): string {
  const cells = MEASURES.map((measure) => formatFigure(measure, figures[measure]));
  return tableRow([(round / 60).toFixed(1), name, role ?? '', ...cells]);
}
