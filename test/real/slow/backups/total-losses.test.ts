import test from 'ava';
import { shipEvery } from '../../../server/backups/steps.js';
import { survivesTotalLosses } from '../../../server/backups/total-losses.js';
import { isFullMatrix } from '../../matrix.js';

/** As in `BACKUP_SEEDS=7,8,9`. */
const SEEDS = (process.env['BACKUP_SEEDS'] ?? (isFullMatrix ? '1,2,3' : '1')).split(',').map(Number);

for (const seed of SEEDS)
  test.serial(`seed ${seed}: a cluster keeps what it has archived through total losses`, async (t) => {
    shipEvery(t, 100);
    await survivesTotalLosses(t, { seed, losses: 2, isTimed: false });
  });
