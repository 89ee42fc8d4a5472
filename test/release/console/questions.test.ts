/** The console asks before it drops input, or shuts somebody out. */

import type { Page, Request } from 'playwright-core';
import { startCluster } from '../../support/cluster.js';
import { needs } from '../../support/needs.js';
import { BROWSER, launch, pageOf } from '../../real/console/browser.js';
import { type Answers, consoleFor, MEMBERS, NODE, refused, statusOf } from '../../real/console/mock-node.js';

const test = needs(BROWSER).serial;

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });

/** Resolves with the question that `act` raises. Playwright dismisses any other question. */
async function answer(page: Page, reply: 'accept' | 'dismiss', act: () => Promise<unknown>): Promise<string> {
  const url = page.url();
  const answered = page.waitForEvent('dialog').then(async (dialog) => {
    await dialog[reply]();
    return dialog.type() === 'confirm' ? dialog.message() : dialog.type();
  });
  const [question] = await Promise.all([answered, act()]);
  if (reply === 'dismiss')
    await page.waitForFunction((href) => (globalThis as { location?: URL }).location?.href === href, url);
  return question;
}

const KEYS: Answers = {
  kv: () => ({ entries: ['a', 'b'].map((key) => ({ key, revision: '1', valueBytes: 0 })), cursor: null }),
  get: (query) => ({ key: query.get('key'), value: 'two\r\nlines', revision: '1' }),
  set: () => ({ success: true, revision: '2' }),
};

test('every way out of an unsaved edit asks first', async (t) => {
  const page = await consoleFor(t, 'keys?key=b', KEYS);
  await link(page, 'a').click();
  await page.getByRole('heading', { name: 'a', exact: true }).waitFor();
  await button(page, 'Change').click();
  await page.getByLabel('Value').fill('mine');
  const exits = [
    ...['b', 'all keys', 'Members'].map((name) => () => link(page, name).click()),
    ...['New key', 'Show', 'Cancel'].map((name) => () => button(page, name).click()),
    () => page.evaluate('history.back()'),
  ];
  for (const exit of exits) t.is(await answer(page, 'dismiss', exit), 'Discard your changes to a?');
  t.is(await answer(page, 'dismiss', () => page.evaluate('location.reload()')), 'beforeunload');
  t.is(await page.getByLabel('Value').inputValue(), 'mine');
  await answer(page, 'accept', () => link(page, 'b').click());
  await page.getByRole('heading', { name: 'b', exact: true }).waitFor();
});

test('an edit that is unchanged, saved or already discarded raises no question', async (t) => {
  const page = await consoleFor(t, 'keys?key=a', KEYS);
  await button(page, 'Change').click();
  await button(page, 'New key').click();
  await page.getByRole('textbox', { name: 'Key', exact: true }).fill('c');
  await button(page, 'Save').click();
  await page.getByRole('heading', { name: 'c', exact: true }).waitFor();
  await button(page, 'New key').click();
  await page.getByLabel('Value').fill('mine');
  t.is(await answer(page, 'accept', () => button(page, 'Cancel').click()), 'Discard the new key?');
  await page.getByLabel('Value').waitFor({ state: 'detached' });
});

test('the forms of other pages ask before their input is dropped', async (t) => {
  const page = await consoleFor(t, 'keys', { auth: () => ({ required: false, users: [], roles: [] }) });
  for (const [name, label, subject] of [
    ['Access', 'User', 'the user'],
    ['Access', 'Role', 'the rule'],
    ['Quotas', 'Prefix', 'the quota'],
    ['Members', 'Id', 'the node'],
  ] as const) {
    await link(page, name).click();
    await page.getByLabel(label, { exact: true }).fill('x');
    t.is(await answer(page, 'accept', () => link(page, 'Keys').click()), `Discard ${subject} you entered?`);
    await button(page, 'New key').waitFor();
  }
});

test('a new rule, role or quota asks first if it can refuse clients', async (t) => {
  const sent: unknown[] = [];
  const record = (_: unknown, request: Request) => ({ success: sent.push(request.postDataJSON()) > 0 });
  const page = await consoleFor(t, 'access', {
    auth: () => ({
      required: true,
      users: [
        { name: 'ada', roles: ['shop'], tokens: [] },
        { name: 'root', roles: ['shop', 'admin'], tokens: [] },
      ],
      roles: [
        { name: 'shop', rules: [{ prefix: 'shop/', right: 'write' }] },
        { name: 'audit', rules: [{ prefix: 'shop/orders/', right: 'read' }] },
      ],
    }),
    'auth/roles/shop': record,
    'auth/users/ada': record,
    'auth/quotas': (query, request) => (request.method() === 'PUT' ? record(query, request) : { quotas: [] }),
  });
  const ask = (name: string) => answer(page, 'dismiss', () => button(page, name).click());
  await page.getByLabel('Role', { exact: true }).fill('shop');
  await page.getByLabel('Right').selectOption('deny');
  t.is(await ask('Add'), 'Add the rule "deny" for every key? It may immediately reduce access for ada.');
  await page.getByLabel('Right').selectOption('read');
  await page.getByLabel('Prefix').fill('shop/carts/');
  t.regex(await ask('Add'), /"read" for shop\/carts\/.* reduce access for ada/);
  await page.getByLabel('Prefix').fill('shared/');
  await button(page, 'Add').click();
  await page.getByText('Done.').waitFor();

  await page.getByRole('textbox', { name: 'User' }).fill('ada');
  await page.getByLabel('Roles').fill('shop, audit');
  t.regex(await ask('Save'), /"read" for shop\/orders\/ may immediately reduce ada's access/);

  await answer(page, 'accept', () => page.goto(`${NODE}/ui/#/quotas`));
  await page.getByLabel('Max keys').fill('5');
  await page.getByLabel('Prefix').fill('shop/');
  t.regex(await ask('Save'), /^Limit shop\/ to 5 keys\?/);
  t.deepEqual(sent, [{ grant: [{ prefix: 'shared/', right: 'read' }] }]);
});

test('requiring credentials asks first, and new tokens stay until they are saved', async (t) => {
  const cluster = await startCluster(t, { nodes: 1, settings: { auth: { peerSecret: 'peers-0123456789' } } });
  const url = cluster.url('n1');
  const user = {
    method: 'PUT',
    headers: { 'Content-Type': 'application/json' },
    body: '{"roles":["admin"]}',
  };
  await cluster.waitFor('the user', async () => (await fetch(`${url}/auth/users/root`, user)).ok);
  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await pageOf(t, browser);
  await page.goto(`${url}/ui/#/access`);
  const tokens = page.getByText('New token for root').locator('code');
  const requireCredentials = () => button(page, 'Require credentials').click();
  await button(page, 'New token').click();
  const token = await tokens.innerText();
  t.regex(await answer(page, 'dismiss', requireCredentials), /rejected immediately, including this console/);
  t.is((await fetch(`${url}/kv`)).status, 200);

  await button(page, 'New token').click();
  await tokens.nth(1).waitFor();
  await answer(page, 'accept', requireCredentials);
  await button(page, 'Sign in').waitFor();
  t.is((await fetch(`${url}/kv`)).status, 401);
  await button(page, 'I have saved it').last().click();
  t.deepEqual(await tokens.allInnerTexts(), [token]);
  await page.getByLabel('Token', { exact: true }).fill(token);
  await button(page, 'Sign in').click();
  await link(page, 'Keys').click();
  await button(page, 'New key').waitFor();
  t.is(await answer(page, 'accept', () => button(page, 'Sign out').click()), "Discard root's new token?");
  await button(page, 'Sign in').waitFor();
  t.is(await tokens.count(), 0);
});

test('a new token is hidden once its creator is refused, and from the next user', async (t) => {
  let name: string | undefined = 'ada';
  const admit = (body: object) => (name === undefined ? refused(401, 'unauthenticated') : body);
  const page = await consoleFor(t, 'access', {
    'cluster/status': () => admit(statusOf(MEMBERS)),
    whoami: () => admit({ name, admin: true, read: [{}], write: [{}] }),
    auth: () => ({ required: true, users: [{ name: 'app', roles: [], tokens: [] }], roles: [] }),
    'auth/users/app/tokens': () => ({ id: '1', token: 'only-once' }),
  });
  await button(page, 'New token').click();
  await page.getByText('only-once').waitFor();
  name = undefined;
  await button(page, 'Sign in').waitFor();
  t.false(await page.getByText('only-once').isVisible());
  name = 'bob';
  await page.getByTitle('Signed in as bob').waitFor();
  t.is(await page.getByText('only-once').count(), 0);
});

test('after a sign-in, a token from before credentials were required is shown only to its user', async (t) => {
  let name: string | null | undefined = null;
  const admit = (body: object) => (name === undefined ? refused(401, 'unauthenticated') : body);
  const users = ['root', 'app'].map((user) => ({ name: user, roles: [], tokens: [] }));
  const page = await consoleFor(t, 'access', {
    'cluster/status': () => admit(statusOf(MEMBERS)),
    whoami: () => admit({ name, admin: true, read: [{}], write: [{}] }),
    auth: () => ({ required: false, users, roles: [] }),
    'auth/users/root/tokens': () => ({ id: '1', token: 'of-root' }),
    'auth/users/app/tokens': () => ({ id: '2', token: 'of-app' }),
  });
  const tokens = page.locator('.notice code');
  for (const user of ['root', 'app']) {
    await page.getByRole('combobox', { name: 'User' }).selectOption(user);
    await button(page, 'New token').click();
    await page.getByText(`of-${user}`).waitFor();
  }
  const readTokensAs = async (user: string | undefined): Promise<string[]> => {
    name = user;
    await (user === undefined ? button(page, 'Sign in') : page.getByTitle(`Signed in as ${user}`)).waitFor();
    return tokens.allInnerTexts();
  };
  t.deepEqual(await readTokensAs(undefined), ['of-root', 'of-app']);
  t.deepEqual(await readTokensAs('app'), ['of-app']);
  t.deepEqual(await readTokensAs(undefined), []);
});
