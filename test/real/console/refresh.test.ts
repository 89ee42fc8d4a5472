/** The page of keys drops errors and notices that are no longer true. */

import { needs } from '../../support/needs.js';
import { shared } from '../../support/shared-fixture.js';
import { BROWSER } from './browser.js';
import { readRows, startStore, visit } from './store-fixture.js';

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 2));

test('a live change that creates the first key replaces "No keys with this prefix"', async (t) => {
  const { call, open } = await useStore();
  const page = await open(t, 'admin', 'keys?prefix=fresh/');
  await page.getByText('No keys with this prefix').waitFor();
  const watching = page.waitForResponse(/\/watch\?/);
  await page.getByLabel('Live changes').check();
  await watching;
  await call('POST', '/set', { key: 'fresh/first', value: 'v' });
  t.deepEqual(await readRows(page, '.rows li a'), ['first']);
  t.is(await page.getByText('No keys with this prefix').count(), 0);
});

test('the list, a search and the latest changes recover after an outage', async (t) => {
  const { call, open, cluster } = await useStore();
  await call('POST', '/set', { key: 'app/a', value: 'v' });
  const [list, search] = [await open(t, 'admin', 'keys'), await open(t, 'admin', 'keys')];
  for (const page of [list, search]) await readRows(page, '.rows li');
  const other = cluster.ids[1]!;
  await cluster.stop(other);
  await visit(list, 'keys?prefix=app/');
  await visit(search, 'keys?contains=app');
  for (const page of [list, search]) await page.locator('.key-list > .error').waitFor();
  await list.getByText('Could not load the changes').waitFor();

  cluster.start(other);
  await cluster.ready();
  t.deepEqual(await readRows(list, '.rows li a'), ['a']);
  t.deepEqual(await readRows(search, '.rows li a'), ['app/a']);
  await list.getByText('No changes are kept for this folder').waitFor();
  for (const page of [list, search])
    await page.locator('.key-list .error').first().waitFor({ state: 'detached' });
});
