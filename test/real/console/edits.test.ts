/** What the editor keeps, shows and says, over a real node. */

import type { ExecutionContext } from 'ava';
import type { Page } from 'playwright-core';
import { structured } from 'quorumkv-client/structured';
import type { GetResponse } from '../../../api/types.js';
import { needs } from '../../support/needs.js';
import { shared } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { BROWSER } from './browser.js';
import { readOutcome, startStore } from './store-fixture.js';

const HOUR_MS = 3_600_000;

const test = needs(BROWSER).serial;
const useStore = shared((scope) => startStore(scope, 1));

const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();

async function edit(t: ExecutionContext, key: string): Promise<Page> {
  const page = await (await useStore()).open(t, 'admin', `keys?key=${key}`);
  await click(page, 'Change');
  return page;
}

test('a key that is changed in the console keeps its lease and its expiry', async (t) => {
  const client = (await useStore()).connect(t);
  const lease = await client.leases.grant(HOUR_MS);
  await client.set('edited', 'before', { lease, ttlMs: HOUR_MS });
  const page = await edit(t, 'edited');
  await page.getByLabel('Value').fill('after');
  const { expiresAt } = (await client.getEntry('edited'))!;
  const request = page.waitForRequest('**/set');
  await click(page, 'Save');
  await page.locator('pre', { hasText: 'after' }).waitFor();
  t.like(await client.getEntry('edited', { verbose: true }), { value: 'after', lease });
  t.true(Math.abs(((await request).postDataJSON() as { expiresAt: number }).expiresAt - expiresAt!) < 100);
});

test('a binary key keeps its value unless a text is entered', async (t) => {
  const { call } = await useStore();
  await call('POST', '/set', { key: 'binary', valueBase64: '/wAB' });
  const page = await edit(t, 'binary');
  await page.getByLabel('Expiry').fill('3600');
  await click(page, 'Save');
  t.is(await readOutcome(page), 'Saved.');
  const { valueBase64, ttlMs = 0 } = await call<GetResponse>('GET', '/get?key=binary');
  t.is(valueBase64, '/wAB');
  t.true(ttlMs > 0);

  await page.locator('.value-head time').waitFor();
  await click(page, 'Change');
  await page.getByLabel('Value').fill('text');
  await click(page, 'Save');
  t.is(await readOutcome(page), 'Saved.');
  t.like(await call('GET', '/get?key=binary'), { value: 'text' });
});

test('a structured value is indented, and a typo in it needs a second click', async (t) => {
  const kv = (await useStore()).connect(t);
  const values = kv.namespace('app/', { codec: structured() });
  await values.set('user', { name: 'Ada', born: new Date(0) });
  const stored = (await kv.get('app/user'))!;
  const page = await (await useStore()).open(t, 'admin', 'keys?key=app/user');
  const indented = `superjson:${JSON.stringify(JSON.parse(stored.slice('superjson:'.length)), null, 2)}`;
  t.is(await page.locator('pre.value').innerText(), indented);

  await click(page, 'Change');
  for (const typo of [stored.replace('"Ada"', '"Ada'), stored.replace('superjson', 'superjso')]) {
    await page.getByLabel('Value').fill(typo);
    await click(page, 'Save');
    t.regex(await page.getByText(/^(Saved|Not saved)/).innerText(), /^Not saved: the stored value is JSON/);
  }
  t.is(await kv.get('app/user'), stored);
  await page.getByLabel('Value').fill(stored.replace('Ada', 'Grace'));
  await click(page, 'Indent JSON');
  t.is(await page.getByLabel('Value').inputValue(), indented.replace('Ada', 'Grace'));
  await click(page, 'Save');
  t.is(await readOutcome(page), 'Saved.');
  t.deepEqual(await values.get('user'), { name: 'Grace', born: new Date(0) });
});

test('saving a key that has expired blames no other client', async (t) => {
  const kv = (await useStore()).connect(t);
  await kv.set('expiring', 'before', { ttlMs: HOUR_MS });
  const page = await edit(t, 'expiring');
  await page.getByLabel('Value').fill('after');
  await kv.expire('expiring', '1ms');
  await waitFor('the key has expired', async () => (await kv.get('expiring')) === undefined);
  await click(page, 'Save');
  t.is(await readOutcome(page), 'This key has expired or was deleted: nothing was written.');
  await click(page, 'Replace it');
  await page.getByText('Saved.').waitFor();
  t.is(await kv.get('expiring'), 'after');
});

test('the console shows that a TTL pauses, and the editor keeps the pause', async (t) => {
  const { call, open } = await useStore();
  await call('POST', '/set', { key: 'devices/1', value: 'first', ttlMs: HOUR_MS, pauseTtl: true });
  const page = await open(t, 'admin', 'keys?prefix=devices/&key=devices/1');
  t.regex(await page.locator('.rows .tag').innerText(), /^expires in .* of uptime$/);
  t.regex(await page.locator('.value-head').innerText(), /expires .* \(pauses while the cluster is down\)/);
  const save = async (value: string, seconds?: string): Promise<GetResponse> => {
    await click(page, 'Change');
    await page.getByText('The expiry pauses while the cluster is down').waitFor();
    await page.getByLabel('Value').fill(value);
    if (seconds !== undefined) await page.getByLabel('Expiry').fill(seconds);
    await click(page, 'Save');
    await page.getByLabel('Value').waitFor({ state: 'detached' });
    await page.locator('pre.value', { hasText: value }).waitFor();
    return call<GetResponse>('GET', '/get?key=devices/1');
  };
  const kept = await save('second');
  t.true(kept.pauseTtl && kept.ttlMs! < HOUR_MS && kept.ttlMs! > HOUR_MS / 2);
  const extended = await save('third', '7200');
  t.true(extended.pauseTtl && extended.ttlMs! > HOUR_MS);
  t.like(await save('fourth', ''), { value: 'fourth', ttlMs: undefined, pauseTtl: undefined });
});

test('white space replaces a binary value only after a second click', async (t) => {
  const { call } = await useStore();
  await call('POST', '/set', { key: 'logo', valueBase64: '/wAB' });
  const page = await edit(t, 'logo');
  for (const stray of ['\n', ' ']) {
    await page.getByLabel('Value').fill(stray);
    await click(page, 'Save');
    t.regex(await page.getByText(/^(Saved|Not saved)/).innerText(), /^Not saved: the stored value is binary/);
  }
  t.like(await call('GET', '/get?key=logo'), { valueBase64: '/wAB' });
  await click(page, 'Replace the bytes anyway');
  t.is(await readOutcome(page), 'Saved.');
  t.like(await call('GET', '/get?key=logo'), { value: ' ' });
});

test('during a conflict, the editor of a binary key keeps the newer value', async (t) => {
  const { call } = await useStore();
  for (const [key, newer] of Object.entries({ icon: { valueBase64: '/wAC' }, icon2: { value: '{}' } })) {
    await call('POST', '/set', { key, valueBase64: '/wAB' });
    const page = await edit(t, key);
    await page.getByLabel('Expiry').fill('3600');
    await call('POST', '/set', { key, ...newer });
    await click(page, 'Replace it');
    t.is(await readOutcome(page), 'Saved.');
    const saved = await call<GetResponse>('GET', `/get?key=${key}`);
    t.like(saved, newer);
    t.true(saved.ttlMs! > 0);
  }
});

test('the editor of a text key does not advise an empty field, which would keep nothing', async (t) => {
  const { call } = await useStore();
  await call('POST', '/set', { key: 'banner', value: 'text' });
  const page = await edit(t, 'banner');
  await page.getByLabel('Value').fill(' ');
  await call('POST', '/set', { key: 'banner', valueBase64: '/wAB' });
  await click(page, 'Replace it');
  t.is(await page.getByText(/^(Saved|Not saved)/).innerText(), 'Saved.');
  t.like(await call('GET', '/get?key=banner'), { value: ' ' });
});

test('the editor refuses an expiry that is too long in its own words', async (t) => {
  const kv = (await useStore()).connect(t);
  await kv.set('lasting', 'v');
  const page = await edit(t, 'lasting');
  await page.getByLabel('Expiry').fill('3153600001');
  await click(page, 'Save');
  t.regex(
    await page.getByRole('alert').filter({ hasText: /\w/ }).innerText(),
    /^Not saved: .* at most 3,153,600,000 seconds/,
  );
  await page.getByLabel('Expiry').fill('3153600000');
  await click(page, 'Save');
  t.is(await readOutcome(page), 'Saved.');
});

test('the editor saves a key whose stored date is in microseconds', async (t) => {
  const kv = (await useStore()).connect(t);
  const expiresAt = Date.UTC(9999, 0);
  await kv.set('distant', 'v', { expiresAt });
  const page = await edit(t, 'distant');
  // Only an older release could store such a date, so the response is changed instead.
  await page.route(/\/get\?/, async (route) => {
    const response = await route.fetch();
    const entry = (await response.json()) as object;
    await route.fulfill({ response, json: { ...entry, expiresAt: 1_799_524_615_413_007 } });
  });
  await page.reload();
  await click(page, 'Change');
  await page.getByLabel('Value').fill('new');
  await click(page, 'Save');
  t.is(await readOutcome(page), 'Saved.');
  t.like(await kv.getEntry('distant'), { value: 'new', expiresAt });
});

test('the forms of users and roles refuse a name in their own words', async (t) => {
  const page = await (await useStore()).open(t, 'admin', 'access');
  page.on('dialog', (dialog) => void dialog.accept());
  const cases = [
    { field: 'User', button: 'Save', name: '..', start: '".." can\'t be a user name' },
    { field: 'User', button: 'Save', name: 'a b', start: '"a b" can\'t be a user name' },
    { field: 'Role', button: 'Add', name: '.', start: '"." can\'t be a role name' },
  ];
  for (const { field, button, name, start } of cases) {
    await page.getByRole('textbox', { name: field, exact: true }).fill(name);
    await click(page, button);
    t.is((await readOutcome(page)).split(':')[0], start);
  }
});
