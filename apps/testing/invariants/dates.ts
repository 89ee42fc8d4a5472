/** Compares the dates of keys and delayed jobs with the true time, which no node knows. */

import { DATE_ROWS, dateOfDeadline } from '../../../state-machine/kv/layout/deadlines.js';
import { decodeHeader } from '../../../state-machine/kv/layout/records.js';
import type { Entry } from '../../../raft/entry.js';
import { invariant } from '../../../raft/invariant.js';
import { DRIFT_MS_MAX } from '../../../server/node/time-of-day/time-of-day.js';
import { applyEntry, type Rows } from './replay.js';

/** A follower is behind its leader by the way of a message, and so is an outvoted leader. */
const LATE_MS_MAX = 30;

interface Answer {
  readonly key: string;
  readonly date: number;
  readonly askedMs: number;
  readonly isFound: boolean;
}

export class DateInvariants {
  readonly answers = { found: 0, missing: 0 };
  /** Until this true time the clocks are set back, and the earlier time counts. */
  doubtedUntilMs = 0;
  readonly #rows: Rows = new Map();
  readonly #trueMs: () => number;
  readonly #mayBeLate: boolean;

  constructor(trueMs: () => number, { mayBeLate }: { readonly mayBeLate: boolean }) {
    this.#trueMs = trueMs;
    this.#mayBeLate = mayBeLate;
  }

  /** The keys that still have a date. */
  get openCount(): number {
    return [...this.#rows.keys()].filter((row) => row >= DATE_ROWS.gte && row < DATE_ROWS.lt).length;
  }

  /** Takes each entry as soon as it is committed. */
  apply(entry: Entry): void {
    for (const { kind, key, previous } of applyEntry(this.#rows, entry).changes)
      if (kind === 'expired' && previous !== undefined)
        this.#checkPassed(key, dateOfDeadline(decodeHeader(previous).deadlineMs) ?? 0);
  }

  /** For a read or a condition on a key that was written before it, and that nobody deletes. */
  checkAnswer({ key, date, askedMs, isFound }: Answer): void {
    this.answers[isFound ? 'found' : 'missing'] += 1;
    if (!isFound) this.#checkPassed(key, date);
    else if (!this.#mayBeLate && askedMs > this.doubtedUntilMs)
      invariant(
        askedMs <= date + LATE_MS_MAX,
        () => `${key} still existed ${askedMs - date} ms after its expiry date`,
      );
  }

  #checkPassed(key: string, date: number): void {
    const earlyMs = date - this.#trueMs();
    invariant(earlyMs <= DRIFT_MS_MAX + 1, () => `${key} expired ${earlyMs} ms before its expiry date`);
  }
}
