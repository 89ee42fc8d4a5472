/**
 * The console over a large store: every page answers, and every count that it shows is either exact
 * or marked as a part. `CONSOLE_KEYS` is the number of keys, a multiple of 1,000.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { Page } from 'playwright-core';
import type { GetResponse } from '../../../api/types.js';
import { readRows, startStore, type Store, type User, visit } from '../../real/console/store-fixture.js';
import { BROWSER } from '../../real/console/browser.js';
import { waitFor } from '../../support/wait-for.js';
import { needs } from '../../support/needs.js';

const KEYS = Number(process.env['CONSOLE_KEYS'] ?? 100_000);
/** One folder without subfolders, a folder of 100 folders, and keys with a time to live. */
const SHARES = { flat: 0.6, tenants: 0.25, cache: 0.15 };
const LEASES = 120;
const TTL_MS = 3_600_000;
const TXN_OPS = 1000;
const FILL_CONCURRENCY = 4;

const format = (count: number): string => Math.round(count).toLocaleString('en');

function createSet(at: number): object {
  const [flat, tenants] = [KEYS * SHARES.flat, KEYS * SHARES.tenants];
  if (at < flat) return { op: 'set', key: `app/flat/${at}`, value: 'v' };
  if (at < flat + tenants) return { op: 'set', key: `app/tenants/${at % 100}/${at}`, value: 'v' };
  return { op: 'set', key: `cache/${at}`, value: 'v', ttlMs: TTL_MS };
}

async function fill({ call }: Store): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < KEYS) {
      const from = next;
      next += TXN_OPS;
      await call('POST', '/txn', { ops: Array.from({ length: TXN_OPS }, (_, at) => createSet(from + at)) });
    }
  };
  await Promise.all(Array.from({ length: FILL_CONCURRENCY }, write));
  await Promise.all(Array.from({ length: LEASES }, () => call('POST', '/leases', { ttlMs: TTL_MS })));
}

async function waitForTotal(page: Page, keys: number): Promise<void> {
  const total = page.getByText(new RegExp(`^${format(keys)} keys, .* in total\\.$`));
  await total.waitFor({ timeout: 60_000 }).catch(async (cause: unknown) => {
    throw new Error(`the page shows: ${await page.getByRole('main').innerText()}`, { cause });
  });
}

/** The overview, the node's page, and for an administrator the backups of all those keys. */
async function visitCluster(page: Page, user: User, revision: number): Promise<void> {
  const keys = format(KEYS + 1);
  await visit(page, 'overview');
  await page.locator('.facts').getByText(keys, { exact: true }).waitFor();
  await page.getByRole('row').getByRole('link', { name: 'n1' }).click();
  await page.getByRole('heading', { name: 'n1' }).waitFor();
  await page.locator('.chart', { hasText: 'Keys' }).getByText(keys).waitFor();
  await visit(page, 'backups');
  if (user === 'alice') await page.getByText('This page requires the admin role').waitFor();
  else {
    const archived = page.locator('.facts').getByText(/^revision \d+$/);
    const isArchived = async () => Number((await archived.innerText()).split(' ')[1]) >= revision;
    await waitFor(`revision ${revision} on the page of the backups`, isArchived, 60_000);
  }
}

needs(BROWSER)(
  `every page answers with ${format(KEYS)} keys, as an administrator and as a user`,
  async (t) => {
    t.timeout(600_000);
    const to = mkdtempSync(path.join(tmpdir(), 'quorumkv-console-'));
    t.teardown(() => rmSync(to, { recursive: true, force: true }));
    // For the transactions that fill it. The console gives up on a request by its own limits.
    const store = await startStore(t, 1, { http: { requestTimeout: '60s' }, backups: { to } });
    await store.call('PUT', '/auth/quotas', { prefix: 'app/', keysMax: KEYS });
    await fill(store);
    await store.connect(t).lock('app/nightly', { holder: 'worker-1', ttlMs: 60_000 });
    const { revision } = await store.call<GetResponse>('GET', '/get?key=app/nightly');
    const ofApp = KEYS * (SHARES.flat + SHARES.tenants) + 1;
    const failures: string[] = [];
    let slowestMs = 0;

    for (const user of ['admin', 'alice'] as const) {
      const page = await store.open(t, user, 'members');
      page.on(
        'response',
        (response) => response.ok() || failures.push(`${response.status()} ${response.url()}`),
      );
      page.on('requestfinished', (request) => {
        const { requestStart, responseEnd } = request.timing();
        slowestMs = Math.max(slowestMs, responseEnd - requestStart);
      });
      await visit(page, 'keys');
      await waitForTotal(page, user === 'admin' ? KEYS + 1 : ofApp);
      await page.getByRole('link', { name: 'app/' }).click();
      await page.getByRole('link', { name: 'tenants/' }).waitFor();
      await waitForTotal(page, ofApp);
      t.deepEqual(await readRows(page, '.rows .folder .about'), [
        `${format(KEYS * SHARES.flat)} keys`,
        `${format(KEYS * SHARES.tenants)} keys`,
      ]);
      await page.getByRole('link', { name: 'flat/' }).click();
      await page.getByText(/^100 keys, .* so far\.$/).waitFor();
      await page.getByRole('button', { name: 'More' }).click();
      await page.getByText(/^200 keys, .* so far\.$/).waitFor();
      await page.getByRole('link', { name: '0', exact: true }).click();
      await page.locator('.versions').getByText('current').waitFor();

      await visit(page, 'locks');
      await page.getByText('worker-1').waitFor();
      // The search for locks doesn't read the other keys with a time to live.
      t.is(await page.getByText('Locks may be missing').count(), 0);
      await page.getByLabel('Locks with prefix').fill('app/n');
      await page.keyboard.press('Enter');
      await page.waitForURL(/prefix=/);
      await page.getByText('worker-1').waitFor();

      await visit(page, 'leases');
      if (user === 'alice') await page.getByText('No leases with keys that you can read.').waitFor();
      else {
        await page.getByRole('link', { name: 'Next page' }).waitFor();
        t.is(await page.locator('tbody tr').count(), 50);
        await visit(page, 'quotas');
        await page.getByText(`${format(ofApp)} of ${format(KEYS)}`).waitFor();
        await visit(page, 'watches');
        await page.getByText('No active watches.').waitFor();
      }
      await visitCluster(page, user, Number(revision));
      await page.close();
    }
    t.log(`the slowest request took ${Math.round(slowestMs)} ms`);
    t.deepEqual(failures, []);
  },
);
