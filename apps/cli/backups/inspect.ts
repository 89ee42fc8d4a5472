/** `kv backups list` and `kv backups verify`. */

import type { Span } from '../../../backup/catalog.js';
import { describeArchive, describeMoment, formatMoment } from '../../../backup/describe.js';
import { readBackups } from '../../../backup/restore/archive-access.js';
import { restoreOnTrial, type Trial } from '../../../backup/restore/trial-restore.js';
import { verifyArchive } from '../../../backup/restore/verify.js';
import { EXIT, type Context } from '../context.js';
import { jsonLine, print, printable, write } from '../output.js';
import { withArchive, withTarget, type ArchiveFlags } from './archive.js';
import { formatTime } from '../time.js';

export async function listBackups({ format, signal }: Context, flags: ArchiveFlags): Promise<void> {
  const catalog = await withTarget(flags, (target) => readBackups(target, signal));
  const { fullBackups, spans, gaps } = catalog;
  const rows = fullBackups.map(({ index, timeMs, bytes, name }) => [
    index,
    formatTime(timeMs),
    { bytes },
    name,
  ]);
  const head = ['revision', 'time', 'bytes', 'full backup'];
  await print(format, [describeArchive(catalog)], head, rows, ['full backup']);
  if (format === 'json') return;
  const gapLines = gaps.map(({ after, before }) => {
    const end = before === undefined ? 'the next full backup' : formatMoment(before);
    return `gap: nothing can be restored between ${formatMoment(after)} and ${end}`;
  });
  // In plain format these lines go to standard error, so that a pipe gets only the table's rows.
  await printLines(format === 'table' ? process.stdout : process.stderr, [
    ...spans.map(describeSpan),
    ...gapLines,
  ]);
}

export interface VerifyFlags extends ArchiveFlags {
  readonly restore?: boolean;
}

export async function verifyBackups(context: Context, flags: VerifyFlags): Promise<number> {
  const { verdict, trial } = await withArchive(context, flags, async (archive) => {
    const read = await verifyArchive(archive);
    const isTried = flags.restore === true && read.problems.length === 0;
    return { verdict: read, trial: isTried ? await restoreOnTrial(archive) : undefined };
  });
  const { fullBackups, segments, spans } = verdict;
  const problems = [...verdict.problems, ...(trial?.problems ?? [])];
  const isIntact = problems.length === 0;
  if (context.format === 'json') {
    const restorable = spans.map(({ from, to }) => ({ from: describeMoment(from), to: describeMoment(to) }));
    const restored = trial && {
      ...describeMoment(trial.moment),
      keys: trial.keyCount,
      confirmed: trial.confirmed ? { revision: trial.confirmed.index, hash: trial.confirmed.hash } : null,
    };
    await write(
      process.stdout,
      jsonLine({ isIntact, fullBackups, segments, spans: restorable, problems, restored }),
    );
  } else if (trial !== undefined && !isIntact) {
    await printLines(process.stdout, [
      ...problems,
      "the archive is not intact; the restored data doesn't match the cluster's",
    ]);
  } else {
    const newest = spans.at(-1)?.to;
    const outlook = newest ? `the latest restorable point is ${formatMoment(newest)}` : '';
    await printLines(process.stdout, [
      ...problems,
      ...spans.map(describeSpan),
      ...(trial === undefined ? [] : [describeTrial(trial)]),
      isIntact
        ? `the archive is intact (full backups: ${fullBackups}, segments of changes: ${segments})`
        : `the archive is not intact; ${outlook || 'nothing can be restored'}`,
    ]);
  }
  return isIntact ? EXIT.done : EXIT.error;
}

function describeTrial({ moment, keyCount, confirmed }: Trial): string {
  const comparison =
    confirmed === undefined
      ? 'no hash was compared, because the cluster has not recorded one since the full backup'
      : `the hash at revision ${confirmed.index} is ${confirmed.hash}, which matches the cluster's`;
  return `restored the ${keyCount} keys of ${formatMoment(moment)}; ${comparison}`;
}

function describeSpan({ from, to }: Span): string {
  return `any moment from ${formatMoment(from)} to ${formatMoment(to)} can be restored`;
}

function printLines(stream: NodeJS.WriteStream, lines: readonly string[]): Promise<void> {
  return write(stream, lines.map((line) => `${printable(line)}\n`).join(''));
}
