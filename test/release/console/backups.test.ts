/** States of the backups that take a real cluster long to reach. */

import type { BackupsResponse } from '../../../api/backups.js';
import { needs } from '../../support/needs.js';
import { BROWSER } from '../../real/console/browser.js';
import { consoleFor } from '../../real/console/mock-node.js';
import { readRows } from '../../real/console/store-fixture.js';

const test = needs(BROWSER);

const OFF: BackupsResponse = {
  ...{ state: 'off', target: null, node: 'node1', error: null, everyMs: 3_600_000, keep: '24h' },
  ...{ isEncrypted: false, archivedRevision: null, lagMs: 0, backlogBytes: 0, backlogBytesMax: 1 },
  ...{ upload: null, archive: null },
};

const hoursAgo = (hours: number) => ({
  revision: 100 - hours,
  time: new Date(Date.now() - hours * 3_600_000).toISOString(),
});

test('the backups page says how to switch backups on, and then names their gaps', async (t) => {
  let backups = OFF;
  const page = await consoleFor(t, 'backups', { backups: () => backups });
  await page.getByText('Automatic backups are off.').waitFor();
  t.regex(await page.locator('pre').innerText(), /^backups:\n {2}to: /);

  const [first, lost, second, last] = [hoursAgo(20), hoursAgo(15), hoursAgo(10), hoursAgo(4)];
  const archive = {
    fullBackups: [first, second].map((moment) => ({ ...moment, name: moment.time, bytes: 1 })),
    spans: [
      { from: first, to: lost },
      { from: second, to: last },
    ],
    gaps: [
      { after: lost, before: second },
      { after: last, before: null },
    ],
    segments: 2,
    bytes: 4,
  };
  backups = { ...OFF, state: 'ok', target: 's3://b/p', archive, archivedRevision: 96, lagMs: 4 * 3_600_000 };
  await page.getByText("The newest changes can't be restored.").waitFor();
  const [back, upTo, newest] = await readRows(page, '.facts dd');
  t.regex(back!, /^20h ago /);
  t.deepEqual([upTo, newest], ['4h ago revision 96', '10h ago 1 B']);
  const [open, closed] = await readRows(page, '[aria-label=Gaps] tbody tr');
  t.regex(open!, /revision 96 the next full backup 4h$/);
  t.regex(closed!, /revision 85 .* revision 90 5h$/);
});

test('backups that work, but are far behind, are not shown as good', async (t) => {
  const backups = { ...OFF, state: 'ok', target: 's3://b/p', archivedRevision: 96, lagMs: 240_000 };
  const page = await consoleFor(t, 'backups', { backups: () => backups });
  t.regex(
    (await readRows(page, '.banner')).join(),
    /^Backups are behind\. Changes from the last 4min( \d+s)? /,
  );
});
