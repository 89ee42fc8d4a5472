/** The pages about keys, locks, leases, quotas and watches, over a real cluster. */

import { readFile } from 'node:fs/promises';
import type { Page } from 'playwright-core';
import type { HistoryResponse } from '../../../api/types/history.js';
import type { PreviewListResponse } from '../../../api/inspection/previews.js';
import type { LocksResponse } from '../../../api/inspection/locks.js';
import type { GetResponse, LeaseResponse } from '../../../api/types.js';
import { shared } from '../../support/shared-fixture.js';
import { needs } from '../../support/needs.js';
import { BROWSER } from '../../real/console/browser.js';
import { readRows, startStore, visit } from '../../real/console/store-fixture.js';

/** Ten hours, so that the time left that a page shows is the same during the whole test. */
const TTL_MS = 36_000_000;
const IMAGE = '<img src=x onerror="document.title=1">';

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 2));

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const row = (page: Page, hasText: string | RegExp) => page.getByRole('row').filter({ hasText });

test('one request lists folders with their sizes, and keys with previews, whatever they contain', async (t) => {
  const { call, open } = await useStore();
  const ops = [
    { key: 'list/folder/a', value: '123' },
    { key: 'list/folder/b/c', value: '4' },
    { key: `list/${IMAGE}`, value: IMAGE },
    { key: 'list/binary', valueBase64: '/wAB' },
    { key: 'list/blob', value: 'é'.repeat(2_000) },
    { key: 'list/empty ', value: '' },
    { key: 'list/odd\n\u202e\u{10feff}', value: 'a\0\nb' },
  ];
  await call('POST', '/txn', { ops: ops.map((op) => ({ op: 'set', ...op })) });
  const page = await open(t, 'admin', 'members');
  const requests: string[] = [];
  page.on('request', (request) => request.url().includes('/kv?') && requests.push(request.url()));
  await visit(page, 'keys?prefix=list/');
  t.deepEqual(await readRows(page, '.rows li'), [
    'folder/ 2 keys 32 B',
    `${IMAGE} ${IMAGE} 38 B`,
    'binary binary ff 00 01 3 B',
    `blob ${'é'.repeat(80)}… 3.91 KiB`,
    'empty␣ empty 0 B',
    String.raw`odd\n\u{202e}\xff a\x00 b 4 B`,
  ]);
  await page.getByText('7 keys, 4.07 KiB in total.').waitFor();
  t.is(requests.length, 1);
  await page.getByRole('link', { name: 'odd' }).click();
  t.is(await page.locator('pre.value').textContent(), 'a\\x00\nb');
  t.is(await page.locator('img').count(), 0);

  const { cursor, revision: listed } = await call<PreviewListResponse>('GET', '/kv?prefix=list/b&limit=1');
  const { revision } = await call<GetResponse>('GET', '/get?key=list/blob');
  await call('POST', '/set', { key: 'list/blob', value: 'x'.repeat(3_000) });
  const past = await call<PreviewListResponse>(
    'GET',
    `/kv?prefix=list/blob&previewBytes=9&revision=${revision}`,
  );
  t.deepEqual(
    past.entries,
    [{ key: 'list/blob', revision, valueBytes: 4_000 }],
    'no preview of a newer value',
  );
  const next = `/kv?prefix=list/b&previewBytes=2&cursor=${cursor!}`;
  t.is((await call<PreviewListResponse>('GET', next)).revision, listed);
  t.like((await call<PreviewListResponse>('GET', `${next}&latest`)).entries, [
    { valueBytes: 3_000, preview: 'xx' },
  ]);
});

test('a user sees what each version changed, restores one, and is warned before JSON is lost', async (t) => {
  const { call, connect, open } = await useStore();
  const kv = connect(t);
  const [key, good] = ['app/config', '{"host":"db-1","port":5432}'];
  const { revision } = await kv.set(key, good, { ttlMs: TTL_MS });
  const bad = await kv.set(key, '{"host":"db-1","port":1}', { ttlMs: TTL_MS });
  const page = await open(t, 'alice', `keys?key=${key}`);
  const version = (at: string) =>
    page.locator('.versions li', { has: page.getByText(`revision ${at}`, { exact: true }) });
  await version(bad.revision).locator('summary').click();
  t.deepEqual(await readRows(page, '.diff :is(del, ins)'), ['"port": 5432', '"port": 1']);
  t.deepEqual(await page.locator('.diff mark').allInnerTexts(), ['5432', '1']);
  t.is(await button(page, 'Restore this one').count(), 0, 'the current version');

  await version(revision).locator('summary').click();
  await version(revision).getByLabel('Show').selectOption('current');
  await version(revision).locator('ins', { hasText: '5432' }).waitFor();
  // Another client writes while the question is open.
  page.once(
    'dialog',
    (dialog) => void kv.set(key, '{"port":2}', { ttlMs: TTL_MS }).then(() => dialog.accept()),
  );
  await button(page, 'Restore this one').last().click();
  await page.getByText('Another client has changed this key: nothing was written.').waitFor();
  t.is(await kv.get(key), '{"port":2}');
  await page.locator('pre.value', { hasText: '"port": 2' }).waitFor();
  page.once('dialog', (dialog) => void dialog.accept());
  await button(page, 'Restore this one').last().click();
  await page.locator('pre.value', { hasText: '5432' }).waitFor();
  const restored = await call<GetResponse>('GET', `/get?key=${key}`);
  t.is(restored.value, good);
  t.true(restored.ttlMs! <= TTL_MS, 'it keeps the time to live');

  await button(page, 'Change').click();
  await page.getByLabel('Value').fill('{"port":5432,}');
  await button(page, 'Save').click();
  await page.getByRole('alert').getByText('the stored value is JSON').waitFor();
  t.is(await kv.get(key), good);
  await button(page, 'Replace the JSON anyway').click();
  await page.locator('pre.value.text').waitFor();
  t.is(await kv.get(key), '{"port":5432,}');
});

test('a restore takes back an expiry and a lease, and warns if it cannot put them back', async (t) => {
  const { connect, open } = await useStore();
  const kv = connect(t);
  const [prefix, key] = ['app/ending/', 'app/ending/a'];
  await kv.keepHistory(prefix);
  const lease = await kv.leases.grant(TTL_MS);
  const good = await kv.set(key, 'good');
  const bad = await kv.set(key, 'bad', { lease, ttlMs: TTL_MS });
  const page = await open(t, 'admin', `keys?prefix=${prefix}&key=${key}`);
  const questions: string[] = [];
  page.on('dialog', (dialog) => {
    questions.push(dialog.message());
    void (questions.length === 1 ? dialog.accept() : dialog.dismiss());
  });
  for (const { revision } of [good, bad]) {
    const row = page.locator('.versions li', {
      has: page.getByText(`revision ${revision}`, { exact: true }),
    });
    await row.locator('summary').click();
    await row.getByText('Restore this one').click();
    await page.locator('.detail pre.value', { hasText: 'good' }).waitFor();
  }
  t.like(await kv.getEntry(key, { verbose: true }), { value: 'good', ttlMs: undefined, lease: undefined });

  await kv.set(key, 'held', { lease });
  await kv.leases.revoke(lease);
  await page.reload();
  await button(page, 'Bring back').click();
  await page.getByText('Nothing was written.').waitFor();
  t.false(await kv.has(key));
  t.regex(questions.join('\n'), /^.*will lose its expiry.*(\n.*will be permanent.*){2}$/);
  await kv.removeHistoryRule(prefix);
});

test('a deleted binary value is restored byte for byte', async (t) => {
  const { call, open } = await useStore();
  await call('POST', '/set', { key: 'app/binary', valueBase64: '/wAB' });
  await call('DELETE', '/delete?key=app/binary');
  const page = await open(t, 'admin', 'keys?key=app/binary');
  await page.locator('.versions summary', { hasText: '3 B' }).click();
  page.once('dialog', (dialog) => void dialog.accept());
  await button(page, 'Restore this one').click();
  await page.locator('pre.value.binary').waitFor();
  t.is((await call<GetResponse>('GET', '/get?key=app/binary')).valueBase64, '/wAB');
});

test('locks show their holders and waiters, on whichever node those wait', async (t) => {
  const { call, cluster, connect, open, tokens } = await useStore();
  const lock = await connect(t).lock('app/nightly', { holder: IMAGE, ttlMs: TTL_MS });
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const waiting = connect(t, 'alice').lock('app/nightly', {
    holder: 'next',
    waitMs: TTL_MS,
    signal: stop.signal,
  });
  const headers = { Authorization: `Bearer ${tokens.admin}` };
  // Its body is kept, since the connection would be closed when it is collected.
  const watch = await fetch(`${cluster.urls[1]!}/watch?key=app/nightly`, { headers, signal: stop.signal });
  for (const id of [300, 26]) {
    await call('POST', '/leases', { id: String(id), ttlMs: TTL_MS });
    await call('POST', '/set', {
      key: `hidden/leader/${id.toString(16)}`,
      value: `pod-${id}`,
      lease: String(id),
    });
  }
  const page = await open(t, 'admin', 'locks');
  await row(page, 'next').waitFor();
  const [sdk = '', etcd = ''] = await readRows(page, 'tbody tr');
  t.true(sdk.startsWith(`app/nightly SDK ${IMAGE} acquired `), sdk);
  const acquired = await page
    .getByTitle(`revision ${lock.token}`, { exact: true })
    .locator('time')
    .getAttribute('datetime');
  t.is(acquired, (await call<HistoryResponse>('GET', '/history?key=app/nightly')).versions.at(-1)!.time!);
  t.regex(
    etcd,
    /^hidden\/leader etcd pod-300 lease 300 requested .*, [\d:]{8} (10h|9h 59min) pod-26 lease 26$/,
  );
  const first = await call<LocksResponse>('GET', '/locks?limit=1');
  const second = await call<LocksResponse>('GET', `/locks?limit=1&cursor=${first.cursor!}`);
  t.deepEqual([second.locks.map(({ name }) => name), second.cursor], [['hidden/leader'], null]);
  await t.throwsAsync(call('GET', '/locks?cursor=x'), { message: /"field":"cursor"/ });

  await visit(page, 'watches');
  await page.getByText('Open watches').waitFor();
  await row(page, 'alice').waitFor();
  const watches = await readRows(page, 'tbody tr');
  t.true(
    watches.some((text) => /^admin 127\.[\d.]+ n2 1 app\/nightly$/.test(text)),
    watches.join('\n'),
  );
  t.true(
    watches.some((text) => /^alice 127\.[\d.]+ n[12] 1 app\/nightly$/.test(text)),
    watches.join('\n'),
  );

  await visit(page, 'tenants');
  await row(page, /^alice/).waitFor();

  await visit(page, 'slow');
  await row(page, /event loop delay/)
    .first()
    .waitFor();
  await row(page, /% of a core/)
    .first()
    .waitFor();

  const ofAlice = await open(t, 'alice', 'locks');
  const [only = '', ...others] = await readRows(ofAlice, 'tbody tr');
  t.regex(only, /^app\/nightly .* next$/);
  t.deepEqual(others, []);
  await lock.release();
  const next = await waiting;
  // A client that only watches the key is not a waiter.
  await row(ofAlice, /next.*nobody/).waitFor();
  await watch.body!.cancel();
  await next.release();
});

test('an administrator revokes a lease, and sets and removes a quota', async (t) => {
  const { call, open } = await useStore();
  const { id } = await call<LeaseResponse>('POST', '/leases', { id: '4096', ttlMs: TTL_MS });
  await call('POST', '/txn', {
    ops: ['a', 'b', 'c', 'd'].map((key) => ({ op: 'set', key: `team/${key}`, value: 'v', lease: id })),
  });
  const page = await open(t, 'admin', 'quotas');
  page.on('dialog', (dialog) => void dialog.accept());
  await page.getByLabel('Prefix').fill('team/');
  await page.getByLabel('Max keys').fill('5');
  await button(page, 'Save').click();
  t.deepEqual(await readRows(page, 'tbody tr'), ['team/ 4 of 5, 80 % 28 B (no limit) Remove']);
  await visit(page, 'overview');
  await page.getByText('The quota for team/ is full or nearly full.').waitFor();
  await page.getByRole('link', { name: 'See the quotas' }).click();
  await button(page, 'Remove').click();
  await page.getByText('No quotas are set.').waitFor();

  await visit(page, 'leases');
  t.regex(
    (await readRows(page, 'tbody tr:has-text("4096")')).join(),
    /^4096 hex 0000000000001000 (10h|9h 59min) of 10h team\/a team\/b team\/c and 1 more$/,
  );
  await page.getByRole('link', { name: id }).click();
  await page.getByRole('link', { name: 'team/d' }).waitFor();
  await button(page, 'Revoke').click();
  await page.getByRole('heading', { name: 'Leases' }).waitFor();
  await t.throwsAsync(call('GET', '/get?key=team/a'), { message: /key-not-found/ });
});

test('a user without admin is offered only what they may do', async (t) => {
  const { call, open } = await useStore();
  for (const [id, key] of [
    ['7', 'shared/motd'],
    ['8', 'hidden/key'],
  ] as const) {
    await call('POST', '/leases', { id, ttlMs: TTL_MS });
    await call('POST', '/set', { key, value: 'old' });
    await call('POST', '/set', { key, value: 'new', lease: id });
  }
  await call('POST', '/set', { key: 'app/own', value: '' });
  const page = await open(t, 'alice', 'keys');
  t.deepEqual(await readRows(page, '.rows a'), ['app/', 'shared/']);
  const links = await page.getByRole('navigation', { name: 'Pages' }).getByRole('link').allInnerTexts();
  t.deepEqual(
    links.filter((name) => /Keys|Locks|Leases|Quotas|Watches|Tenants/.test(name)),
    ['Keys', 'Locks', 'Leases'],
  );
  t.is(await button(page, 'New key').count(), 1);

  await visit(page, 'keys?prefix=shared/&key=shared/motd');
  await page.locator('.versions summary').last().click();
  await page.locator('.diff').waitFor();
  t.deepEqual(await page.getByRole('main').getByRole('button').allInnerTexts(), ['Show', 'Export', 'Copy']);
  await page.getByRole('link', { name: 'lease 7' }).click();
  await page.getByText('Id in etcdctl').waitFor();
  t.is(await button(page, 'Revoke').count(), 0);
  await page.getByRole('link', { name: 'All leases' }).click();
  await page.getByRole('columnheader', { name: 'Lease' }).waitFor();
  t.deepEqual(await readRows(page, 'tbody td:first-child a'), ['7']);
  t.is(await page.getByRole('alert').filter({ hasText: 'allow' }).count(), 0);
});

test('a user finds a key by a part of its name, and exports and deletes its folder', async (t) => {
  const { call, open } = await useStore();
  await call('POST', '/leases', { id: '9', ttlMs: TTL_MS });
  const entries = [
    { key: `app/shop/=1+1 ${IMAGE}`, value: '=1+1\r\n"\u2028' },
    { key: 'app/shop/Payments/prod', valueBase64: '/wAB' },
  ];
  const others = [
    { key: 'app/shop/worker', value: '', lease: '9' },
    { key: 'app/shopping', value: '' },
    { key: 'hidden/payments', value: '' },
  ];
  await call('POST', '/txn', { ops: [...entries, ...others].map((op) => ({ op: 'set', ...op })) });
  const page = await open(t, 'alice', 'keys?prefix=payments');
  await page.getByRole('link', { name: 'Search key names for this text' }).click();
  await page.getByText(/^1 found among \d+ keys in total\.$/).waitFor();
  t.deepEqual(await readRows(page, '.rows li'), ['app/shop/Payments/prod']);

  await visit(page, 'keys?prefix=app/shop/');
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Export').click()]);
  t.is(download.suggestedFilename(), 'app-shop.jsonl');
  const lines = (await readFile(await download.path(), 'utf8')).trimEnd().split('\n');
  const exported = lines.map((line) => JSON.parse(line) as { ttlMs?: number });
  t.true(exported.pop()!.ttlMs! <= TTL_MS, 'the time that its lease has left');
  t.deepEqual(exported, entries);

  await button(page, 'Delete folder').click();
  await page.getByRole('dialog').getByText('It had 3 keys').waitFor();
  await page.getByRole('dialog').getByRole('button', { name: 'Delete folder' }).click();
  await page.getByText('Deleted 3 keys.').waitFor();
  await visit(page, 'keys?prefix=app/shop');
  await page.getByRole('link', { name: 'shopping' }).waitFor();
  t.deepEqual(await readRows(page, '.rows a'), ['shopping']);
  t.is(await button(page, 'Delete folder').count(), 0, 'this prefix is no folder');
});

test('a list says at its top that folders may be missing, and splits at the chosen separator', async (t) => {
  const { call, open } = await useStore();
  const names = [...Array.from({ length: 130 }, (_, at) => `sess:${at}`), 'users/ada'];
  const ops = names.map((name) => ({ op: 'set', key: `redis:${name}`, value: '{"ratio": 1.0}' }));
  await call('POST', '/txn', { ops });
  t.teardown(() => call<undefined>('DELETE', '/kv?prefix=redis:'));
  const page = await open(t, 'admin', 'keys?prefix=redis:');
  const notice = page.getByText('Folders and keys may be missing');
  await notice.waitFor();
  await button(page, 'More').click();
  await notice.waitFor({ state: 'detached' });
  t.is((await readRows(page, '.rows a'))[0], 'redis:users/');
  t.is(await button(page, 'Delete folder').count(), 0);

  await page.getByLabel('Separator').selectOption(':');
  t.deepEqual(await readRows(page, '.rows a'), ['sess:', 'users/ada']);
  await page.reload();
  await page.getByRole('link', { name: 'sess:', exact: true }).click();
  await page.getByRole('link', { name: '0', exact: true }).click();
  t.is(await page.locator('pre.value').innerText(), '{\n  "ratio": 1.0\n}');
  t.deepEqual(await readRows(page, '.breadcrumbs a'), ['all keys', 'redis:', 'sess:']);
  t.is(await button(page, 'Delete folder').count(), 1);
});

test('the editor indents JSON, and holds back a new key with a typo', async (t) => {
  const { connect, open } = await useStore();
  const page = await open(t, 'alice', 'keys?prefix=app/indented&new=1');
  await page.getByLabel('Value').fill('{"ratio":1.0,}');
  await button(page, 'Indent JSON').click();
  await page.getByText('This text is not JSON.').waitFor();
  await button(page, 'Save').click();
  await button(page, 'Store it as text').waitFor();
  await page.getByLabel('Value').fill('{"ratio":1.0}');
  await button(page, 'Indent JSON').click();
  await button(page, 'Save').click();
  await page.locator('pre.value').waitFor();
  t.is(await connect(t).get('app/indented'), '{\n  "ratio": 1.0\n}');
});

test('every page that takes a prefix warns of a star at its end', async (t) => {
  const { call, open } = await useStore();
  const warning = /The \* in shop\/\* is not a wildcard.* the prefix shop\/, without the \*/;
  for (const name of ['keys', 'locks'])
    await (await open(t, 'admin', `${name}?prefix=shop/*`)).getByText(warning).waitFor();
  t.teardown(async () => {
    await call('PUT', '/auth/roles/app', { revoke: ['shop/*'] });
    await call('PUT', '/auth/quotas', { prefix: 'shop/*' });
  });
  for (const [name, label, text] of [
    ['access', 'Role', 'app'],
    ['quotas', 'Max keys', '5'],
  ] as const) {
    const page = await open(t, 'admin', name);
    const questions: string[] = [];
    page.on('dialog', (dialog) => {
      questions.push(dialog.message());
      void dialog.accept();
    });
    await page.getByLabel(label, { exact: true }).fill(text);
    await page.getByLabel('Prefix').fill('shop/*');
    await page.keyboard.press('Enter');
    await page.getByText(warning).waitFor();
    t.regex(questions[0]!, warning);
  }
});

test('an erased value is never written back, and a rule is changed and removed', async (t) => {
  const { connect, open } = await useStore();
  const kv = connect(t);
  const [prefix, key] = ['shared/kept/', 'shared/kept/<b>'];
  await kv.keepHistory(prefix);
  await kv.set(key, 'leaked');
  await kv.delete(key);
  await kv.eraseHistory(key);
  const reader = await open(t, 'alice', `keys?prefix=${prefix}`);
  t.regex(
    (await readRows(reader, '.latest li'))[0]!,
    /^Revision \d+ by admin from .* shared\/kept\/<b> deleted$/,
  );
  t.is(await reader.locator('.latest button').count(), 0);

  const page = await open(t, 'admin', `keys?prefix=${prefix}&key=${key}`);
  page.on('dialog', (dialog) => void dialog.accept());
  await page.locator('summary', { hasText: 'erased' }).click();
  await page.getByText('This value was erased by admin').waitFor();
  t.is(await button(page, 'Restore this one').count(), 0);
  await button(page, 'Bring back').click();
  await page.getByText('was erased or is no longer in the history').waitFor();
  t.false(await kv.has(key));

  await button(page, 'Edit the rule').click();
  await page.getByLabel('Changes per key').fill('5');
  await button(page, 'Save the rule').click();
  await page.getByText('keeps 5 changes per key').waitFor();
  await button(page, 'Remove the rule').click();
  await button(page, 'Keep history').waitFor();
  t.deepEqual(await kv.historyRules(), []);
  await kv.compact((await kv.set('later', '')).revision);
  await page.reload();
  await page.getByText(/its versions are gone.*backup.*kv keep/).waitFor();
});

test('the changes of one revision are one group, with the command that undoes them', async (t) => {
  const { connect, open } = await useStore();
  const prefix = 'shared/my app/';
  const kv = connect(t).namespace(prefix);
  await kv.keepHistory('');
  await kv.set('old', '1');
  const deploy = kv.atomic().delete('old');
  for (let count = 0; count < 12; count += 1) deploy.set(`new${count}`, '1');
  await deploy.commit();
  const { revision } = (await kv.getEntry('new0'))!;
  const page = await open(t, 'admin', `keys?prefix=${prefix}`);
  const groups = await readRows(page, '.latest li');
  t.is(groups.length, 2);
  t.regex(groups[0]!, new RegExp(`^Revision ${revision} 13 changes by admin .*new11 .*old deleted`));
  t.is(
    await page.locator('.undo code').first().textContent(),
    `kv revert --prefix 'shared/my app/' --revision ${revision}`,
  );
  await kv.removeHistoryRule('');
  await connect(t).deletePrefix(prefix);
});
