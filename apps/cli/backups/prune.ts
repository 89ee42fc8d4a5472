/** `kv backups prune`: deletes expired backups on demand, as the leader does automatically. */

import { applyRetention, findExpired, type Retention } from '../../../backup/retention.js';
import { readDurationMs } from '../../../api/units.js';
import { readBackups } from '../../../backup/restore/archive-access.js';
import { readRunTimes } from '../../../backup/run-times.js';
import { explainMonths } from '../../../configs/checks/explain-months.js';
import { EXIT, type Context } from '../context.js';
import { printLine, warn } from '../output.js';
import { withTarget, type ArchiveFlags } from './archive.js';

export interface PruneFlags extends ArchiveFlags {
  readonly keep: string;
  readonly dryRun?: boolean;
  readonly force?: boolean;
}

export function pruneBackups({ format, signal }: Context, flags: PruneFlags): Promise<number> {
  const retention = parseKeep(flags.keep);
  const { dryRun = false, force = false } = flags;
  return withTarget(flags, async (target) => {
    const catalog = await readBackups(target, signal);
    const before = catalog.fullBackups;
    const runTimes = await readRunTimes(target, { signal });
    const hold = dryRun
      ? undefined
      : await applyRetention(target, catalog, retention, { signal, runTimes, isAbandoned: () => force });
    const count = dryRun
      ? findExpired(before, retention, runTimes).length
      : before.length - catalog.fullBackups.length;
    const deleted = before.slice(0, count).map(({ name }) => name);
    const kept = before.length - count;
    const summary = `${dryRun ? 'would delete' : 'deleted'} ${count} full backups with their changes, leaving ${kept}`;
    await printLine(format, { deleted, kept, dryRun }, [...deleted, summary].join('\n'));
    const unknownCount = before.slice(count, -1).filter(({ name }) => !runTimes.has(name)).length;
    if ('durationMs' in retention && unknownCount > 0)
      warn(
        `the archive doesn't record how long the cluster ran after ${unknownCount} of the ` +
          `remaining full backups, so they may be older than ${flags.keep}; to delete more, pass ` +
          'a number to --keep',
      );
    if (hold === undefined) return EXIT.done;
    warn(
      `a restore is still reading the remaining backups (${hold.name}); wait for it to finish, ` +
        'or add --force if it was killed',
    );
    return EXIT.error;
  });
}

function parseKeep(keep: string): Retention {
  const doubt = explainMonths(keep);
  if (doubt !== undefined) throw new Error(`--keep ${keep} ${doubt}`);
  const isCount = /^\d+$/.test(keep);
  if (isCount && Number(keep) > 0) return { count: Number(keep) };
  const duration = readDurationMs(keep, 'ms', { min: 1000, max: Infinity });
  if (duration.ok) return { durationMs: duration.value };
  if (!isCount) throw new Error(`--keep ${keep} ${duration.problem}`);
  throw new Error(
    `--keep ${keep} is not valid; pass a positive number of full backups, or a duration such as 7d`,
  );
}
