/**
 * On the leader: decides which schedules step when. Those under one quota, or else those of one
 * queue, form a group, and the groups take turns. Once a job is refused, as at a full quota, its
 * group rests, and only one of its schedules is tried each second.
 */

import { splitKey } from '../../../state-machine/queues/layout.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../../node/scheduler.js';
import { ServiceError } from '../../../api/service-error.js';
import { SET_BACK_MS_MAX, rewindSchedules, stepSchedule, type ScheduleParts } from './schedules.js';

/** A job is late by at most this interval plus one commit. */
const EVERY_MS = 200;
/** Nothing reports that the wall clock was set, so the leader sleeps no longer than this. */
const SLEEP_MS_MAX = 10_000;
const SCHEDULES_AT_ONCE = 32;
/** The schedules of one group that step before the index is read again. */
const GROUP_SCHEDULES_MAX = 128;
const RETRY_EVERY_MS = 1000;
/** A full disk makes every group rest. */
const RETRIED_GROUPS_MAX = 4;

interface DueGroup {
  /** The earliest ones. */
  readonly keys: string[];
  count: number;
}

interface DueSchedule {
  readonly prefix: string;
  readonly key: string;
}

/** The schedules that are due, and can't add their jobs. */
export interface BlockedSchedules {
  readonly count: number;
  /** That of one of their groups. */
  readonly prefix: string;
}

export class ScheduleRunner {
  readonly #parts: ScheduleParts;
  /** By prefix, as of the last run. */
  #due = new Map<string, DueGroup>();
  /** The refusals of each resting group. The one that has rested longest comes first. */
  readonly #resting = new Map<string, number>();
  #retryAtMs = 0;
  /** The latest time of day of this leader. A new one can't know those of the others. */
  #latestMs = Infinity;

  /** Runs until the node stops. */
  constructor(parts: ScheduleParts) {
    this.#parts = parts;
    parts.node.schedule(EVERY_MS, () =>
      this.#run().catch((error: unknown) => {
        if (!(error instanceof ServiceError)) throw error;
        return NEXT_INTERVAL;
      }),
    );
  }

  get blocked(): BlockedSchedules | undefined {
    const prefixes = [...this.#resting.keys()].sort();
    const count = prefixes.reduce((sum, prefix) => sum + (this.#due.get(prefix)?.count ?? 0), 0);
    return prefixes[0] === undefined ? undefined : { count, prefix: prefixes[0] };
  }

  /** Resolves with the time until there is more to do. Each step wakes this task again. */
  async #run(): Promise<number> {
    const { node } = this.#parts;
    while (node.isLeader() && node.hasServedFormat) {
      const firstAt = await node.store.queues.nextScheduleAt(0);
      if (firstAt === Infinity) break;
      if ((await node.timekeeper?.prepareRead()) === false) return NEXT_INTERVAL;
      const nowMs = node.store.calendarMs();
      this.#due = firstAt > nowMs ? new Map<string, DueGroup>() : await this.#findDue(firstAt, nowMs);
      const hasStepped = await this.#step([...this.#planRetries(), ...this.#planDue()], nowMs);
      // Not by the calendar: a jump back may not last.
      await this.#rewind(Math.floor(node.store.timeOfDayMs()));
      if (hasStepped && [...this.#due.values()].some(({ count }) => count > GROUP_SCHEDULES_MAX)) continue;
      const nextAt = firstAt > nowMs ? firstAt : await node.store.queues.nextScheduleAt(nowMs + 1);
      return Math.min(
        this.#resting.size > 0 ? RETRY_EVERY_MS : SLEEP_MS_MAX,
        nextAt - node.store.calendarMs(),
      );
    }
    this.#resting.clear();
    this.#latestMs = Infinity;
    return UNTIL_CHANGE;
  }

  async #rewind(nowMs: number): Promise<void> {
    const isSetBack = this.#latestMs - nowMs > SET_BACK_MS_MAX;
    if (isSetBack) await rewindSchedules(this.#parts, nowMs);
    if (isSetBack || nowMs > this.#latestMs) this.#latestMs = nowMs;
  }

  async #findDue(firstAt: number, nowMs: number): Promise<Map<string, DueGroup>> {
    const { store } = this.#parts.node;
    const quotas = await store.quotas.byPrefix();
    const groups = new Map<string, DueGroup>();
    await store.queues.forEachSchedule(firstAt, nowMs, (key) => {
      const prefix = quotas.covering(key)[0]?.prefix ?? splitKey(key)?.queue ?? '';
      const group = groups.get(prefix) ?? { keys: [], count: 0 };
      groups.set(prefix, group);
      group.count += 1;
      if (group.count <= GROUP_SCHEDULES_MAX) group.keys.push(key);
    });
    return groups;
  }

  /** Another schedule of the group each time, since a smaller job may fit. */
  #planRetries(): DueSchedule[] {
    for (const prefix of this.#resting.keys()) if (!this.#due.has(prefix)) this.#resting.delete(prefix);
    const logTimeMs = this.#parts.node.logTimeMs();
    if (logTimeMs < this.#retryAtMs) return [];
    this.#retryAtMs = logTimeMs + RETRY_EVERY_MS;
    return [...this.#resting].slice(0, RETRIED_GROUPS_MAX).flatMap(([prefix, refusals]) => {
      const keys = this.#due.get(prefix)?.keys ?? [];
      const key = keys[refusals % keys.length];
      return key === undefined ? [] : { prefix, key };
    });
  }

  #planDue(): DueSchedule[] {
    return [...this.#due]
      .filter(([prefix]) => !this.#resting.has(prefix))
      .flatMap(([prefix, { keys }]) => keys.map((key, rank) => ({ prefix, key, rank })))
      .sort((a, b) => a.rank - b.rank);
  }

  /** Resolves with whether a schedule has moved on. */
  async #step(schedules: readonly DueSchedule[], nowMs: number): Promise<boolean> {
    const refused = new Set<string>();
    // A few late schedules catch up with no more work than many punctual ones make.
    const timesMax = Math.max(1, Math.floor(SCHEDULES_AT_ONCE / schedules.length));
    let hasStepped = false;
    const take = async ({ prefix, key }: DueSchedule): Promise<void> => {
      if (refused.has(prefix)) return;
      const outcome = await stepSchedule(this.#parts, key, nowMs, this.#resting.has(prefix) ? 1 : timesMax);
      hasStepped ||= outcome === 'stepped';
      const refusals = this.#resting.get(prefix) ?? 0;
      if (this.#resting.delete(prefix) && outcome === 'stepped') this.#retryAtMs = 0;
      if (outcome !== 'refused') return;
      refused.add(prefix);
      this.#resting.set(prefix, refusals + 1);
    };
    for (let at = 0; at < schedules.length && this.#parts.node.isLeader(); at += SCHEDULES_AT_ONCE)
      await Promise.all(schedules.slice(at, at + SCHEDULES_AT_ONCE).map(take));
    return hasStepped;
  }
}
