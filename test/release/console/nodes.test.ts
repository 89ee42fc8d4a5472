/** The overview, and the pages of nodes and backups, over a real cluster. */

import { mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { Page } from 'playwright-core';
import type { AlarmsResponse } from '../../../api/observability.js';
import { shared } from '../../support/shared-fixture.js';
import { needs } from '../../support/needs.js';
import { BROWSER } from '../../real/console/browser.js';
import { readRows, startStore, visit } from '../../real/console/store-fixture.js';

const test = needs(BROWSER).serial;

const useStore = shared(async (scope) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-console-'));
  scope.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const target = path.join(folder, "it's here");
  return { ...(await startStore(scope, 3, { backups: { to: target } })), folder, target };
});

const fact = (page: Page, name: string) => page.locator('.facts > div', { hasText: name }).locator('dd');
const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });

/** The colours of all marks of a node: in the diagram, in tables and in the legends of charts. */
const coloursOf = (page: Page, id: string): Promise<readonly string[]> =>
  page.evaluate(`[...new Set([...document.querySelectorAll('.node-name, .legend, .diagram .node')]
    .filter((mark) => mark.textContent.startsWith('${id}'))
    .map((mark) => getComputedStyle(mark).getPropertyValue('--node')))]`);

test("a node's page shows what only that node knows, in the colour that it has everywhere", async (t) => {
  const { cluster, open } = await useStore();
  const page = await open(t, 'admin', 'overview');
  await page.locator('.chart .legend', { hasText: 'n3' }).first().waitFor();
  const [first, third] = [await coloursOf(page, 'n1'), await coloursOf(page, 'n3')];
  t.is(third.length, 1);
  t.notDeepEqual(first, third);

  await page.getByRole('row', { name: 'n3' }).getByRole('link').click();
  await fact(page, 'Applied index').getByText(/\d/).waitFor();
  t.is(await fact(page, 'Raft address').innerText(), cluster.addresses('n3').raft);
  await page.getByRole('region', { name: 'Recent events' }).waitFor();
  await page.getByRole('button', { name: 'Remove' }).waitFor();
  t.regex((await readRows(page, '.chart:has-text("Memory") figcaption')).join(), /^Memory n3: [\d.]+ MiB$/);
  t.deepEqual(await coloursOf(page, 'n3'), third);

  const asked = page.waitForRequest((request) => {
    const since = new URL(request.url()).searchParams.get('since');
    return since !== null && Date.now() - Number(since) >= 6 * 3_600_000;
  });
  await link(page, '6h').click();
  await asked;
  await page.getByRole('navigation', { name: 'Nodes' }).getByText('n2').click();
  await page.getByRole('heading', { name: 'n2' }).waitFor();
  t.is(await link(page, '6h').getAttribute('aria-current'), 'true');
});

test('a user without admin is offered no page or button that the node would refuse', async (t) => {
  const { open } = await useStore();
  const page = await open(t, 'alice', 'overview');
  const refused: string[] = [];
  page.on('response', (response) => response.status() === 403 && refused.push(response.url()));
  await page.getByTitle('Signed in as alice').waitFor();
  const offered = await readRows(page, 'header nav a');
  t.deepEqual(
    offered.filter((name) => ['Overview', 'Events', 'Members', 'Backups', 'Access'].includes(name)),
    ['Overview', 'Members'],
  );
  for (const [hash, text] of [
    ['members', 'up to date'],
    ['node?id=n2', 'Free disk'],
    ['backups', 'This page requires the admin role, which alice does not have.'],
    ['events', 'This page requires read access to every key'],
  ] as const) {
    await visit(page, hash);
    await page.getByText(text).first().waitFor();
    t.deepEqual(await page.getByRole('button').allInnerTexts(), ['Sign out'], hash);
  }
  t.deepEqual(refused, []);
});

test('the backups page shows how far back a restore can go, and a target that fails', async (t) => {
  const { call, open, folder, target, url } = await useStore();
  const page = await open(t, 'admin', 'backups');
  await page.getByText('Changes are backed up as they happen.').waitFor();
  await fact(page, 'Earliest restore point')
    .getByText(/ago|just now/)
    .waitFor();
  await page
    .getByRole('region', { name: 'Full backups' })
    .getByText(/\d (Ki)?B$/)
    .first()
    .waitFor();
  t.true((await page.locator('pre').innerText()).startsWith(`kv restore --from '${folder}/it'"'"'s here' `));

  renameSync(target, `${target}.away`);
  await call('POST', '/set', { key: 'app/a', value: '1' });
  await page.getByText('Backups are failing.').waitFor();
  t.is(await page.locator('.banner').count(), 1);
  const [ofAdmin, ofAlice, ofAnybody] = [
    await call<AlarmsResponse>('GET', '/cluster/alarms'),
    await call<AlarmsResponse>('GET', '/cluster/alarms', undefined, 'alice'),
    (await (await fetch(`${url}/readyz?verbose`)).json()) as AlarmsResponse,
  ].map(({ alarms }) => alarms.find(({ type }) => type === 'backup-failing')?.message ?? '');
  t.true(ofAdmin!.includes(folder), ofAdmin);
  for (const message of [ofAlice!, ofAnybody!]) {
    t.regex(message, /^Backups are failing/);
    t.false(message.includes(folder), 'only an administrator learns where the backups are');
  }
  renameSync(`${target}.away`, target);
  await page.getByText('Changes are backed up as they happen.').waitFor();
});

test('a dead node makes one banner, which its own page shows as well', async (t) => {
  const { cluster, open } = await useStore();
  await cluster.kill9('n3');
  const page = await open(t, 'alice', 'overview');
  await page.waitForResponse(
    async (response) =>
      response.url().endsWith('/alarms') && (await response.text()).includes('no-quorum-margin'),
  );
  for (const hash of ['overview', 'node?id=n3']) {
    await visit(page, hash);
    await page.getByRole('heading', { name: hash === 'overview' ? 'Overview' : 'n3' }).waitFor();
    await page.getByText('2 of 3 voters are up. If one more fails, writes will stop.').waitFor();
    t.deepEqual(await readRows(page, '.banner strong'), ['n3 is not responding.']);
  }
});
