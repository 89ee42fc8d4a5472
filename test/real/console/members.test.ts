/** The console while nodes of a real cluster come and go. */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { split } from 'shlex';
import type { ClusterStatusResponse, MemberStatus } from '../../../api/types.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { needs } from '../../support/needs.js';
import { ServerProcess } from '../../support/server-process.js';
import { shared } from '../../support/shared-fixture.js';
import { BROWSER } from './browser.js';
import { consoleFor, member, MEMBERS, refused, statusOf } from './mock-node.js';
import { AUTH, readOutcome, startStore } from './store-fixture.js';

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 2));

/** Fills in the placeholders of a command that the console shows, and runs it. */
async function startNode(t: ExecutionContext, command: string, id: string, address: string): Promise<void> {
  const { folder } = (await useStore()).cluster;
  const values: Record<string, string> = {
    '<id>': id,
    '<host:port>': address,
    '<directory>': path.join(folder, id),
    '<auth.peerSecret>': AUTH.peerSecret,
    '<auth.clients>': JSON.stringify(AUTH.clients),
  };
  const words = split(command)
    .filter((word) => word.trim() !== '')
    .map((word) => word.replace(/<.*>/, (placeholder) => values[placeholder]!));
  const program = words.indexOf('kv-server');
  const variables = words.slice(0, program).map((word) => word.split(/=(.*)/) as [string, string]);
  const emptyFile = path.join(folder, `${id}.yaml`);
  writeFileSync(emptyFile, '{}');
  const added = new ServerProcess(emptyFile, words.slice(program + 1), Object.fromEntries(variables));
  t.teardown(async () => {
    added.signal('SIGKILL');
    await added.ended();
  });
}

async function waitForVoter(id: string): Promise<MemberStatus> {
  const { cluster, call } = await useStore();
  return cluster.waitFor(`${id} votes`, async () => {
    const { members } = await call<ClusterStatusResponse>('GET', '/cluster/status');
    return members.find((one) => one.id === id && one.voter && one.ready === true);
  });
}

test('the command on Members adds a node to a cluster with a name and a secret', async (t) => {
  const { open, call } = await useStore();
  const page = await open(t, 'admin', 'members');
  const [address = ''] = await freeAddresses(1);
  await startNode(t, await page.locator('pre').innerText(), 'n3', address);
  await waitForVoter('n3');
  t.is((await fetch(`http://${address}/kv`)).status, 401);
  await call('DELETE', '/cluster/members/n3');
});

test('the Add dialog gives a command that starts the node at the entered addresses', async (t) => {
  const { open, call } = await useStore();
  const page = await open(t, 'admin', 'members');
  const [raft = '', rpc = '', http = ''] = await freeAddresses(3);
  const fields = { Id: 'n4', 'Raft address': raft, 'RPC address': rpc, 'HTTP address': http };
  for (const [label, text] of Object.entries(fields))
    await page.getByLabel(label, { exact: true }).fill(text);
  await page.getByRole('button', { name: 'Add' }).click();
  const dialog = page.getByRole('dialog');
  t.regex(await dialog.innerText(), /--join/);
  await startNode(t, await dialog.locator('pre').innerText(), 'n4', '');
  t.like(await waitForVoter('n4'), { raft, rpc, http });
  await dialog.getByRole('button', { name: 'Add' }).click();
  t.is(await readOutcome(page), 'Done.');
  await call('DELETE', '/cluster/members/n4');
});

test('a follower that is removed in its own console says so, even if no poll gets through', async (t) => {
  const { open } = await useStore();
  const [address = ''] = await freeAddresses(1);
  const page = await open(t, 'admin', 'members');
  await startNode(t, await page.locator('pre').innerText(), 'n5', address);
  await waitForVoter('n5');
  await page.goto(`http://${address}/ui/#/members`);
  await page.getByRole('row', { name: 'n5' }).getByRole('button', { name: 'Remove' }).click();
  await page.route('**/cluster/status', (route) => route.abort());
  await page.getByRole('alert').getByText('is not responding').waitFor();
  await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
  t.is(await readOutcome(page), 'Done.');
  await page.waitForEvent('requestfailed', (request) => request.url().endsWith('/whoami'));
  t.regex(await page.getByRole('alert').innerText(), /^n5 was removed from the cluster\./);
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
  let ready: MemberStatus['ready'] = false;
  const page = await consoleFor(t, 'members', {
    'cluster/status': () => statusOf([...MEMBERS.slice(0, 2), member('node3', { ready })]),
  });
  const row = page.getByRole('row', { name: 'node3' });
  t.is(await row.locator('.state').innerText(), 'catching up');
  t.deepEqual(await row.getByRole('button').allInnerTexts(), ['Remove']);
  // A joining node reports nothing until its own log names it as a member.
  for (const unknown of [null, undefined]) {
    ready = true;
    await row.getByText('up to date').waitFor();
    t.deepEqual(await row.getByRole('button').allInnerTexts(), ['Make leader', 'Remove']);
    ready = unknown;
    await row.getByText('unknown').waitFor();
    t.deepEqual(await row.getByRole('button').allInnerTexts(), ['Remove']);
  }
});

test('the error of a late transfer goes away once the node leads', async (t) => {
  let leaderId = 'node1';
  const page = await consoleFor(t, 'members', {
    'cluster/status': () => ({ ...statusOf(MEMBERS), leaderId }),
    'cluster/transfer': () => ({ ...refused(409, 'membership-conflict'), outcome: 'unknown' }),
  });
  await page.getByRole('row', { name: 'node3' }).getByRole('button', { name: 'Make leader' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Make leader' }).click();
  await page.getByRole('alert').waitFor();
  leaderId = 'node3';
  await page.getByText('node3 is the leader now.').waitFor();
  t.is(await page.getByRole('alert').count(), 0);
});

test('the warning about a stalled node links to the slow calls, which begin with it', async (t) => {
  const finding = { node: 'node3', message: 'node3 was not running.', remedy: 'Check it.' };
  const page = await consoleFor(t, '', {
    'cluster/alarms': () => ({ alarms: [{ ...finding, type: 'node-stalled', level: 'warning' }] }),
    'cluster/slow-calls': () => ({ findings: [finding], calls: [], measurements: [], nodes: [] }),
  });
  await page.getByRole('link', { name: 'See the slow calls' }).click();
  await page.getByRole('heading', { name: 'No slow calls' }).waitFor();
  t.is(await page.locator('.banner.warning strong').innerText(), finding.message);
});
