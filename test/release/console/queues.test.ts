/** The page about queues, over a real node. */

import { once } from 'node:events';
import { UnrecoverableError } from 'quorumkv-client';
import { waitFor } from '../../support/wait-for.js';
import { needs } from '../../support/needs.js';
import { BROWSER } from '../../real/console/browser.js';
import { readRows, startStore, visit } from '../../real/console/store-fixture.js';

const IMAGE = '<img src=x onerror="document.title=1">';

needs(BROWSER)('a user sees their queues, and retries and removes jobs where they may', async (t) => {
  const { connect, open } = await startStore(t, 1);
  const kv = connect(t);
  const mail = kv.namespace('app/').queue('mail');
  await Promise.all([IMAGE, 'b', 'c', 'd'].map((id) => mail.enqueue(id, { id })));
  const worker = mail.work(() => Promise.reject(new UnrecoverableError(IMAGE)), { onError: () => undefined });
  await waitFor('the jobs are dead', async () => (await mail.stats()).dead === 4);
  await worker.close();
  await mail.schedule('digest', '0 7 1 1 *', '', { timeZone: 'Europe/Berlin' });
  await kv.namespace('shared/').queue('reports').enqueue('{"password":"x"}', { delayMs: '10h' });
  await kv.queue('hidden').enqueue('');
  await kv.namespace('app/').queue('audit').pause();

  const page = await open(t, 'alice', 'overview');
  page.on('dialog', (dialog) => void dialog.accept());
  const click = (name: string) => page.getByRole('button', { name, exact: true }).first().click();
  await page.getByText('mail in app/ has 4 dead jobs.').waitFor();
  await visit(page, 'queues');
  const [troubled = '', ...others] = await readRows(page, '.records tbody tr');
  // A worker is still counted for a moment after it has closed.
  t.regex(troubled, /^mail in app\/ dead jobs 0 0 0 4 none 0 4 \S 1$/);
  t.deepEqual(
    others.map((row) => row.replace(/ \S 0$/, '')),
    ['audit in app/ paused 0 0 0 0 none 0 0', 'reports in shared/ ok 0 0 1 0 none 0 0'],
  );
  await page.getByRole('link', { name: '4', exact: true }).click();
  const [first = ''] = await readRows(page, 'tbody tr:has-text("onerror")');
  t.true(first.startsWith(`${IMAGE} ${IMAGE} 1 of 10 ${IMAGE} `), first);
  t.is(await page.locator('img').count(), 0);

  await click('Remove');
  await page.getByText('Removed 1 job.').waitFor();
  await page.getByRole('link', { name: IMAGE }).waitFor({ state: 'detached' });
  await click('Retry');
  await page.getByText('Retried 1 job.').waitFor();
  await click('Retry all');
  await page.getByText('Retried 2 jobs.').waitFor();
  t.regex((await readRows(page, '.schedules tbody tr')).join(), /^digest 0 7 1 1 \* Europe\/Berlin .* never/);
  await page.locator('.schedules').getByRole('button').click();
  await page.locator('.schedules').waitFor({ state: 'detached' });
  t.like(await mail.stats(), { waiting: 3, dead: 0, schedules: 0 });

  await visit(page, 'queues?queue=shared/queues/reports/&state=delayed');
  await page.getByRole('cell', { name: /\b(10h|9h 59min)/ }).waitFor();
  t.deepEqual(await page.getByRole('main').getByRole('button').allInnerTexts(), ['Find', 'Reveal']);
});

needs(BROWSER)(
  'a user finds a job, reads its attempts and steps, cancels one, and pauses the queue',
  async (t) => {
    const { connect, open } = await startStore(t, 1);
    const orders = connect(t).namespace('app/').queue('orders', { keepResultMs: '1h', backoffMs: 1 });
    const id = 'order/7?&#';
    await orders.enqueue('book', { id });
    await orders.enqueue('', { id: 'hanging' });
    await orders.enqueue('', { id: 'a', delayMs: '9d' });
    await orders.enqueue('', { id: 'z', delayMs: '1d' });
    let isAborted = false;
    orders.work(
      async (job) => {
        if (job.id === 'hanging') return once(job.signal, 'abort').then(() => (isAborted = true));
        await job.step('charge', () => IMAGE);
        if (job.attempt === 1) throw new TypeError('fetch failed', { cause: new Error(IMAGE) });
        return job.receive('shipped', { waitMs: '3d' });
      },
      { name: 'shop-1', concurrency: 4, onError: () => undefined },
    );
    await waitFor('the job awaits its message', async () => (await orders.get(id))?.wakeOn !== undefined);

    const page = await open(t, 'alice', 'queues?queue=app/queues/orders/&state=delayed');
    page.on('dialog', (dialog) => void dialog.accept());
    const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
    const find = async (text: string): Promise<void> => {
      await page.getByLabel('Job id').fill(text);
      await click('Find');
    };
    t.deepEqual(await readRows(page, 'tbody a'), ['z', id, 'a']);
    await page.locator('.workers li', { hasText: /shop-1\s*1 of 4 busy/ }).waitFor();

    await find(id);
    t.regex(
      (await readRows(page, '.steps li')).join('\n'),
      /^charge done after .*<img .*\nshipped waiting until /,
    );
    t.regex(
      (await readRows(page, '[aria-label=Attempts] li')).join(),
      /^Attempt 1 failed .* on shop-1 .*TypeError: fetch failed at .*<img /,
    );
    t.is(await page.locator('img').count(), 0);
    t.regex((await readRows(page, '.facts')).join(), /Failed attempts 1 of 10/i);
    await page.getByLabel('Message shipped').fill('"draft"');
    const asked = page.waitForEvent('dialog');
    await page.goBack();
    t.is((await asked).message(), 'Discard the message you entered?');
    await page.goForward();
    for (const text of ['{"tracking": mistyped}', '{"tracking": "1Z99"}']) {
      await page.getByLabel('Message shipped').fill(text);
      await click('Send');
    }
    await page.getByRole('region', { name: 'Result' }).getByText('1Z99').waitFor();

    await page.goBack();
    await page.getByText('completed: 1').waitFor();
    await page.getByText('failed: 1').waitFor();
    await click('Pause');
    await page.getByRole('heading', { name: 'paused' }).waitFor();
    await click('Resume');
    await waitFor('the queue is resumed', async () => (await orders.stats()).paused !== true);
    await find('unknown');
    await page.getByText('has no job with this id').waitFor();

    await page.goBack();
    await find('hanging');
    await page.getByRole('heading', { name: 'Job hanging active' }).waitFor();
    await click('Cancel');
    await page.getByRole('heading', { name: 'Job hanging cancelled' }).waitFor();
    await waitFor('the handler is aborted', () => isAborted);
  },
);

needs(BROWSER)('a queue opens on the jobs that need attention, and stays there', async (t) => {
  const { connect, open } = await startStore(t, 1);
  const kv = connect(t);
  for (const [name, maxAttempts] of Object.entries({ mail: 10, reports: 1 })) {
    const queue = kv.queue(name, { maxAttempts, backoffMs: '1h' });
    await Promise.all(Array.from({ length: 12 }, () => queue.enqueue('')));
    const worker = queue.work(() => Promise.reject(new Error('no route')), { onError: () => undefined });
    await waitFor('the jobs have failed', async () => (await queue.stats()).failed === 12);
    await worker.close();
  }
  const page = await open(t, 'admin', 'queues?queue=queues/mail/');
  page.on('dialog', (dialog) => void dialog.accept());
  await page.getByRole('heading', { name: 'Queue mail failing' }).waitFor();
  t.deepEqual(await readRows(page, '.choice [aria-current]'), ['Delayed 12']);

  await visit(page, 'queues?queue=queues/reports/');
  await page.getByRole('button', { name: 'Retry all' }).click();
  await page.getByRole('link', { name: 'Waiting 12' }).waitFor();
  t.deepEqual(await readRows(page, '.choice [aria-current]'), ['Dead 0']);
});

needs(BROWSER)('a parent lists its children in pages, and each links back', async (t) => {
  const { connect, open } = await startStore(t, 1);
  const app = connect(t, 'alice').namespace('app/');
  const [albums, photos] = [app.queue('albums'), app.queue('photos', { maxAttempts: 1 })];
  await albums.enqueue('', { id: 'summer' });
  photos.work(({ value }) => (value === '1' ? Promise.reject(new Error('not a PNG file')) : { width: 640 }), {
    onError: () => undefined,
  });
  albums.work((job) =>
    Promise.allSettled(
      Array.from({ length: 53 }, (_, at) =>
        job.call(`photo ${at}`, photos, String(at), { delayMs: at < 2 ? 0 : '1h' }),
      ),
    ),
  );
  await waitFor(
    'two have ended',
    async () => (await albums.steps('summer')).filter(({ end }) => end).length === 2,
  );

  const page = await open(t, 'alice', 'queues?queue=app/queues/albums/&job=summer');
  const rows = await readRows(page, '.steps li');
  t.is(rows.length, 50);
  t.regex(
    rows.join('\n'),
    /^photo 0 completed .*640.*\nphoto 1 dead .*not a PNG file\nphoto 2 waiting child @/,
  );
  await page.getByRole('link', { name: 'Next page' }).click();
  await page.locator('.steps li', { hasText: 'photo 52' }).getByRole('link').first().click();
  await page.getByRole('link', { name: 'summer' }).click();
  await page.getByRole('heading', { name: 'Job summer' }).waitFor();
});
