/** What the console leaves unchanged in a real node. */

import { KVClient } from 'quorumkv-client';
import { BROWSER, launch, pageOf } from './browser.js';
import { needs } from '../../support/needs.js';
import { startCluster } from '../../support/cluster.js';

const HOUR_MS = 3_600_000;

needs(BROWSER).serial('a key that is changed in the console keeps its lease and its expiry', async (t) => {
  const url = (await startCluster(t, { nodes: 1 })).url('n1');
  const client = new KVClient(url);
  t.teardown(() => client.close());
  const lease = await client.leases.grant(HOUR_MS);
  await client.set('edited', 'before', { lease, ttlMs: HOUR_MS });
  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await pageOf(t, browser);
  await page.goto(`${url}/ui/#/keys?key=edited`);
  await page.getByRole('button', { name: 'Change' }).click();
  await page.getByLabel('Value').fill('after');
  const { expiresAt } = (await client.getEntry('edited'))!;
  const request = page.waitForRequest('**/set');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.locator('pre', { hasText: 'after' }).waitFor();
  t.like(await client.getEntry('edited', { verbose: true }), { value: 'after', lease });
  t.true(Math.abs(((await request).postDataJSON() as { expiresAt: number }).expiresAt - expiresAt!) < 100);
});
