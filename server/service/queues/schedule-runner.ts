/**
 * Runs due schedules on the leader. Schedules under the same quota form a group; without a quota,
 * those of the same queue do. Groups are served round-robin. When a job is refused, as by a full
 * quota, its group **rests**: only one of its schedules is tried each second.
 */

import { splitKey } from '../../../state-machine/queues/layout.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../../node/scheduler.js';
import { ServiceError } from '../../../api/service-error.js';
import { SET_BACK_MS_MAX, rewindSchedules, stepSchedule, type ScheduleParts } from './schedules.js';

/** A job is late by at most this interval plus one commit. */
const EVERY_MS = 200;
/** The longest sleep of the leader, which gets no event when the wall clock is set. */
const SLEEP_MS_MAX = 10_000;
const SCHEDULES_AT_ONCE = 32;
/** How many schedules of one group run before the index of due schedules is read again. */
const GROUP_SCHEDULES_MAX = 128;
const RETRY_EVERY_MS = 1000;
/** Limits the retries per second, since a full disk makes every group rest. */
const RETRIED_GROUPS_MAX = 4;

interface DueGroup {
  /** The keys of the group's earliest due schedules. */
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
  /** The prefix of one of the blocked groups. */
  readonly prefix: string;
}

export class ScheduleRunner {
  readonly #parts: ScheduleParts;
  /** The groups with due schedules by prefix, as of the last run. */
  #due = new Map<string, DueGroup>();
  /**
   * The number of refusals of each resting group. The group that has rested longest comes first.
   */
  readonly #resting = new Map<string, number>();
  #retryAtMs = 0;
  /**
   * The latest time of day that this node has seen as the leader. It starts at infinity, so that a
   * new leader always checks for schedules that ran ahead under an earlier one.
   */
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
      // Not `calendarMs`, which is held back while the clocks disagree, perhaps only briefly.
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

  /** Picks another schedule of each resting group every time, since a smaller job may fit. */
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

  /** Resolves with whether any schedule has advanced to its next time. */
  async #step(schedules: readonly DueSchedule[], nowMs: number): Promise<boolean> {
    const refused = new Set<string>();
    // If few schedules are due, each may serve several missed times at once. The total stays within
    // `SCHEDULES_AT_ONCE` jobs.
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
