/** A button does what it says, to what the user has chosen, and its outcome can be seen. */

import type { Locator, Page } from 'playwright-core';
import { UnrecoverableError } from 'quorumkv-client';
import type { AuthResponse } from '../../../api/types.js';
import { needs } from '../../support/needs.js';
import { shared } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { BROWSER } from './browser.js';
import { startStore, visit } from './store-fixture.js';

const HOUR_MS = 3_600_000;

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 1));

const button = (page: Page | Locator, name: string) => page.getByRole('button', { name, exact: true });

function acceptQuestions(page: Page): string[] {
  const questions: string[] = [];
  page.on('dialog', (dialog) => void (questions.push(dialog.message()) && dialog.accept()));
  return questions;
}

/** The second click comes once the page has reacted to the first, as on a fast network. */
async function doubleClick(target: Locator, reaction: () => Promise<unknown>): Promise<void> {
  const { mouse } = target.page();
  await target.click();
  await reaction();
  await mouse.down({ clickCount: 2 });
  await mouse.up({ clickCount: 2 });
}

async function isInView(target: Locator): Promise<boolean> {
  const { y, height } = (await target.boundingBox())!;
  return y >= 0 && y + height <= target.page().viewportSize()!.height;
}

test('a double-click on Retry or Run now runs one job, which the question names', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('clicks');
  for (const id of ['a', 'b', 'c']) await queue.enqueue('', { id });
  const worker = queue.work(() => Promise.reject(new UnrecoverableError('no')), { onError: () => undefined });
  await waitFor('the jobs are dead', async () => (await queue.stats()).dead === 3);
  await worker.close();
  for (const id of ['d', 'e', 'f']) await queue.enqueue('', { id, delayMs: '1h' });
  const page = await open(t, 'admin', 'queues');
  const questions = acceptQuestions(page);
  for (const [state, name] of Object.entries({ dead: 'Retry', delayed: 'Run now' })) {
    await visit(page, `queues?queue=queues/clicks/&state=${state}`);
    await page.locator('.workers').waitFor();
    const buttons = button(page, name);
    await doubleClick(buttons.first(), () => buttons.nth(2).waitFor({ state: 'detached' }));
    await page.getByText('Retried 1 job.').waitFor();
  }
  t.like(await queue.stats(), { waiting: 2, dead: 2, delayed: 2 });
  t.regex(questions.join(' '), /^Retry the job [abc]\? Run the job d now\?$/);
});

test('a double-click dismisses one new token', async (t) => {
  const page = await (await useStore()).open(t, 'admin', 'access');
  const saved = button(page, 'I have saved it');
  for (const at of [0, 1]) {
    await button(page, 'New token').click();
    await saved.nth(at).waitFor();
  }
  await doubleClick(saved.first(), () => saved.nth(1).waitFor({ state: 'detached' }));
  t.is(await saved.count(), 1);
});

test('Replace it writes at once, with the expiry that the editor shows', async (t) => {
  const { connect, open } = await useStore();
  const kv = connect(t);
  const lease = await kv.leases.grant(HOUR_MS);
  const page = await open(t, 'admin', 'keys');
  const replace = async (key: string, interfere: () => Promise<unknown>) => {
    await kv.set(key, 'first', { ttlMs: HOUR_MS, lease });
    await visit(page, `keys?key=${key}`);
    await page.locator('pre', { hasText: 'first' }).waitFor();
    await button(page, 'Change').click();
    await page.getByLabel('Value').fill('mine');
    await interfere();
    await button(page, 'Replace it').waitFor();
    const shownMs = 1000 * Number(await page.getByLabel('Expiry in seconds').inputValue());
    await button(page, 'Replace it').click();
    await page.locator('pre', { hasText: 'mine' }).waitFor();
    const entry = await kv.getEntry(key, { verbose: true });
    const hours = [shownMs, entry?.ttlMs ?? 0].map((ms) => Math.round(ms / HOUR_MS));
    return { value: entry?.value, lease: entry?.lease, hours };
  };
  t.deepEqual(await replace('changed', () => kv.set('changed', 'theirs', { ttlMs: 5 * HOUR_MS })), {
    value: 'mine',
    lease: undefined,
    hours: [5, 5],
  });
  t.deepEqual(await replace('deleted', () => kv.delete('deleted')), { value: 'mine', lease, hours: [1, 1] });
});

test('results and errors are in view, wherever their button is', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('long');
  await Promise.all(Array.from({ length: 40 }, () => queue.enqueue('', { delayMs: '1h' })));
  const page = await open(t, 'admin', 'queues?queue=queues/long/&state=delayed');
  await page.setViewportSize({ width: 768, height: 400 });
  acceptQuestions(page);
  await button(page, 'Run now').first().click();
  t.true(await isInView(page.getByText('Retried 1 job.')), 'the result in a list of jobs');

  await visit(page, 'access');
  await page.getByLabel('Role', { exact: true }).fill('not a name');
  await button(page, 'Add').click();
  t.true(await isInView(page.getByRole('alert')), 'the error on Access');
  await button(page, 'Dismiss').click();
  t.is(await page.getByRole('alert').count(), 0);
});

test('a role without rules is listed, and can be deleted', async (t) => {
  const { call, open } = await useStore();
  await call('PUT', '/auth/roles/unused', { rules: [] });
  const page = await open(t, 'admin', 'access');
  acceptQuestions(page);
  await page.getByRole('cell', { name: 'shared/' }).waitFor();
  const row = page.getByRole('row', { name: 'unused' });
  t.is(await row.count(), 1);
  await button(row, 'Delete').click();
  await row.waitFor({ state: 'detached' });
  t.deepEqual(
    (await call<AuthResponse>('GET', '/auth')).roles.map(({ name }) => name),
    ['app'],
  );
});

test('an export whose revision is compacted fails, and saves no mix of revisions', async (t) => {
  const { connect, open } = await useStore();
  const kv = connect(t);
  const write = (value: string) => kv.atomic().set('pair/a', value).set('pair/b', value).commit();
  await write('old');
  const page = await open(t, 'admin', 'keys?prefix=pair/');
  await page.getByText('2 keys').waitFor();
  await page.route(/\/kv\?.*verbose/, async (route) => {
    const url = new URL(route.request().url());
    url.searchParams.set('limit', '1');
    if ((url.searchParams.get('cursor') ?? '') !== '') {
      await write('new');
      await kv.compact((await kv.set('other', '')).revision);
    }
    await route.continue({ url: url.href });
  });
  await button(page, 'Export').click();
  const outcome = page.getByText(/Exported|nothing was saved/);
  t.regex(await outcome.innerText(), /compacted.*nothing was saved/);
});
