/** The console over a real cluster, as people use it. */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Page } from 'playwright-core';
import type { EventsResponse } from '../../../api/observability.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { startCluster } from '../../support/cluster.js';
import { ServerProcess } from '../../support/server-process.js';
import { waitFor } from '../../support/wait-for.js';
import { BROWSER, launch, pageOf } from './browser.js';
import { needs } from '../../support/needs.js';

const SEEN_MS_MAX = 1_000;
const SCRIPT = '<script>document.title = "broken"</script>';

/** Makes the page record when it showed which leader. */
const REMEMBER_LEADERS = `
  window.leaders = [];
  new MutationObserver(() => {
    const leader = document.querySelector('.facts dd')?.textContent;
    if (leader && leader !== window.leaders.at(-1)?.[0]) window.leaders.push([leader, Date.now()]);
  }).observe(document.body, { subtree: true, childList: true, characterData: true });`;

/** How long after its election the page showed this leader. */
async function seenAfterMs(page: Page, url: string, leader: string): Promise<number> {
  const shown = await page.evaluate<readonly (readonly [string, number])[]>('window.leaders');
  const answer = await fetch(`${url}/cluster/events?type=election-won`);
  const { events } = (await answer.json()) as EventsResponse;
  const won = events.findLast(({ node }) => node === leader);
  const [, shownMs = Number.NaN] = shown.findLast(([id]) => id === leader) ?? [];
  return shownMs - Date.parse(won?.time ?? '');
}

needs(BROWSER).serial('an election is shown, and keys and members can be edited', async (t) => {
  // Otherwise, a slow run would see an automatic snapshot before the one that it takes.
  const cluster = await startCluster(t, { raft: { snapshotThreshold: '1GiB' } });
  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await pageOf(t, browser);
  const leaderShown = page.locator('.facts dd').first();
  /** A busy machine causes extra elections, so the page only has to show the current leader. */
  const waitForLeaderOnPage = (previous?: string): Promise<string> =>
    waitFor('the leader on the page', async () => {
      const [shown, leader] = [await leaderShown.textContent(), await cluster.leader()];
      return shown === leader && leader !== previous && leader;
    });
  let [other = ''] = cluster.ids;
  await page.goto(`${cluster.url(other)}/ui/`);
  const leader = await waitForLeaderOnPage();
  if (leader === other) {
    other = cluster.ids.find((id) => id !== leader) ?? '';
    await page.goto(`${cluster.url(other)}/ui/`);
  }
  await page.evaluate(REMEMBER_LEADERS);
  await cluster.kill9(leader);
  let seenMs = await seenAfterMs(page, cluster.url(other), await waitForLeaderOnPage(leader));
  // Other load on the machine may delay one election's display, but not all of them.
  for (let more = 5; more > 0 && !(seenMs < SEEN_MS_MAX); more -= 1) {
    const before = await cluster.leader();
    await fetch(`${cluster.url(other)}/cluster/transfer`, { method: 'POST', body: '{}' });
    seenMs = await seenAfterMs(page, cluster.url(other), await waitForLeaderOnPage(before));
  }
  t.true(seenMs < SEEN_MS_MAX, `the election is seen after ${seenMs} ms`);
  await page.getByRole('alert').or(page.locator('.banner.critical')).first().waitFor();

  await page.goto(`${cluster.url(other)}/ui/#/keys?new=1`);
  await page.getByLabel('Key', { exact: true }).last().fill(SCRIPT);
  await page.getByLabel('Value').fill(SCRIPT);
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('heading', { name: SCRIPT }).waitFor();
  t.is(await page.locator('pre.value').textContent(), SCRIPT);
  await waitFor('the title', async () => (await page.title()) === `${SCRIPT} · Keys · test · quorumkv`);

  await page.goto(`${cluster.url(other)}/ui/#/access`);
  const row = (name: string) => page.getByRole('row').filter({ hasText: name });
  const [users, roles] = [page.locator('form').first(), page.locator('form').last()];
  await roles.getByLabel('Role').fill('app');
  await roles.getByLabel('Right').selectOption('write');
  await roles.getByLabel('Prefix').fill('app/');
  await roles.getByRole('button', { name: 'Add' }).click();
  await row('app/').getByText('write').waitFor();
  await users.getByLabel('User').fill('alice');
  await users.getByLabel('Roles').fill('app');
  await users.getByRole('button', { name: 'Save' }).click();
  await page.getByLabel('Label').fill(SCRIPT);
  await page.getByRole('button', { name: 'New token' }).click();
  await page.getByText(/^New token for alice .*: [\w-]{43} Copy I have saved it$/).waitFor();
  await page.getByRole('button', { name: 'I have saved it' }).click();
  t.regex(await row(SCRIPT).innerText(), /^alice\s+<script>.*\s+[0-9a-f]{8}\s+\d+ \w+ \d{4}, /);
  page.once('dialog', (dialog) => void dialog.accept());
  await row('alice').getByRole('button', { name: 'Revoke' }).click();
  await row('alice').getByRole('button', { name: 'Revoke' }).waitFor({ state: 'detached' });

  await page.goto(`${cluster.url(other)}/ui/#/members`);
  const ownLog = page.getByRole('table', { name: 'Snapshots and logs' }).getByRole('row', { name: other });
  await ownLog.getByText('none yet').waitFor();
  await page.getByRole('button', { name: 'Take a snapshot' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Take snapshot' }).click();
  await ownLog.getByText('at index').waitFor();
  t.regex(await ownLog.innerText(), /\s1 to \d+\s.*raft\.trailingLog keeps/s);
  await page.getByRole('row', { name: leader }).getByRole('button', { name: 'Remove' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
  await page.getByText('Done.').waitFor();
  await page.getByRole('row', { name: leader }).first().waitFor({ state: 'detached' });

  const [raft = '', rpc = '', http = ''] = await freeAddresses(3);
  const file = path.join(cluster.folder, 'n4.yaml');
  const node = { nodeID: 'n4', bindAddr: raft, dataDir: path.join(cluster.folder, 'n4') };
  // It waits to be added, since nothing listens at the address that it tries to join.
  const join = { name: 'test', join: await freeAddresses(1) };
  writeFileSync(file, JSON.stringify({ httpAddr: http, rpcAddr: rpc, raft: node, cluster: join }));
  const added = new ServerProcess(file);
  t.teardown(async () => {
    added.signal('SIGKILL');
    await added.ended();
  });
  await waitFor('the new node', () => added.lines.some((line) => line.includes('waiting')));
  for (const [label, text] of [
    ['Id', 'n4'],
    ['Raft address', raft],
    ['RPC address', rpc],
    ['HTTP address', http],
  ] as const)
    await page.getByLabel(label, { exact: true }).fill(text);
  await page.getByRole('button', { name: 'Add' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Add' }).click();
  await waitFor(
    'the form is cleared',
    async () => (await page.getByLabel('RPC address').inputValue()) === '',
  );
  await page.getByRole('row', { name: 'n4' }).first().waitFor();
});
