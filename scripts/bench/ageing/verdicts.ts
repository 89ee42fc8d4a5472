/** Decides from the samples of a run whether the cluster has stayed small. */

import { integer, mebibytes, tableHead, tableRow } from '../report/format.js';
import type { Outcome } from './program.js';
import { formatFigure, type Measure, MEASURES, type Sample } from './samples.js';

const KIB = 1024;
const MIB = 1024 * KIB;
const PEAK_BYTES_MAX = 300 * MIB;
/** What a node may keep for each write, until its caches are full. */
const WRITE_BYTES_MAX = KIB;

/**
 * What a process may gain without a leak. A node that has restarted adds up to 2.5 MiB to its heap
 * while it warms up, and the descriptors of two samples differ by up to eight.
 */
const TOLERANCE: Partial<Record<Measure, number>> = {
  heap: 3 * MIB,
  buffers: MIB,
  descriptors: 12,
  other: 16 * KIB,
  output: 4 * KIB,
};

/** What may grow in a quiet cluster, and its bound in docs/internals/bounds.md. */
export const BOUNDS: Partial<Record<Measure, string>> = {
  heap: '`raft.entryCacheBytes`, `RUN_BYTES`',
  buffers: '`raft.entryCacheBytes`, `RUN_BYTES`',
  log: '`raft.trailingLog`',
  state: '`watch.historyRevisions`, `writeBufferBytes`',
  snapshots: '`raft.maxSnapshots`',
  events: '`EVENT_FILES_MAX`',
  backups: '`backups.keep`',
};

/** These also follow V8's compiler and the allocator, so only the limit of the peak judges them. */
const JUDGED_BY_PEAK = new Set<Measure>(['peak', 'resident', 'code']);

export interface Verdict {
  readonly isMet: boolean;
  readonly text: string;
}

interface Growth {
  readonly name: string;
  readonly measure: Measure;
  readonly amount: number;
  readonly writes: number;
}

/** What is larger after the round `to` than after the round `from`. */
function findGrowth(samples: readonly Sample[], from: number, to: number): Growth[] {
  return samples
    .filter(({ round }) => round === to)
    .flatMap(({ name, figures }) => {
      const before = samples.find((sample) => sample.round === from && sample.name === name);
      if (before === undefined) throw new Error(`${name} has no sample of round ${from}`);
      return MEASURES.map((measure) => {
        const amount = (figures[measure] ?? 0) - (before.figures[measure] ?? 0);
        return { name, measure, amount, writes: to - from };
      });
    })
    .filter(({ amount }) => amount > 0);
}

/** Undefined if nothing explains it. */
function explainGrowth({ name, measure, amount, writes }: Growth): string | undefined {
  if (JUDGED_BY_PEAK.has(measure)) return 'see the peak';
  const excess = amount - (TOLERANCE[measure] ?? 0);
  if (excess <= 0) return 'within the tolerance';
  // The program has no cache, and a node's caches are no excuse for more than the writes put in.
  if (name === 'program') return undefined;
  const isMemory = measure === 'heap' || measure === 'buffers';
  return isMemory && excess > writes * WRITE_BYTES_MAX ? undefined : BOUNDS[measure];
}

const formatAmount = ({ measure, amount }: Growth): string =>
  `${formatFigure(measure, amount)}${measure === 'descriptors' ? '' : ' KiB'}`;

function judgeGrowth(claim: string, growths: readonly Growth[]): Verdict {
  const unexplained = growths
    .filter((growth) => explainGrowth(growth) === undefined)
    .map(
      (growth) =>
        `${growth.measure} of ${growth.name}: +${formatAmount(growth)} in ${integer(growth.writes)} writes`,
    );
  const isMet = unexplained.length === 0;
  return { isMet, text: isMet ? claim : `${claim} (${unexplained.join('; ')})` };
}

const findLateGrowth = (samples: readonly Sample[], rounds: number): Growth[] =>
  findGrowth(samples, (3 * rounds) / 4, rounds);

export function formatLateGrowth(samples: readonly Sample[], rounds: number): string[] {
  const rows = findLateGrowth(samples, rounds)
    .filter(({ measure }) => measure !== 'peak')
    .map((growth) =>
      tableRow([growth.measure, growth.name, formatAmount(growth), explainGrowth(growth) ?? 'NONE']),
    );
  return [...tableHead(['grew in the last quarter', 'of', 'by', 'bound']), ...rows];
}

export function judgeRun(samples: readonly Sample[], rounds: number, outcome: Outcome): Verdict[] {
  const peak = Math.max(
    ...samples.filter(({ role }) => role !== undefined).map(({ figures }) => figures.peak ?? 0),
  );
  const outage = findGrowth(samples, rounds / 3, (2 * rounds) / 3);
  return [
    {
      isMet: peak <= PEAK_BYTES_MAX,
      text: `no node passes ${mebibytes(PEAK_BYTES_MAX)} MiB (the peak is ${mebibytes(peak)} MiB)`,
    },
    { isMet: outcome.isLockHeld, text: 'the lock is never lost' },
    { isMet: outcome.isLeaseAlive, text: 'the lease is never lost' },
    {
      isMet: outcome.failures === 0,
      text: `all calls succeed, and the mirror and the worker still work (${outcome.failures} failures)`,
    },
    judgeGrowth(
      'while a member is down, a write keeps less than 1 KiB of buffers',
      outage.filter(({ measure }) => measure === 'buffers'),
    ),
    judgeGrowth('whatever grows in the last quarter has a bound', findLateGrowth(samples, rounds)),
  ];
}
