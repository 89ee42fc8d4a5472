/** The pages of the console, with a node whose responses each test specifies. */

import type { Locator, Request } from 'playwright-core';
import { needs } from '../../support/needs.js';
import { BROWSER } from './browser.js';
import { consoleFor, member, MEMBERS, NODE, refused, statusOf } from './mock-node.js';

const test = needs(BROWSER).serial;

test('long names leave the buttons of a narrow window in view, and hex dumps do not wrap', async (t) => {
  const long = 'x'.repeat(60);
  const page = await consoleFor(t, 'access', {
    auth: () => ({
      required: false,
      users: [{ name: long, roles: [long], tokens: [] }],
      roles: [{ name: long, rules: [{ prefix: long.repeat(4), right: 'read' }] }],
    }),
    get: () => ({ key: 'b', valueBase64: Buffer.alloc(32, 0xff).toString('base64'), revision: '1' }),
  });
  await page.setViewportSize({ width: 375, height: 700 });
  for (const name of ['Delete', 'Remove']) {
    const box = await page.getByRole('button', { name }).boundingBox();
    t.true(box !== null && box.x + box.width < 375, `${name} ends at ${(box?.x ?? 0) + (box?.width ?? 0)}`);
  }
  await page.goto(`${NODE}/ui/#/keys?key=b`);
  const dump = page.locator('pre.value');
  await dump.waitFor();
  t.true(((await dump.boundingBox())?.height ?? Infinity) < 90);
});

test('no table is cut off on a tablet or a small laptop', async (t) => {
  const counts = { operations: 12_345_678, bytes: 5000, waitedMs: 10, refused: 2 };
  const tenants = [
    { name: 'checkout', perSecond: counts, total: counts, limits: { operationsPerSecond: 100 } },
  ];
  const jobs = { waiting: 12_000, active: 8, delayed: 300, dead: 2, completed: 1_234_567, failed: 4_321 };
  const members = MEMBERS.map((one) => ({ ...one, http: `${one.id}.quorumkv-nodes.store.svc:8080` }));
  const page = await consoleFor(t, 'members', {
    'cluster/status': () => statusOf(members),
    'cluster/tenants': () => ({ nodes: [{ id: 'n1', count: 1, tenants }] }),
    queues: () => ({
      queues: [{ key: 'queues/invoices/', ...jobs, schedules: 1, workers: 2, oldestAgeMs: 61_000 }],
      cursor: null,
    }),
  });
  const cutOff: string[] = [];
  for (const name of ['Members', 'Tenants', 'Queues', 'Overview'])
    for (const width of [740, 768, 1024]) {
      await page.setViewportSize({ width, height: 700 });
      await page.getByRole('link', { name, exact: true }).click();
      await page.getByRole('heading', { name, exact: true }).waitFor();
      const table = (await page.locator('table').first().boundingBox())!;
      const frame = (await page.locator('.scroll').first().boundingBox())!;
      if (table.width > frame.width) cutOff.push(`${name} at ${width} needs ${table.width}`);
    }
  t.deepEqual(cutOff, []);
});

test('limits stand beside what their user uses on its busiest node', async (t) => {
  const limits = { operationsPerSecond: 100, requestsPerSecond: 5 };
  const nodes = [30, 50].map((operations) => {
    const counts = { operations, bytes: 0, waitedMs: 0, refused: 0, requests: operations / 10 - 1 };
    return {
      id: `n${operations}`,
      count: 1,
      tenants: [{ name: 'alice', perSecond: counts, total: counts, limits }],
    };
  });
  const page = await consoleFor(t, 'tenants', {
    'cluster/tenants': () => ({ nodes }),
    auth: () => ({
      required: false,
      users: [{ name: 'alice', roles: [], tokens: [], ...limits }],
      roles: [],
    }),
  });
  for (const name of ['Tenants', 'Access']) {
    await page.getByRole('link', { name }).click();
    await page.getByRole('heading', { name }).waitFor();
    await page.getByText('50 of 100 operations').waitFor();
    t.regex(await page.locator('.limits').innerText(), /^50 of 100 operations\s+4\.0 of 5 requests$/);
  }
});

test('in a narrow window, a long label does not run into its number', async (t) => {
  const counts = { operations: 50, bytes: 5000, waitedMs: 10, refused: 2 };
  const tenants = [{ name: 'alice', perSecond: counts, total: counts }];
  const page = await consoleFor(t, 'tenants', {
    'cluster/tenants': () => ({ nodes: [{ id: 'n1', count: 1, tenants }] }),
  });
  await page.setViewportSize({ width: 375, height: 700 });
  // The label has no element. It is wider than its column, so it must take a second line.
  const cell = page.locator('td[data-label="Refused per second"]');
  const [whole, number] = await Promise.all([cell.boundingBox(), cell.locator('div').boundingBox()]);
  t.true(whole!.height > 1.5 * number!.height, `${whole!.height} pixels beside ${number!.height}`);
});

test('a dead member can be removed in a narrow window, but not made the leader', async (t) => {
  const members = [...MEMBERS.slice(0, 2), member('quorumkv-2', { reachable: false })];
  const page = await consoleFor(t, 'members', { 'cluster/status': () => statusOf(members) });
  await page.setViewportSize({ width: 375, height: 700 });
  const buttons = page.getByRole('row', { name: 'quorumkv-2' }).getByRole('button');
  const box = (await buttons.last().boundingBox())!;
  t.true(box.x + box.width < 375, `the button ends at ${box.x + box.width}`);
  t.deepEqual(await buttons.allInnerTexts(), ['Remove']);
});

test('the long addresses of pods do not break their names', async (t) => {
  const members = ['quorumkv-0', 'quorumkv-1'].map((id) =>
    member(id, { http: `${id}.quorumkv-nodes.store.svc:8080` }),
  );
  const page = await consoleFor(t, 'members', { 'cluster/status': () => statusOf(members) });
  for (const width of [1200, 375]) {
    await page.setViewportSize({ width, height: 700 });
    const { height } = (await page.getByRole('link', { name: 'quorumkv-1' }).boundingBox())!;
    t.true(height < 30, `the name is ${height} pixels high in a window of ${width}`);
  }
});

test('a prefix that ends within a name lists the whole name', async (t) => {
  const entries = ['app/db', 'app/db-url'].map((key) => ({ key, revision: '1', valueBytes: 0 }));
  const page = await consoleFor(t, 'keys?prefix=app/db', {
    kv: () => ({ entries, cursor: null, revision: '9' }),
  });
  const names = page.locator('.rows a');
  await names.first().waitFor();
  t.deepEqual(await names.allInnerTexts(), ['db', 'db-url']);
});

test('what is out of date is not shown as current', async (t) => {
  let isUp = true;
  const now = Date.now();
  const figures = { intervalMs: 2000, cpu: 0.5, requestsPerSecond: 7, p99Ms: 1, keys: 1 };
  const sample = (time: number) => ({ time, ...figures });
  const lost = { reachable: false, matchIndex: null, lagEntries: null };
  const page = await consoleFor(t, 'overview', {
    'cluster/status': () => (isUp ? statusOf([...MEMBERS.slice(0, 2), member('node3', lost)]) : undefined),
    'cluster/vitals': () => ({
      nodes: [
        { id: 'node1', samples: [now - 60_000, now - 4_000, now - 2_000, now].map(sample) },
        { id: 'node3', samples: [sample(now - 60_000)] },
      ],
    }),
  });
  t.regex(await page.getByRole('row', { name: 'node3' }).innerText(), /not responding\s+–\s+–/);
  const legend = page.locator('.chart').first().locator('.legend');
  await legend.first().waitFor();
  t.deepEqual(await legend.allInnerTexts(), ['node1: 7', 'node3: –']);
  isUp = false;
  await page.getByRole('alert').waitFor();
  t.regex(await page.getByRole('alert').innerText(), /is not responding.* also available at node2, node3$/);
  t.false(await page.locator('.banners').isVisible());
});

test('a single node that stops answering has its data marked as out of date', async (t) => {
  let isUp = true;
  const page = await consoleFor(t, 'keys', {
    'cluster/status': () => (isUp ? statusOf(MEMBERS.slice(0, 1)) : undefined),
  });
  await page.getByText('demo').waitFor();
  isUp = false;
  await page.getByRole('alert').waitFor();
  t.is(
    await page.getByRole('alert').innerText(),
    'node1.test is not responding. The data shown is out of date.',
  );
});

test('a dialog focuses its Cancel button, and restores the focus afterwards', async (t) => {
  const page = await consoleFor(t, 'members', {});
  const remove = page.getByRole('row', { name: 'node3' }).getByRole('button', { name: 'Remove' });
  await remove.press('Enter');
  await page.locator('dialog button:focus', { hasText: 'Cancel' }).press('Enter');
  await page.locator('td button:focus', { hasText: 'Remove' }).waitFor();
  t.is(await page.getByRole('dialog').count(), 0);
});

test('a token can be corrected, and exchanged for another one', async (t) => {
  const page = await consoleFor(t, 'overview', {
    'cluster/status': (_, request) =>
      request.headers()['authorization'] === 'Bearer right'
        ? statusOf(MEMBERS)
        : refused(401, 'unauthenticated'),
  });
  await page.getByLabel('Token').fill('“right”');
  await page.keyboard.press('Enter');
  await page.getByText('copy it again').waitFor();
  await page.getByLabel('Token').fill('right');
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await page.getByLabel('Token').waitFor();
  t.is(await page.getByLabel('Token').inputValue(), '');
});

test('without a leader, unreachable members are distinguished from reachable ones', async (t) => {
  const unknown = { role: 'unknown', reachable: null, matchIndex: null, lagEntries: null } as const;
  const members = [member('node1', unknown), member('node2', unknown), member('node3', unknown)];
  const page = await consoleFor(t, 'members', {
    'cluster/status': () => ({ ...statusOf(members), leaderId: null }),
    'cluster/vitals': () => ({ nodes: [], unreachable: ['node2', 'node3'] }),
  });
  await page.getByText('not responding').first().waitFor();
  t.deepEqual(await page.locator('.state').allInnerTexts(), [
    'no leader',
    'not responding',
    'not responding',
  ]);
});

test('an unreachable node is reported only once', async (t) => {
  let isUp = true;
  const page = await consoleFor(t, 'events', {
    'cluster/status': () => (isUp ? statusOf(MEMBERS) : undefined),
    'cluster/events': () => (isUp ? { events: [] } : undefined),
  });
  await page.getByText('No matching events').waitFor();
  isUp = false;
  const failed = page.waitForEvent('requestfailed', (request) => request.url().includes('cluster/events'));
  await page.getByRole('alert').waitFor();
  await failed;
  t.is(await page.getByRole('alert').count(), 1);
});

test('a manager without events says why', async (t) => {
  const warning = 'set KV_TOKEN';
  const page = await consoleFor(t, 'events', { 'cluster/events': () => ({ events: [], warning }) });
  t.is(await page.getByRole('alert').innerText(), warning);
  t.is(await page.getByText('No matching events').count(), 0);
});

test('what was typed survives a revoked token, but not signing out', async (t) => {
  let valid = 'Bearer first';
  const admit = (answer: object) => (_: URLSearchParams, request: Request) =>
    request.headers()['authorization'] === valid ? answer : refused(401, 'unauthenticated');
  const page = await consoleFor(t, 'keys?new=1', {
    'cluster/status': admit(statusOf(MEMBERS)),
    kv: (query, request) => {
      const key = valid === 'Bearer first' ? 'old' : 'new';
      return admit({ entries: [{ key, revision: '1', valueBytes: 0 }], cursor: null, revision: '9' })(
        query,
        request,
      );
    },
  });
  const signIn = async (token: string): Promise<void> => {
    await page.getByLabel('Token').fill(token);
    await page.keyboard.press('Enter');
  };
  await signIn('first');
  await page.getByLabel('Value').fill('a long text');
  valid = 'Bearer second';
  await page.getByLabel('Token').waitFor();
  t.false(await page.getByLabel('Value').isVisible());
  await signIn('second');
  await page.getByRole('link', { name: 'new' }).waitFor();
  t.is(await page.getByLabel('Value').inputValue(), 'a long text');
  page.once('dialog', (dialog) => void dialog.accept());
  await page.getByRole('button', { name: 'Sign out' }).click();
  await page.getByLabel('Token').waitFor();
  t.is(await page.getByLabel('Value').count(), 0);
});

test('what one user has read is gone when another one signs in after a revoked token', async (t) => {
  let user = 'alice';
  const admit = (answer: () => object) => (_: URLSearchParams, request: Request) =>
    request.headers()['authorization'] === `Bearer ${user}` ? answer() : refused(401, 'unauthenticated');
  const ofAlice = (answer: object) => admit(() => (user === 'alice' ? answer : refused(403, 'forbidden')));
  const page = await consoleFor(t, 'keys?key=x', {
    'cluster/status': admit(() => statusOf(MEMBERS)),
    whoami: admit(() => ({ name: user, admin: false, read: [{}], write: [] })),
    get: ofAlice({ key: 'x', value: 'her secret', revision: '1' }),
  });
  await page.getByLabel('Token').fill('alice');
  await page.keyboard.press('Enter');
  await page.getByText('her secret').waitFor();
  user = 'bob';
  await page.getByLabel('Token').fill('bob');
  await page.keyboard.press('Enter');
  await page.getByTitle('Signed in as bob').waitFor();
  await page.getByRole('alert').getByText('forbidden').waitFor();
  t.is(await page.getByText('her secret').count(), 0);
});

test('the prefix of a rule shows its invisible characters', async (t) => {
  const roles = [{ name: 'app', rules: [{ prefix: 'app/\u202e ', right: 'deny' }] }];
  const page = await consoleFor(t, 'access', { auth: () => ({ required: true, users: [], roles }) });
  t.is(await page.getByRole('cell', { name: 'app/' }).innerText(), String.raw`app/\u{202e}␣`);
});

test('the page Access says that credentials are required, if the configuration requires them', async (t) => {
  const page = await consoleFor(t, 'access', {
    auth: () => ({ required: false, users: [], roles: [] }),
    whoami: () => ({ name: 'admin', admin: true, read: [{}], write: [{}] }),
  });
  const text = await page
    .locator('p', { has: page.getByRole('button', { name: 'credentials' }) })
    .innerText();
  t.regex(text, /^Credentials are required.*Require credentials on every node$/);
});

test('credentials stay required unless the administrator confirms', async (t) => {
  const sent: unknown[] = [];
  const page = await consoleFor(t, 'access', {
    auth(_, request) {
      if (request.method() === 'PATCH') sent.push(request.postDataJSON());
      return { required: sent.length === 0, users: [], roles: [] };
    },
  });
  const answers = ['dismiss', 'accept'] as const;
  let asked = 0;
  page.on('dialog', (dialog) => void dialog[answers[asked++]!]());
  const stop = page.getByRole('button', { name: 'Stop requiring credentials' });
  await stop.click();
  t.is(asked, 1);
  await stop.click();
  await page.getByText('Done.').waitFor();
  t.deepEqual(sent, [{ required: false }]);
});

test('a form asks before it drops a role, a rule or a limit', async (t) => {
  const sent: unknown[] = [];
  const record = (_: unknown, request: Request): object => ({
    success: sent.push(request.postDataJSON()) > 0,
  });
  const page = await consoleFor(t, 'access', {
    auth: () => ({
      required: false,
      users: [{ name: 'shop', roles: ['shop'], tokens: [] }],
      roles: [{ name: 'shop', rules: [{ prefix: 'shop/', right: 'deny' }] }],
    }),
    'auth/users/shop': record,
    'auth/users/shpo': record,
    'auth/roles/shop': record,
    'auth/quotas': (query, request) =>
      request.method() === 'PUT'
        ? record(query, request)
        : { quotas: [{ prefix: 'shop/', keys: 0, bytes: 0, keysMax: 5, bytesMax: 1024 }] },
  });
  const questions: string[] = [];
  page.on('dialog', (dialog) => void (questions.push(dialog.message()) && dialog.dismiss()));
  const submit = async (form: Locator, fields: Record<string, string>): Promise<void> => {
    for (const [label, value] of Object.entries(fields)) await form.getByLabel(label).fill(value);
    await form.getByRole('button').click();
  };
  const [users, roles] = [page.locator('form').first(), page.locator('form').last()];
  await submit(users, { User: 'shop' });
  await submit(roles, { Role: 'shop', Prefix: 'shop/' });
  await page.getByRole('button', { name: 'Remove' }).click();
  await submit(users, { User: 'shpo' });
  await page.getByText('Created the user shpo.').waitFor();
  for (const label of ['Role', 'Prefix']) await roles.getByLabel(label).clear();
  await page.goto(`${NODE}/ui/#/quotas`);
  await page.getByRole('button', { name: 'Remove' }).waitFor();
  await submit(page.locator('form'), { Prefix: 'shop/', 'Max keys': '20' });
  await page.getByText('Nothing was changed.').waitFor();
  t.deepEqual(questions, [
    'Also remove these roles from shop: shop? To keep them, include them in the list.',
    'Replace the rule "deny" for shop/ in shop?',
    'Remove the rule "deny" for shop/ from shop?',
    'Also remove the limit of 1 KiB from shop/? To keep it, enter it again.',
  ]);
  t.deepEqual(sent, [{ roles: [] }]);
});

test('seven nodes with long names are told apart, and fit a narrow window', async (t) => {
  const ids = Array.from({ length: 7 }, (_, at) => `quorumkv-${at}`);
  // A leader's own lag is never shown.
  const members = ids.map((id, at) => member(id, at === 0 ? { role: 'leader', lagEntries: 77 } : {}));
  const page = await consoleFor(t, 'overview', {
    'cluster/status': () => ({ ...statusOf(members), cluster: 'quorumkv', leaderId: ids[0] }),
    whoami: () => ({ name: 'x'.repeat(60), admin: true, read: [{}], write: [{}] }),
  });
  await page.setViewportSize({ width: 375, height: 700 });
  await page.locator('.diagram').waitFor();
  t.deepEqual(await page.locator('.diagram .caption').allTextContents(), ids);
  t.is(await page.locator('.brand').innerText(), 'quorumkv');
  t.true((await page.locator('.user small').boundingBox())!.height < 30, 'the badge has one line');
  t.is(await page.evaluate('document.documentElement.scrollWidth'), 375);
  t.notRegex(await page.getByRole('row', { name: 'leader' }).innerText(), /77/);
  await page.waitForFunction("document.title === 'Overview · quorumkv'");
  await page.getByRole('row').getByRole('link', { name: ids[3]! }).click();
  await page.waitForFunction("document.title === 'quorumkv-3 · Node · quorumkv'");
});

test('a cluster on the network has a warning until it requires credentials', async (t) => {
  let name: string | null = null;
  const page = await consoleFor(t, 'overview', {
    whoami: () => ({ name, admin: true, read: [{}], write: [{}] }),
  });
  const warning = page.locator('.banner.warning');
  t.regex(await warning.innerText(), /open to the network\. Anyone who can reach node1\.test can/);
  name = 'root';
  await warning.waitFor({ state: 'detached' });
});

test('the overview is not green while a part of it is unknown', async (t) => {
  const failure = refused(503, 'overloaded');
  for (const [title, answers] of [
    ['Could not load the alarms.', { 'cluster/alarms': () => failure }],
    [
      'Could not load alarms from node3.',
      { 'cluster/alarms': () => ({ alarms: [], unreachable: ['node3'] }) },
    ],
    ['Could not load the queues.', { queues: () => failure }],
    ['Could not load quota usage.', { 'auth/quotas': () => failure }],
  ] as const) {
    const page = await consoleFor(t, 'overview', answers);
    await page.locator('.banner.neutral').getByText(title).waitFor();
    if (title.includes('alarms')) t.is(await page.locator('.banner.good').count(), 0);
  }
});

test('the overview is not green while the state of the members is unknown', async (t) => {
  const members = MEMBERS.map((one) => ({ ...one, reachable: null }));
  const page = await consoleFor(t, 'overview', { 'cluster/status': () => statusOf(members) });
  await page.locator('.banner.neutral').waitFor();
  t.is(await page.locator('.banner.good').count(), 0);
});
