/**
 * The due times of a schedule. One node computes them and writes them into the log, since nodes may
 * differ in their data on time zones.
 */

import { createRequire } from 'node:module';
import type * as Croner from 'croner';
import { TTL_MS_MAX } from '../../../api/limits.js';
import { MISSED_AFTER_MS } from '../../../api/queues.js';
import type { ScheduleRecord } from '../../../state-machine/queues/records.js';
import { ServiceError } from '../../../api/service-error.js';

export interface DueTimes {
  /** The first due time after `timeMs`, and the last one before it; undefined if there is none. */
  after(timeMs: number): number | undefined;
  before(timeMs: number): number | undefined;
}

/**
 * Recognizes AWS's cron format: six fields with the year last, and a "?" for the day of the month
 * or of the week. Other six-field formats start with the seconds. There the "?" would be in the
 * hour or the month, where it is never valid.
 */
const AWS_FORM = /^\s*\S+\s+\S+\s+(?:\?\s+\S+\s+\S+|\S+\s+\S+\s+\?)\s+(?:\*|\d{4})\S*\s*$/;

/** The parser is loaded late, since most nodes never need it. */
function loadCroner(): typeof Croner {
  return createRequire(import.meta.url)('croner') as typeof Croner;
}

/**
 * Quartz counts the days of the week from Sunday as 1, while Spring and cron count from Monday as
 * 1. Seven fields with a "?" for the day of the month are Quartz's, since Spring has no year.
 * Throws `bad-request` for such an expression, unless only one reading is valid or both agree.
 */
export function refuseAmbiguousCron(cron: string): void {
  const [, , , dayOfMonth, , dayOfWeek, year] = cron.trim().split(/\s+/);
  if (dayOfMonth !== '?' || year === undefined) return;
  const [usual, quartz] = [false, true].map((isSundayOne) => readWeekdays(cron, isSundayOne));
  if (usual === undefined || quartz === undefined || usual === quartz) return;
  const message = `cron must name its days of the week, such as MON or MON-FRI: "${dayOfWeek}" means ${quartz} in Quartz, but ${usual} in Spring and cron`;
  throw new ServiceError('bad-request', message, { field: 'cron' });
}

const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];

/**
 * The weekdays that the expression selects with this numbering; undefined if it is then invalid.
 */
function readWeekdays(cron: string, alternativeWeekdays: boolean): string | undefined {
  try {
    const options = { alternativeWeekdays, sloppyRanges: true };
    const { dayOfWeek } = new (loadCroner().CronPattern)(cron, undefined, options);
    return WEEKDAYS.filter((_, day) => dayOfWeek[day] !== 0).join(',');
  } catch {
    return undefined;
  }
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export const isInterval = (cron: string): boolean => cron.startsWith('@every');

/** The due times are multiples of the interval since 1970, so they don't drift with a restart. */
function parseInterval(cron: string): DueTimes {
  const [, count, unit = ''] = /^@every (\d+)(ms|[smhd])$/.exec(cron) ?? [];
  const everyMs = Number(count) * (UNIT_MS[unit] ?? NaN);
  if (everyMs % 1000 !== 0 || everyMs === 0 || everyMs > TTL_MS_MAX) {
    const message = `cron must specify an interval of 1 to ${TTL_MS_MAX / 1000} whole seconds, such as "@every 90s"; the units are ms, s, m, h and d`;
    throw new ServiceError('bad-request', message, { field: 'cron' });
  }
  return {
    after: (timeMs) => (Math.floor(timeMs / everyMs) + 1) * everyMs,
    before: (timeMs) => (Math.ceil(timeMs / everyMs) - 1) * everyMs,
  };
}

/** Throws `bad-request`. */
export function parseCron(cron: string, timeZone: string): DueTimes {
  const { Cron } = loadCroner();
  try {
    new Intl.DateTimeFormat('en', { timeZone }).format(0);
  } catch {
    const message = 'timeZone must be the name of a time zone, such as "UTC" or "Europe/Berlin"';
    throw new ServiceError('bad-request', message, { field: 'timeZone' });
  }
  if (isInterval(cron)) return parseInterval(cron);
  try {
    // The parser would treat an expression with a colon as a date.
    if (cron.includes(':')) throw new Error('it contains ":"');
    const isAws = AWS_FORM.test(cron);
    const times = new Cron(isAws ? `0 ${cron}` : cron, {
      timezone: timeZone,
      // With this rule, "0 2,14 * * *" is as safe from daylight saving time as "0 2 * * *".
      fixedTimeRule: 'no-wildcard',
      // Steps from a start, as in "0/5".
      sloppyRanges: true,
      // AWS counts from Sunday as 1.
      alternativeWeekdays: isAws,
    });
    return {
      after: (timeMs) => times.nextRun(new Date(timeMs))?.getTime(),
      before: (timeMs) => times.previousRuns(1, new Date(timeMs))[0]?.getTime(),
    };
  } catch (error) {
    const reason = (error as Error).message.replace(/^Cron\w*: /, '');
    const message = `cron must be an expression such as "0 7 * * *", or with seconds "30 0 7 * * *": ${reason}`;
    throw new ServiceError('bad-request', message, { field: 'cron' });
  }
}

export interface Firing {
  /** The time that gets a job now; undefined if only missed times are skipped. */
  readonly dueAt: number | undefined;
  readonly nextAt: number | undefined;
}

/**
 * What a schedule does when `nextAt` has come. Say that it is due every hour, and the cluster was
 * down from 7:30 to 10:30. With `once`, 10:00 gets a job; with `skip`, nothing does. The next time
 * is 11:00 in both cases.
 */
export function planStep(
  times: DueTimes,
  { nextAt, missed }: Pick<ScheduleRecord, 'missed'> & { readonly nextAt: number },
  nowMs: number,
): Firing {
  const missedUntil = nowMs - MISSED_AFTER_MS;
  if (nextAt > missedUntil) return { dueAt: nextAt, nextAt: times.after(nextAt) };
  // Due times are whole seconds.
  const latest = times.before((Math.floor(missedUntil / 1000) + 1) * 1000) ?? nextAt;
  return {
    dueAt: missed === 'once' ? Math.max(nextAt, latest) : undefined,
    nextAt: times.after(missedUntil),
  };
}
