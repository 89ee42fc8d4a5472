/** The console while nodes of a real cluster come and go. */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { split } from 'shlex';
import type { ClusterStatusResponse } from '../../../api/types.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { needs } from '../../support/needs.js';
import { ServerProcess } from '../../support/server-process.js';
import { shared } from '../../support/shared-fixture.js';
import { BROWSER } from './browser.js';
import { consoleFor, member, MEMBERS, statusOf } from './mock-node.js';
import { AUTH, startStore } from './store-fixture.js';

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 2));

test('the command on Members adds a node to a cluster with a name and a secret', async (t) => {
  const { cluster, open, call } = await useStore();
  const page = await open(t, 'admin', 'members');
  const [address = ''] = await freeAddresses(1);
  const values: Record<string, string> = {
    '<id>': 'n3',
    '<host:port>': address,
    '<directory>': path.join(cluster.folder, 'n3'),
    '<auth.peerSecret>': AUTH.peerSecret,
    '<auth.clients>': JSON.stringify(AUTH.clients),
  };
  const words = split(await page.locator('pre').innerText())
    .filter((word) => word.trim() !== '')
    .map((word) => word.replace(/<.*>/, (placeholder) => values[placeholder]!));
  const program = words.indexOf('kv-server');
  const variables = words.slice(0, program).map((word) => word.split(/=(.*)/) as [string, string]);
  const emptyFile = path.join(cluster.folder, 'n3.yaml');
  writeFileSync(emptyFile, '{}');
  const added = new ServerProcess(emptyFile, words.slice(program + 1), Object.fromEntries(variables));
  t.teardown(async () => {
    added.signal('SIGKILL');
    await added.ended();
  });
  const listVoters = async () =>
    (await call<ClusterStatusResponse>('GET', '/cluster/status')).members.filter(({ voter }) => voter);
  await cluster.waitFor('the node votes', async () => (await listVoters()).length === 3);
  t.is((await fetch(`http://${address}/kv`)).status, 401);
  await call('DELETE', '/cluster/members/n3');
});

test('a removed node says so, and does not blame the others', async (t) => {
  const { cluster, open, call } = await useStore();
  const page = await open(t, 'admin', 'overview');
  await page.locator('.banner.good').waitFor();
  // As the leader, it knows no successor once it has stepped down.
  await cluster.waitFor('n1 leads', () => call<object>('POST', '/cluster/transfer', { to: 'n1' }));
  await page.getByRole('group', { name: 'n1 is the leader' }).waitFor();
  await cluster.waitFor('the removal is accepted', () => call<object>('DELETE', '/cluster/members/n1'));
  await cluster.exitCode('n1');
  await page.waitForEvent('requestfailed');
  t.regex(await page.getByRole('alert').innerText(), /^n1 was removed from the cluster\..* available at n2$/);
  t.notRegex(await page.getByRole('main').innerText(), /not responding|no leader|election|Leader\s+none/i);
});

test('without a secret, Members says which machines can join', async (t) => {
  const members = MEMBERS.map((one) => ({ ...one, rpc: `${one.id}.test:8081` }));
  let joinSettings: string[] = [];
  const page = await consoleFor(t, 'members', {
    'cluster/status': () => ({ ...statusOf(members), cluster: 'my shop', joinSettings }),
  });
  const section = page.getByRole('region', { name: 'Add a node' });
  t.regex(await section.innerText(), /only a node on the same machine can join/);
  t.regex(await page.locator('pre').innerText(), /^KV_CLUSTER_NAME='my shop' \\\n *kv-server /);
  joinSettings = ['auth.open'];
  await page.locator('pre', { hasText: 'KV_AUTH_OPEN=true' }).waitFor();
  t.regex(await section.innerText(), /No peer secret is needed\./);
  t.notRegex(await section.innerText(), /same machine/);
});

test('a member that cannot serve yet is not up to date, and is not offered as the leader', async (t) => {
  let ready: boolean | null = false;
  const page = await consoleFor(t, 'members', {
    'cluster/status': () => statusOf([...MEMBERS.slice(0, 2), member('node3', { ready })]),
  });
  const row = page.getByRole('row', { name: 'node3' });
  t.is(await row.locator('.state').innerText(), 'catching up');
  t.deepEqual(await row.getByRole('button').allInnerTexts(), ['Remove']);
  ready = null;
  await row.getByText('unknown').waitFor();
  ready = true;
  await row.getByText('up to date').waitFor();
  t.deepEqual(await row.getByRole('button').allInnerTexts(), ['Make leader', 'Remove']);
});
