/** Formats the results of `npm run bench -- scale`: one table per dimension. */

import { compare, type Comparison } from './compare.js';
import { heading, integer, type Origin, percent, tableHead, tableRow } from './format.js';
import { figureCells, ratioText, warnings } from './report.js';
import type { Run } from '../load/runs.js';
import type { SystemName } from '../systems/systems.js';
import { TITLES } from '../load/workloads.js';

export type Dimension = 'nodes' | 'keys' | 'values' | 'connections';

export interface Point {
  readonly value: number;
  readonly keys: number;
  readonly connections: number;
  readonly runs: readonly Run[];
  /** Why there are no runs. */
  readonly fault?: string;
}

/** One dimension, with the fixed values of the others. */
export interface DimensionResult extends Origin {
  readonly dimension: Dimension;
  readonly points: readonly Point[];
  readonly nodes: number;
  readonly keys: number;
  readonly size: number;
  readonly connections: number;
  readonly target: string;
  readonly seconds: number;
  readonly rounds: number;
  readonly peer?: SystemName;
}

/** The content of `scale.json`. */
export type ScaleResults = readonly DimensionResult[];

const DIMENSION_TITLES: Readonly<Record<Dimension, string>> = {
  nodes: 'nodes',
  keys: 'keys',
  values: 'value bytes',
  connections: 'connections',
};

/** The content of `scale.md`. */
export function scaleMarkdown(all: ScaleResults): string {
  return ['# One dimension at a time', '', ...all.flatMap(section)].join('\n');
}

function section(result: DimensionResult): string[] {
  const { dimension, points, peer, target, seconds, rounds } = result;
  const runs = points.flatMap((point) => point.runs);
  const of = (name: string): string[] => [`${name} per second`, 'p50 ms', 'p99 ms', 'CPU ms per request'];
  const names = [
    ...[
      DIMENSION_TITLES[dimension],
      ...(dimension === 'values' ? ['keys', 'connections'] : []),
      'workload',
      ...of('quorumkv'),
      'to the first',
    ],
    ...(peer === undefined ? [] : [...of(peer), 'ratio']),
    'others on the CPU, at most',
    'runs in which the leader changed',
  ];
  return [
    ...heading(`## By ${DIMENSION_TITLES[dimension]}`, result),
    `Fresh clusters with their defaults, fsync on${fixedValues(result)}; requests to ${target === 'leader' ? 'the leader alone' : 'all nodes'};`,
    `runs of ${seconds} s, ${rounds} of each kind. Figures are medians, with the smallest and the largest.`,
    '',
    ...tableHead(names),
    ...rows(result),
    '',
    ...warnings(runs).flatMap((line) => [line, '']),
  ];
}

function fixedValues({ dimension, nodes, keys, size, connections }: DimensionResult): string {
  const parts = {
    nodes: `${nodes} nodes`,
    keys: `${integer(keys)} keys${dimension === 'values' ? ' or less' : ''}`,
    values: `values of ${size} B`,
    connections: `${connections} connections${dimension === 'values' ? ' or less' : ''}`,
  };
  return Object.entries(parts)
    .filter(([name]) => name !== dimension)
    .map(([, part]) => `; ${part}`)
    .join('');
}

function rows({ dimension, points, peer }: DimensionResult): string[] {
  const firsts = new Map<string, number>();
  return points.flatMap(({ value, keys, connections, runs, fault }) => {
    const point = [integer(value), ...(dimension === 'values' ? [integer(keys), integer(connections)] : [])];
    if (fault !== undefined) return [tableRow([...point, `not measured: ${fault.replaceAll('|', '/')}`])];
    return compare(runs).map((comparison) => {
      const perSecond = comparison.systems.quorumkv?.perSecond.median ?? 0;
      const first = firsts.get(comparison.workload) ?? perSecond;
      firsts.set(comparison.workload, first);
      const changes = runs.filter((run) => run.workload === comparison.workload && run.leaderChanged).length;
      return tableRow([...point, ...cells(comparison, perSecond / first, peer), changes]);
    });
  });
}

function cells(
  { workload, systems, ratio, others }: Comparison,
  toFirst: number,
  peer: SystemName | undefined,
): string[] {
  return [
    ...[TITLES[workload], ...figureCells(systems.quorumkv), toFirst.toFixed(2)],
    ...(peer === undefined ? [] : [...figureCells(systems[peer]), ratioText(ratio)]),
    percent(others),
  ];
}
