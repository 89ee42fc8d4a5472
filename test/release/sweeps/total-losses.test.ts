/** With the intervals of a real node. */

import test from 'ava';
import { survivesTotalLosses } from '../../server/backups/total-losses.js';

const SEEDS = (process.env['BACKUP_SEEDS'] ?? '4').split(',').map(Number);

for (const seed of SEEDS)
  test.serial(`seed ${seed}: total losses cost no write that is ten seconds old`, async (t) => {
    t.timeout(300_000);
    await survivesTotalLosses(t, { seed, losses: 2, isTimed: true });
  });
