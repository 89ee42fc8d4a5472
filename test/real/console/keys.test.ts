/** The page of keys, with a node whose responses each test specifies. */

import type { Request } from 'playwright-core';
import { needs } from '../../support/needs.js';
import { BROWSER } from './browser.js';
import { consoleFor, refused } from './mock-node.js';

const test = needs(BROWSER).serial;

/** A page of keys without folders. Its cursor is its last key. */
function listKeys(keys: readonly string[], query: URLSearchParams) {
  const rest = keys.filter((key) => key > (query.get('cursor') ?? ''));
  const page = rest.slice(0, Number(query.get('limit')));
  return {
    entries: page.map((key) => ({ key, revision: '1', valueBytes: 0 })),
    cursor: page.length < rest.length ? page.at(-1) : null,
    revision: '1',
  };
}

function listFolder(prefix: string, count: number, cursor: string | null) {
  return { entries: [], folders: [{ prefix, count, bytes: count }], cursor, revision: '1' };
}

function createGate() {
  let open = (): void => undefined;
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { open, opened };
}

test('a missing key is written under its own name, not under the prefix of the list', async (t) => {
  const sent: unknown[] = [];
  const page = await consoleFor(t, 'keys?prefix=app/&key=app/x', {
    get: () => refused(404, 'key-not-found'),
    set: (_, request) => {
      sent.push(request.postDataJSON());
      return { success: true, key: 'app/x', revision: '10' };
    },
  });
  await page.getByRole('button', { name: 'Write' }).click();
  await page.locator('textarea:focus').waitFor();
  await page.keyboard.type('new');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.locator('button:focus', { hasText: 'Write' }).waitFor();
  t.deepEqual(sent, [{ key: 'app/x', value: 'new', ifAbsent: true }]);
});

test('a value that another client writes is shown, and replaced only on request', async (t) => {
  let entry = { key: 'x', value: 'first', revision: '1' };
  const sent: unknown[] = [];
  const page = await consoleFor(t, 'keys?key=x', {
    get: () => entry,
    set: (_, request) => {
      sent.push(request.postDataJSON());
      return { success: true, key: 'x', revision: '4' };
    },
  });
  await page.locator('pre', { hasText: 'first' }).waitFor();
  entry = { ...entry, value: 'second', revision: '2' };
  await page.locator('pre', { hasText: 'second' }).waitFor();
  await page.getByRole('button', { name: 'Change' }).click();
  await page.getByLabel('Value').fill('mine');
  entry = { ...entry, value: 'third', revision: '3' };
  await page.locator('pre', { hasText: 'third' }).waitFor();
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('button', { name: 'Change' }).click();
  await page.getByLabel('Value').fill('mine');
  entry = { ...entry, value: 'fourth', revision: '4' };
  await page.getByRole('button', { name: 'Replace it' }).click();
  await page.getByRole('button', { name: 'Change' }).waitFor();
  t.deepEqual(sent, [
    { key: 'x', value: 'mine', ifRevision: '2' },
    { key: 'x', value: 'mine', ifRevision: '4' },
  ]);
});

test('the list shows the current keys of the prefix that the user may read', async (t) => {
  const long = 'k'.repeat(4_000);
  let keys = ['b'];
  const page = await consoleFor(t, 'keys', {
    kv: (query) => (query.get('prefix') === 'none' ? refused(403, 'forbidden') : listKeys(keys, query)),
  });
  await page.getByRole('link', { name: 'b', exact: true }).waitFor();
  keys = ['b', long];
  await page.getByRole('button', { name: 'Show' }).click();
  const row = page.getByRole('link', { name: long });
  t.true(((await row.boundingBox())?.height ?? Infinity) < 100);
  keys = ['a'];
  await page.getByRole('button', { name: 'Show' }).click();
  await row.waitFor({ state: 'detached' });
  t.deepEqual(await page.locator('.rows a').allTextContents(), ['a']);
  await page.getByLabel('Keys with prefix').fill('none');
  await page.keyboard.press('Enter');
  await page.getByRole('alert').waitFor();
  t.is(await page.locator('.rows a').count(), 0);
});

test('a list whose next page fails keeps its folders, and says that they are not all', async (t) => {
  const first = createGate();
  let isBusy = true;
  const page = await consoleFor(t, 'keys', {
    async kv(query) {
      await first.opened;
      if (!query.has('cursor')) return listFolder('a/', 507, 'after-a');
      // An automatic retry would race with the click on More.
      return isBusy ? { ...refused(429, 'overloaded'), retryable: false } : listFolder('b/', 509, null);
    },
  });
  await page.getByText('Loading the keys').waitFor();
  first.open();
  t.is(await page.getByRole('alert').innerText(), 'overloaded');
  await page.getByText('507 keys, 507 B so far.').waitFor();
  isBusy = false;
  await page.getByRole('button', { name: 'More' }).click();
  await page.getByText('1,016 keys, 1016 B in total.').waitFor();
  t.deepEqual(await page.locator('.rows .about').allInnerTexts(), ['507 keys', '509 keys']);
  t.is(await page.getByRole('alert').count(), 0);
});

test('a list keeps its length when a key far down is saved', async (t) => {
  const keys = Array.from({ length: 150 }, (_, at) => `k${1000 + at}`);
  const page = await consoleFor(t, 'keys', {
    kv: (query) => listKeys(keys, query),
    get: () => ({ key: 'k1140', value: '', revision: '1' }),
    set: () => ({ success: true, key: 'k1140', revision: '2' }),
  });
  await page.getByRole('button', { name: 'More' }).click();
  await page.getByRole('link', { name: 'k1140' }).click();
  await page.getByRole('button', { name: 'Change' }).click();
  keys.push('k2000');
  await page.getByRole('button', { name: 'Save' }).click();
  await page
    .getByRole('link', { name: 'k2000' })
    .or(page.getByRole('button', { name: 'More' }))
    .waitFor();
  t.is(await page.locator('.rows a').count(), 150);
});

test('more rows that come late are not shown under another prefix', async (t) => {
  const keys = Array.from({ length: 150 }, (_, at) => `k${1000 + at}`);
  const late = createGate();
  const page = await consoleFor(t, 'keys', {
    async kv(query) {
      if (query.has('cursor')) await late.opened;
      return listKeys(query.get('prefix') === 'b' ? [] : keys, query);
    },
  });
  const isMore = (request: Request): boolean => request.url().includes('cursor=k1099');
  const asked = page.waitForRequest(isMore);
  const ended = Promise.any([
    page.waitForEvent('requestfinished', isMore),
    page.waitForEvent('requestfailed', isMore),
  ]);
  await page.getByRole('button', { name: 'More' }).click();
  await asked;
  await page.getByLabel('Keys with prefix').fill('b');
  await page.keyboard.press('Enter');
  await page.getByText('No keys with this prefix.').waitFor();
  late.open();
  await ended;
  // Until what has arrived is drawn.
  await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
  t.is(await page.locator('.rows a').count(), 0);
});

test('a stream that ends is reported', async (t) => {
  const page = await consoleFor(t, 'keys', { watch: () => ({}) });
  await page.getByLabel('Live changes').click();
  await page.getByRole('alert').waitFor();
  t.is(await page.getByRole('alert').innerText(), 'the node closed the stream');
  t.false(await page.getByLabel('Live changes').isChecked());
});

test('a folder that has grown since the page that it ended is listed once', async (t) => {
  const folder = (prefix: string) => ({ prefix, count: 1, bytes: 1 });
  const page = await consoleFor(t, 'keys', {
    kv: (query) =>
      query.has('cursor')
        ? { entries: [], folders: [folder('logs/'), folder('users/')], cursor: null, revision: '2' }
        : { entries: [], folders: [folder('logs/')], cursor: 'logs/1', revision: '1' },
  });
  await page.getByRole('link', { name: 'users/' }).waitFor();
  t.deepEqual(await page.locator('.rows a').allTextContents(), ['logs/', 'users/']);
});

test('a write that fails says whether it may have taken effect', async (t) => {
  const page = await consoleFor(t, 'keys?key=x', {
    get: () => ({ key: 'x', value: '', revision: '1' }),
    history: () => ({ versions: [], cursor: null }),
    delete: () => refused(412, 'revision-mismatch'),
    set: () => undefined,
  });
  page.once('dialog', (dialog) => void dialog.accept());
  await page.getByRole('button', { name: 'Delete' }).click();
  t.is(
    await page.getByRole('alert').innerText(),
    'Another client has changed this key: nothing was deleted.',
  );
  await page.getByRole('button', { name: 'Change' }).click();
  await page.getByRole('button', { name: 'Save' }).click();
  t.is(
    await page.getByRole('alert').filter({ hasText: 'node1.test' }).innerText(),
    'node1.test is not responding: the change may have been applied, so check before you retry',
  );
});

test('a search shows its progress, can be stopped, and ends at a bound', async (t) => {
  const third = createGate();
  const page = await consoleFor(t, 'keys?contains=a.(', {
    async kv(query) {
      const at = Number(query.get('cursor'));
      if (at === 2) await third.opened;
      return { entries: [{ key: at === 1 ? 'x/A.(1)' : `ab(${at}` }], cursor: String(at + 1) };
    },
  });
  await page.getByText('1 found among 2 keys so far. Searching').waitFor();
  t.deepEqual(await page.locator('.rows mark').allInnerTexts(), ['A.(']);
  await page.getByRole('button', { name: 'Stop' }).click();
  const further = page.getByRole('button', { name: 'Search further' });
  await further.waitFor();
  third.open();
  await further.click();
  await page.getByText('1 found among 102 keys so far.', { exact: true }).waitFor();
  t.true(await further.isVisible());
});

test('a secret is copied without being shown, and shown in colours on request', async (t) => {
  const value = '{"user":"<b>",\r\n"password":"hunter2","port":5432}';
  const page = await consoleFor(t, 'keys?key=db', {
    kv: () => ({
      entries: [{ key: 'db-password', revision: '1', valueBytes: 7, preview: 'hunter2' }],
      cursor: null,
    }),
    get: () => ({ key: 'db', value, revision: '1' }),
  });
  const reveal = (selector: string) => page.locator(selector).getByRole('button', { name: 'Reveal' });
  await Promise.all([reveal('.rows').waitFor(), reveal('.value').waitFor()]);
  await page.getByRole('button', { name: 'Copy' }).click();
  await page.getByRole('button', { name: 'Copied' }).waitFor();
  t.false((await page.content()).includes('hunter2'));
  await page.evaluate(
    `addEventListener('paste', (event) => (window.pasted = event.clipboardData.getData('text')))`,
  );
  await page.getByLabel('Name contains').press('ControlOrMeta+V');
  t.is(await page.evaluate('window.pasted'), value);
  await reveal('.rows').click();
  await page.locator('.rows').getByText('hunter2').waitFor();
  await reveal('.value').click();
  await page.locator('.json-literal', { hasText: '5432' }).waitFor();
  t.deepEqual(await page.locator('.json-string').allInnerTexts(), ['"<b>"', '"hunter2"']);
});

test('on a phone, a link to a key shows it, also if the lists above it load later', async (t) => {
  const gate = createGate();
  const keys = Array.from({ length: 30 }, (_, at) => `app/${at}`);
  const changes = keys.map((key, at) => ({ type: 'put', key, revision: String(99 - at) }));
  const page = await consoleFor(t, 'keys?prefix=app/&key=app/1', {
    get: () => ({ key: 'app/1', value: 'shown', revision: '1' }),
    kv: (query) => gate.opened.then(() => listKeys(keys, query)),
    'history/changes': () => gate.opened.then(() => ({ changes, cursor: null })),
  });
  await page.setViewportSize({ width: 390, height: 700 });
  // Not every browser of a phone has scroll anchoring.
  await page.evaluate("document.body.style.overflowAnchor = 'none'");
  await page.locator('pre.value').waitFor();
  gate.open();
  for (const list of ['.rows', '.latest']) await page.locator(`${list} li`).first().waitFor();
  await t.notThrowsAsync(
    page.waitForFunction(`['.detail h2', 'pre.value']
      .map((selector) => document.querySelector(selector).getBoundingClientRect())
      .every(({ top, bottom }) => top >= 0 && bottom <= innerHeight)`),
  );
});
