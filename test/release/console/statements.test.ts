/** What the console states about a real node is true, and what it must hide is hidden. */

import type { Route } from 'playwright-core';
import type { TokenResponse } from '../../../api/types.js';
import { needs } from '../../support/needs.js';
import { shared } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { BROWSER } from '../../real/console/browser.js';
import { readOutcome, readRows, startStore, visit } from '../../real/console/store-fixture.js';

const QUIET = { onError: () => undefined };

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 1));

test("a step's error hides a password, and a cancelled job's step waits for nothing", async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('steps', { keepResultMs: '1h' });
  await queue.enqueue('', { id: 'a' });
  const fail = () => Promise.reject(new Error('no route to postgres://app:hunter2@db/shop'));
  queue.work((job) => job.step('load', fail, { backoffMs: '1h' }), QUIET);
  await waitFor('the step has failed', async () => (await queue.get('a'))?.state === 'delayed');
  const page = await open(t, 'admin', 'queues?queue=queues/steps/&job=a');
  const readStep = async () => (await readRows(page, '.steps li')).join();
  t.regex(await readStep(), /waiting to retry/);
  const before = await readStep();
  await queue.cancel('a');
  await page.getByRole('heading', { name: 'Job a cancelled' }).waitFor();
  const cancelled = await readStep();
  t.deepEqual([/hunter2/.exec(before), /waiting|until/.exec(cancelled)], [null, null]);
  await page.locator('.steps').getByRole('button', { name: 'Reveal' }).click();
  t.regex(await readStep(), /hunter2/);
});

test('an empty list speaks only of what was searched, and what the user can read', async (t) => {
  const { connect, open } = await useStore();
  const lock = await connect(t).lock('hidden/lock');
  const page = await open(t, 'alice', 'locks');
  const readEmpty = () => readRows(page, '.empty:not(.loading)');
  t.deepEqual(await readEmpty(), ['No locks that you can read.']);
  await visit(page, 'keys?contains=hidden');
  await page.getByText('0 found').waitFor();
  t.deepEqual(await readEmpty(), ['No key names that you can read contain this text.']);
  const admin = await open(t, 'admin', 'locks?prefix=other/');
  t.deepEqual(await readRows(admin, '.empty:not(.loading)'), ['No locks with this prefix.']);
  await lock.release();
});

test('a quota that has refused one large write is not called full', async (t) => {
  const { call, open } = await useStore();
  await call('PUT', '/auth/quotas', { prefix: 'roomy/', bytesMax: 1000 });
  await t.throwsAsync(call('POST', '/set', { key: 'roomy/a', value: 'x'.repeat(2000) }));
  const page = await open(t, 'admin', 'overview');
  t.regex(
    await page.locator('.banner strong', { hasText: 'roomy/' }).innerText(),
    /^The quota for "roomy\/" has refused a write that didn't fit\./,
  );
});

test('a queue that does not exist is not ok, unlike an empty one', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('emptied');
  await queue.enqueue('', { id: 'a' });
  await queue.cancel('a');
  const page = await open(t, 'admin', 'queues?queue=queues/empt/');
  t.regex((await readRows(page, '.empty:not(.loading)')).join(), /^This queue does not exist\./);
  t.deepEqual(await readRows(page, 'h1'), ['Queue empt']);
  await visit(page, 'queues?queue=queues/emptied/');
  await page.getByRole('heading', { name: 'Queue emptied ok' }).waitFor();
});

test('the banner of a failing queue links to its dead jobs, if none is delayed', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('once', { maxAttempts: 1 });
  await Promise.all(Array.from({ length: 12 }, () => queue.enqueue('')));
  const worker = queue.work(() => Promise.reject(new Error('no route')), QUIET);
  await waitFor('the jobs are dead', async () => (await queue.stats()).dead === 12);
  await worker.close();
  await queue.enqueue('');
  const page = await open(t, 'admin', 'overview');
  const banner = page.locator('.banner', { hasText: 'Most attempts are failing.' });
  t.regex(await banner.innerText(), /once has 12 dead jobs/);
  await banner.getByRole('link').click();
  t.is((await readRows(page, '[aria-label=Jobs] tbody tr')).length, 12);
});

test("a key's value leaves the screen once a rule denies it", async (t) => {
  const { call, open } = await useStore();
  await call('POST', '/set', { key: 'app/pay/plan', value: 'a raise' });
  await call('POST', '/set', { key: 'app/pay/day', value: 'Friday' });
  for (const prefix of ['app/pay/plan', 'app/pay/']) {
    const [key, value] = prefix === 'app/pay/' ? ['day', 'Friday'] : ['plan', 'a raise'];
    const page = await open(t, 'alice', `keys?prefix=app/pay/&key=app/pay/${key}`);
    // It is in the list, and on the key's page.
    await page.getByText(value).nth(1).waitFor();
    await call('PUT', '/auth/roles/app', { grant: [{ prefix, right: 'deny' }] });
    await page.getByText(value).first().waitFor({ state: 'detached' });
    t.true(await page.getByRole('region', { name: 'Key', exact: true }).isVisible());
  }
});

test("Retry says that a step's final error stays, and resets the step on request", async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('final', { maxAttempts: 1, keepResultMs: '1h' });
  await queue.enqueue('', { id: 'a' });
  let [isFixed, runs] = [false, 0];
  const ship = () => (isFixed ? Promise.resolve() : Promise.reject(new Error('no carrier')));
  queue.work(async (job) => {
    runs += 1;
    await job.step('ship', ship, { maxAttempts: 1 }).catch((error: unknown) => {
      throw new Error(`not shipped: ${String(error)}`);
    });
  }, QUIET);
  const waitForDeath = (run: number) =>
    waitFor('the job is dead', async () => runs >= run && (await queue.get('a'))?.state === 'dead');
  await waitForDeath(1);
  isFixed = true;
  const page = await open(t, 'admin', 'queues?queue=queues/final/&state=dead');
  page.on('dialog', (dialog) => void dialog.accept());
  const retry = page.getByRole('cell').getByRole('button', { name: 'Retry' });
  const question = page.getByRole('dialog');

  let next = runs + 1;
  await page.getByRole('button', { name: 'Retry all' }).click();
  t.regex(await readOutcome(page), /^Queued 1 job again\. Steps keep their final errors/);
  await waitForDeath(next);

  next = runs + 1;
  await retry.click();
  await question.getByRole('button', { name: 'Retry' }).click();
  await page.getByText('Queued the job again. The step "ship" keeps its final error.').waitFor();
  await waitForDeath(next);

  await page.reload();
  await retry.click();
  await question.getByLabel('Reset "ship"').check();
  await question.getByRole('button', { name: 'Retry' }).click();
  t.is(await readOutcome(page), 'Queued the job again. The step "ship" was reset.');
  await waitFor('the job is completed', async () => (await queue.get('a'))?.state === 'completed');
});

test('Run now says that a step keeps its backoff or its sleep, and skips a backoff on request', async (t) => {
  const { connect, open } = await useStore();
  const queue = connect(t).queue('backoff', { keepResultMs: '1h' });
  await queue.enqueue('', { id: 'a' });
  let [tries, runs] = [0, 0];
  const load = () => (++tries === 1 ? Promise.reject(new Error('no route')) : Promise.resolve());
  queue.work(async (job) => {
    runs += 1;
    await job.step('load', load, { backoffMs: '1h' });
    await job.sleep('rest', '1h');
  }, QUIET);
  const page = await open(t, 'admin', 'queues?queue=queues/backoff/&job=a');
  page.on('dialog', (dialog) => void dialog.accept());
  const question = page.getByRole('dialog');
  let next = 1;
  const runNow = async (reset?: string): Promise<string> => {
    await waitFor('the job waits', async () => runs >= next && (await queue.get('a'))?.state === 'delayed');
    next = runs + 1;
    await page.reload();
    await page.getByRole('button', { name: 'Run now' }).click();
    if (reset !== undefined) await question.getByLabel(reset).check();
    await question.getByRole('button', { name: 'Run now' }).click();
    return readOutcome(page);
  };
  t.regex(await runNow(), /^Queued the job again\. The step "load" keeps its backoff until /);
  t.is(await runNow('Reset "load"'), 'Queued the job again. The step "load" was reset.');
  t.regex(await runNow(), /^Queued the job again\. The step "rest" keeps sleeping until /);
  t.is(tries, 2);
});

test('revoking a lease shows its result, and says that a registration returns', async (t) => {
  const { connect, open } = await useStore();
  const kv = connect(t);
  const registration = await kv.register('services/web', 'here', { ttlMs: '10s' });
  const changes: boolean[] = [];
  registration.onChange((isRegistered) => void changes.push(isRegistered));
  const { lease } = (await kv.getEntry('services/web', { verbose: true }))!;
  const page = await open(t, 'admin', `leases?id=${lease}`);
  const asked = page.waitForEvent('dialog').then((dialog) => dialog.accept().then(() => dialog.message()));
  await page.getByRole('button', { name: 'Revoke' }).click();
  t.regex(await asked, /registration returns/);
  await page.getByRole('heading', { name: 'Leases' }).waitFor();
  t.regex(await readOutcome(page), new RegExp(`^Revoked lease ${lease},.* registration returns`));
  await waitFor('the registration returns', () => changes.join() === 'false,true');
});

test("on a slow link, a user's value is gone at the sign-out, and hidden from the next user", async (t) => {
  const { call, open, tokens } = await useStore();
  await call('POST', '/set', { key: 'salaries', value: 'confidential' });
  await call('PUT', '/auth/users/carol', { roles: ['admin'] });
  const { token } = await call<TokenResponse>('POST', '/auth/users/carol/tokens');
  const page = await open(t, 'admin', 'keys?key=salaries');
  const value = page.locator('pre', { hasText: 'confidential' });
  const signIn = async (text: string): Promise<void> => {
    await page.getByLabel('Token').fill(text);
    await page.keyboard.press('Enter');
    await page.getByLabel('Token').waitFor({ state: 'detached' });
  };
  /** Holds back these requests, and reports whether the value is visible after `act`. */
  const isShownDuring = async (delayed: RegExp, act: () => Promise<void>): Promise<boolean> => {
    const held: Route[] = [];
    await page.route(delayed, (route) => void held.push(route));
    await act();
    await waitFor('a request is held back', () => held.length > 0);
    const isShown = await value.isVisible();
    await page.unroute(delayed);
    return isShown;
  };
  await value.waitFor();
  const signOut = () => page.getByRole('button', { name: 'Sign out' }).click();
  const afterSignOut = await isShownDuring(/whoami|status/, signOut);

  await signIn(token);
  await value.waitFor();
  await call('DELETE', '/auth/users/carol');
  await page.getByLabel('Token').waitFor();
  const forNextUser = await isShownDuring(/whoami|\/get\?/, () => signIn(tokens.alice));
  t.deepEqual({ afterSignOut, forNextUser }, { afterSignOut: false, forNextUser: false });
  await page.getByTitle('Signed in as alice').waitFor();
  t.is(await value.count(), 0);
});
