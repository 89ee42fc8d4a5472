/** Tells the user which keys a restore leaves as they are, and why. */

import { warn } from '../../output.js';
import type { Reason } from './plan.js';

const REASONS: Readonly<Record<Reason, string>> = {
  same: 'already match the backup',
  held: 'currently have a lease or an expiry, as locks do',
  expiring: 'differ from the backup, but have an expiry; add --overwrite-expiring unless they are locks',
  ended: 'had a lease in the backup, or would have expired by now',
  present: 'already exist (--only-missing)',
  queued: 'belong to queues (--queues skip)',
};

/** The user has not asked to skip these keys, and so may think that they are restored. */
const NAMED: readonly Reason[] = ['held', 'expiring', 'ended'];
/** For each reason. A prefix may have millions of web sessions. */
const NAMES_MAX = 20;

export class SkippedKeys {
  readonly #names = new Map<Reason, string[]>(NAMED.map((reason) => [reason, []]));

  add(key: string, reason: Reason): void {
    const names = this.#names.get(reason);
    if (names !== undefined && names.length < NAMES_MAX) names.push(key);
  }

  report(counts: Readonly<Record<Reason, number>>): void {
    for (const [reason, text] of Object.entries(REASONS) as [Reason, string][]) {
      const count = counts[reason];
      if (count > 0) warn(`${count} keys are left unchanged: they ${text}`);
      for (const key of this.#names.get(reason) ?? []) warn(`  ${key}`);
      if (NAMED.includes(reason) && count > NAMES_MAX) warn(`  and ${count - NAMES_MAX} more`);
    }
  }
}
