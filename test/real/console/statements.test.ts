/** What the console states about a real node is true, and what it must hide is hidden. */

import { needs } from '../../support/needs.js';
import { shared } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { BROWSER } from './browser.js';
import { readRows, startStore, visit } from './store-fixture.js';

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
