/** The console over TLS, through the gateway, and from the manager. */

import path from 'node:path';
import type { ExecutionContext } from 'ava';
import type { Page } from 'playwright-core';
import { KVClient } from 'quorumkv-client';
import type { EventsResponse } from '../../../api/observability.js';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { Subprocess } from '../../../scripts/launcher/subprocess.js';
import { certificates } from '../../support/certificates.js';
import { Cluster } from '../../support/cluster.js';
import { needs } from '../../support/needs.js';
import { shared } from '../../support/shared-fixture.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { BROWSER, pageOf } from '../../real/console/browser.js';
import { AUTH, startStore, visit } from '../../real/console/store-fixture.js';

const TOKEN = AUTH.clients[0]!.token;

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 3));

async function signIn(page: Page, origin: string): Promise<void> {
  await page.goto(`${origin}/`);
  await page.getByLabel('Token').fill(TOKEN);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.getByTitle('Signed in as admin').waitFor();
}

/** Writes a key, and waits until the console's own watch has reported that. */
async function checkWriteAndWatch(t: ExecutionContext, page: Page, kv: KVClient, key: string): Promise<void> {
  await visit(page, `keys?key=${key}`);
  const watching = page.waitForResponse(/\/watch\?/);
  await page.getByLabel('Live changes').check();
  await watching;
  await page.getByRole('button', { name: 'Write' }).click();
  await page.getByLabel('Value').fill('saved');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.locator('.live li', { hasText: `${key} saved` }).waitFor();
  t.is(await kv.get(key), 'saved');
  await page.getByLabel('Live changes').uncheck();
}

/** Starts a gateway or a manager before the shared cluster, and signs in to its console. */
async function openThrough(t: ExecutionContext, program: 'kv-gateway' | 'kv-manager'): Promise<Page> {
  const { cluster, browser } = await useStore();
  const [address = ''] = await freeAddresses(1);
  const endpoints = cluster.ids.map((id) => cluster.addresses(id).http).join();
  const server = new Subprocess(
    [process.execPath, path.join(ROOT, `bin/${program}.js`), '--endpoints', endpoints, '--listen', address],
    { cwd: cluster.folder, env: { ...process.env, KV_TOKEN: TOKEN } },
  );
  t.teardown(() => server.kill());
  await server.waitUntil('it is ready', async () => (await fetch(`http://${address}/readyz`)).ok, WAIT_MS);
  const page = await pageOf(t, browser);
  await signIn(page, `http://${address}`);
  return page;
}

test('the console works over TLS', async (t) => {
  const { ca, caFile, certFile, keyFile } = await certificates(t);
  const settings = { auth: AUTH, tls: { caFile, certFile, keyFile } };
  const cluster = await Cluster.create({ nodes: 1, settings });
  t.teardown(() => cluster.close());
  cluster.startAll();
  const origin = `https://${cluster.addresses('n1').http}`;
  const kv = new KVClient(origin, { tls: { ca }, auth: { token: TOKEN }, timeoutMs: WAIT_MS });
  t.teardown(() => kv.close());
  await kv.set('ready', '');
  // The browser doesn't know the test's authority.
  const page = await pageOf(t, (await useStore()).browser, { ignoreHTTPSErrors: true });
  await signIn(page, origin);
  await page.getByText('n1 is the only voter.').waitFor();
  await checkWriteAndWatch(t, page, kv, 'secure');
});

test('the console works through the gateway, also after its node was killed', async (t) => {
  const { cluster, connect } = await useStore();
  const page = await openThrough(t, 'kv-gateway');
  await checkWriteAndWatch(t, page, connect(t), 'before');
  await visit(page, 'overview');
  const served = await page.locator('.facts > div', { hasText: 'Answered by' }).locator('dd').innerText();
  await cluster.kill9(served);
  await page.getByText(`${served} is not responding.`).waitFor();
  await page.getByRole('group', { name: /is the leader/ }).waitFor();
  await checkWriteAndWatch(t, page, connect(t), 'after');
  cluster.start(served);
  await visit(page, 'overview');
  await page.getByText('All 3 voters are up.').waitFor();
});

test("the manager's console writes, and shows the events of a node that is down", async (t) => {
  const { cluster, connect } = await useStore();
  const page = await openThrough(t, 'kv-manager');
  await checkWriteAndWatch(t, page, connect(t), 'managed');
  const readEvents = async (): Promise<EventsResponse> => {
    const headers = { authorization: `Bearer ${TOKEN}` };
    return (
      await fetch(new URL('/cluster/events', page.url()), { headers })
    ).json() as Promise<EventsResponse>;
  };
  await waitFor('the manager has events of n3', async () =>
    (await readEvents()).events.some(({ node }) => node === 'n3'),
  );
  await cluster.kill9('n3');
  t.teardown(() => cluster.start('n3'));
  await waitFor('the manager misses n3', async () => (await readEvents()).unreachable?.includes('n3'));
  await visit(page, 'events');
  const shown = page.locator('main .node-name', { hasText: 'n3' });
  await shown.first().waitFor();
  t.true((await shown.count()) > 0);
});
