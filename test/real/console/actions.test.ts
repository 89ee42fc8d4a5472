/** A button does what it says, to what the user has chosen, and its outcome can be seen. */

import { readFile } from 'node:fs/promises';
import type { ExecutionContext } from 'ava';
import type { Locator, Page } from 'playwright-core';
import { UnrecoverableError } from 'quorumkv-client';
import type { AuthResponse, TokenResponse } from '../../../api/types.js';
import { needs } from '../../support/needs.js';
import { shared } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { BROWSER } from './browser.js';
import { readOutcome, startStore, visit } from './store-fixture.js';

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

test('Remove keeps a dead job that was retried while its question was open', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('rescued');
  for (const id of ['a', 'b']) await queue.enqueue('', { id });
  const worker = queue.work(() => Promise.reject(new UnrecoverableError('no')), { onError: () => undefined });
  await waitFor('the jobs are dead', async () => (await queue.stats()).dead === 2);
  await worker.close();
  const page = await open(t, 'admin', 'queues?queue=queues/rescued/&job=a');
  page.once('dialog', (dialog) => void queue.retry('a').then(() => dialog.accept()));
  await button(page, 'Remove').click();
  t.is(await readOutcome(page), 'That job is no longer dead: nothing was changed.');
  t.like(await queue.stats(), { waiting: 1, dead: 1 });

  await visit(page, 'queues?queue=queues/rescued/&state=dead');
  acceptQuestions(page);
  await button(page, 'Remove all').waitFor();
  await button(page, 'Remove').click();
  await page.getByText('Removed 1 job.').waitFor();
  t.like(await queue.stats(), { waiting: 1, dead: 0 });
});

test('Find ignores spaces around a pasted id', async (t) => {
  const { connect, open } = await useStore();
  await connect(t).queue('found').enqueue('', { id: 'order 7' });
  const page = await open(t, 'admin', 'queues?queue=queues/found/');
  await page.getByLabel('Job id').fill(' order 7 ');
  await button(page, 'Find').click();
  const reaction = page.getByText(/has no job with this id|^Enqueued$/);
  await page.getByRole('heading', { name: /^Job/ }).waitFor();
  t.is(await reaction.textContent(), 'Enqueued');
});

test('a rule that grants every key needs a confirmation', async (t) => {
  const { call, open } = await useStore();
  const page = await open(t, 'admin', 'access');
  const readRules = async () =>
    (await call<AuthResponse>('GET', '/auth')).roles.find(({ name }) => name === 'all')?.rules;
  await page.getByLabel('Role', { exact: true }).fill('all');
  // Without a listener, Playwright dismisses the question.
  await button(page, 'Add').click();
  t.is(await readOutcome(page), 'Nothing was changed.');
  t.is(await readRules(), undefined);

  const questions = acceptQuestions(page);
  await page.getByLabel('Right').selectOption('write');
  await button(page, 'Add').click();
  await page.getByText('Created the role all.').waitFor();
  t.deepEqual(questions, ['The prefix is empty. Give the role all the rule "write" for every key?']);
  t.deepEqual(await readRules(), [{ prefix: '', right: 'write' }]);
  await call('DELETE', '/auth/roles/all');
});

test('the sign-in form takes input if the token is revoked while a dialog is open', async (t) => {
  const { call, open, tokens } = await useStore();
  await call('PUT', '/auth/users/bob', { roles: ['admin'] });
  const { token } = await call<TokenResponse>('POST', '/auth/users/bob/tokens');
  const page = await open(t, 'admin', 'members');
  await button(page, 'Sign out').click();
  await page.getByLabel('Token').fill(token);
  await button(page, 'Sign in').click();
  await button(page, 'Take a snapshot').click();
  await page.getByRole('dialog').waitFor();
  await call('DELETE', '/auth/users/bob');
  await page.getByLabel('Token').waitFor();
  await waitFor('the field has the focus', () => page.evaluate("document.activeElement.name === 'token'"));
  await page.keyboard.press('Control+A');
  await page.keyboard.type(tokens.admin);
  await page.keyboard.press('Enter');
  await button(page, 'Take a snapshot').click();
  await button(page.getByRole('dialog'), 'Take snapshot').click();
  t.regex(await readOutcome(page), /^(Done|In progress)/);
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

test('an export keeps the pause of a TTL', async (t) => {
  const { connect, open } = await useStore();
  await connect(t).set('devices/7', '', { ttlMs: HOUR_MS, pauseTtl: true });
  const page = await open(t, 'admin', 'keys?prefix=devices/');
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Export').click()]);
  t.regex(await readFile(await download.path(), 'utf8'), /"ttlMs":\d+,"pauseTtl":true}/);
});

/** Opens a key's editor at the size of a small laptop, and enters a text. */
async function edit(t: ExecutionContext, key: string, text: string): Promise<Page> {
  const page = await (await useStore()).open(t, 'admin', `keys?key=${key}`);
  await page.setViewportSize({ width: 1280, height: 800 });
  await button(page, 'Change').click();
  await page.getByLabel('Value').fill(text);
  return page;
}

test('the editor changes mixed line breaks only after a second click', async (t) => {
  const kv = (await useStore()).connect(t);
  await kv.set('mixed', 'a\r\nb\nc\r');
  const page = await edit(t, 'mixed', 'a\nb\nd\n');
  await button(page, 'Save').click();
  const reaction = page.getByText(/^(Saved|Not saved)/);
  t.regex(await reaction.innerText(), /^Not saved: .*line breaks/);
  t.is(await kv.get('mixed'), 'a\r\nb\nc\r');
  await button(page, 'Save with \\n').click();
  t.is(await readOutcome(page), 'Saved.');
  t.is(await kv.get('mixed'), 'a\nb\nd\n');
});

test("after a key's lease has ended, the text can be saved without the lease", async (t) => {
  const { call, connect } = await useStore();
  const kv = connect(t);
  const lease = await kv.leases.grant(HOUR_MS);
  await kv.set('leased', 'first', { lease });
  const page = await edit(t, 'leased', 'mine');
  await call('DELETE', `/leases/${lease}`);
  t.regex(await page.locator('form .notice').innerText(), new RegExp(`^Lease ${lease} has ended`));
  await button(page, 'Save without the lease').click();
  t.is(await readOutcome(page), 'Saved.');
  t.like(await kv.getEntry('leased', { verbose: true }), { value: 'mine', lease: undefined });
});

test('a save whose response is lost is not blamed on another client', async (t) => {
  const kv = (await useStore()).connect(t);
  await kv.set('lost', 'first', { ttlMs: HOUR_MS });
  const page = await edit(t, 'lost', 'second');
  const loseResponse = (beforeLoss?: () => Promise<unknown>) =>
    page.route(
      '**/set',
      (route) =>
        route
          .fetch()
          .then(beforeLoss)
          .then(() => route.abort()),
      { times: 1 },
    );
  await loseResponse();
  await button(page, 'Save').click();
  t.regex(await readOutcome(page), /^The key has this value, either from your save/);

  // This time the link stays down, so the page can't check the key at once.
  await button(page, 'Change').click();
  await page.getByLabel('Value').fill('third');
  await loseResponse(() => page.route(/\/get\?/, (route) => route.abort()));
  await button(page, 'Save').click();
  await page.getByText('the change may have been applied').waitFor();
  await page.unroute(/\/get\?/);
  t.regex(await page.locator('form .notice').innerText(), /^The key now has the value that you sent/);
  await button(page, 'Save').click();
  await page.getByText('The key has this value').waitFor();
  t.like(await kv.getEntry('lost', { verbose: true }), { value: 'third', version: 3 });
});

test('a refused save is not reported as saved if another client wrote the same value', async (t) => {
  const kv = (await useStore()).connect(t);
  await kv.set('stock', '5');
  const page = await edit(t, 'stock', '4');
  await kv.set('stock', '4');
  await button(page, 'Save').click();
  t.regex(await readOutcome(page), /or from another client/);
  t.like(await kv.getEntry('stock', { verbose: true }), { value: '4', version: 2 });
});

test("a conflict's buttons are in view on a small laptop", async (t) => {
  const kv = (await useStore()).connect(t);
  await kv.set('tall', 'first', { lease: await kv.leases.grant(HOUR_MS) });
  const page = await edit(t, 'tall', 'mine');
  await kv.set('tall', 'theirs\n'.repeat(50));
  await button(page, 'Replace it').waitFor();
  t.true(await isInView(button(page, 'Replace it')));
  t.true(await isInView(page.locator('pre', { hasText: 'theirs' })));
});

test('with the keyboard, Change is near a key that was opened, and Escape leads back', async (t) => {
  const { connect, open } = await useStore();
  const kv = connect(t);
  await Promise.all(Array.from({ length: 100 }, (_, at) => kv.set(`tabs/k${100 + at}`, 'v')));
  const page = await open(t, 'admin', 'keys?prefix=tabs/');
  await page.getByRole('link', { name: 'k100' }).press('Enter');
  await button(page, 'Change').waitFor();
  for (let tabs = 0; tabs < 3; tabs += 1) await page.keyboard.press('Tab');
  t.is(await page.locator(':focus').innerText(), 'Change');
  await page.keyboard.press('Escape');
  t.is(await page.locator(':focus').innerText(), 'k100');
  await page.keyboard.press('Enter');
  t.is(await page.locator(':focus').getAttribute('aria-label'), 'Key');
});

test('after an action, the focus is on its button, or on what has replaced it', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('focus');
  for (const [at, id] of ['a', 'b', 'c'].entries())
    await queue.enqueue('', { id, delayMs: (at + 1) * HOUR_MS });
  const page = await open(t, 'admin', 'queues?queue=queues/focus/&state=delayed');
  acceptQuestions(page);
  // A browser takes the focus from a disabled button when it next draws the page.
  await page.route(/configure|snapshot/, async (route) => {
    await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
    await route.continue();
  });
  const readFocus = async () => (await page.locator(':focus').allInnerTexts()).join();
  await button(page, 'Pause').press('Enter');
  await button(page, 'Resume').waitFor();
  t.is(await readFocus(), 'Resume');

  await button(page, 'Cancel').nth(1).press('Enter');
  await page.getByRole('link', { name: 'b', exact: true }).waitFor({ state: 'detached' });
  t.regex(await readFocus(), /^c\s/);

  await visit(page, 'members');
  await button(page, 'Take a snapshot').press('Enter');
  await button(page, 'Take snapshot').press('Enter');
  await readOutcome(page);
  t.is(await readFocus(), 'Take a snapshot');
});

test('dead jobs keep their buttons on a tablet', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('tablet');
  await queue.enqueue(JSON.stringify({ to: 'customer@example.com', template: 'order-confirmation' }));
  const fail = () => Promise.reject(new UnrecoverableError('the mail server refused the recipient'));
  queue.work(fail, { onError: () => undefined });
  await waitFor('the job is dead', async () => (await queue.stats()).dead === 1);
  const page = await open(t, 'admin', 'queues?queue=queues/tablet/&state=dead');
  // The ages of older jobs take more room.
  await page.clock.setFixedTime(Date.now() + 12.6 * HOUR_MS);
  await page.setViewportSize({ width: 768, height: 1024 });
  await page.reload();
  const { x, width } = (await button(page, 'Remove').boundingBox())!;
  const frame = (await page.locator('[aria-label=Jobs] .scroll').boundingBox())!;
  t.true(x + width <= frame.x + frame.width, `the button ends at ${x + width}`);
});
