import test from 'ava';
import { ScannedRows } from '../../store/apply/scanned-rows.js';

test('the short scans of one entry add up, and those of different entries do not', (t) => {
  const scanned = new ScannedRows();
  for (let page = 0; page < 100; page += 1) scanned.add(1, 99);
  scanned.add(2, 99);
  scanned.add(3, 99);
  t.deepEqual([scanned.get(1), scanned.get(2), scanned.get(3)], [9900, 0, 0]);
});
