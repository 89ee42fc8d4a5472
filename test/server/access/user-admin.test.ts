/** Changes of users and roles that are refused. */

import test from 'ava';
import { startMemoryNode } from '../memory-node.js';
import { startNode, userAdmin } from '../http/harness.js';
import { longTest } from '../../support/size.js';

longTest('a record that nodes could not read is refused, and the old one is kept', async (t) => {
  const service = await startMemoryNode();
  const admin = userAdmin(service);
  const requester = { service, by: {} };
  const refused = { code: 'auth-conflict' };
  const rule = (at: number, length: number) =>
    ({ prefix: `${at}/`.padEnd(length, 'x'), right: 'read' }) as const;
  const rules = (count: number, length: number) => Array.from({ length: count }, (_, at) => rule(at, length));
  await admin.changeRole(requester, 'app', { rules: rules(100, 10) });
  await t.throwsAsync(admin.changeRole(requester, 'app', { grant: [rule(100, 10)] }), refused);
  await t.throwsAsync(admin.changeRole(requester, 'app', { rules: rules(100, 1000) }), refused);
  t.is(service.users.roles.get('app')?.record.rules.length, 100);
  await admin.changeUser(requester, 'alice', { roles: ['app'] });
  for (let at = 0; at < 100; at += 1) await admin.createToken(requester, 'alice');
  await t.throwsAsync(admin.createToken(requester, 'alice'), refused);
  t.true(service.users.byName('alice')?.keys.mayRead('1/xxxxxxxx'));
});

test('the other roles of an administrator take no right away', async (t) => {
  const service = await startMemoryNode();
  const admin = userAdmin(service);
  const requester = { service, by: {} };
  const rules = [
    { prefix: 'config/', right: 'read' },
    { prefix: 'secret/', right: 'deny' },
  ] as const;
  await admin.changeRole(requester, 'app', { rules });
  await admin.changeUser(requester, 'alice', { roles: ['app', 'admin'] });
  const { keys } = service.users.byName('alice')!;
  t.deepEqual([keys.mayWrite('config/a'), keys.mayWrite('secret/a')], [true, true]);
});

test('a token has a label only if it was given one', async (t) => {
  const { service, url } = await startNode(t);
  await userAdmin(service).changeUser({ service, by: {} }, 'alice', {});
  const create = (query: string) => fetch(`${url}/auth/users/alice/tokens${query}`, { method: 'POST' });
  const listFields = () =>
    service.users.users.get('alice')!.record.tokens.map((token) => Object.keys(token).join());
  t.is((await create('')).status, 201);
  t.is((await create('?label=CI')).status, 201);
  t.deepEqual(listFields(), ['id,sha256,createdMs', 'id,sha256,createdMs,label']);
});

test('the ranges of a role add up', async (t) => {
  const { service, url } = await startNode(t);
  const ranges = [
    { start: 'a/', end: 'a0', right: 'write' },
    { key: 'a/b', right: 'read' },
  ];
  const put = () =>
    fetch(`${url}/auth/roles/app`, {
      method: 'PUT',
      body: JSON.stringify({ ranges }),
      headers: { 'content-type': 'application/json' },
    });
  t.is((await put()).status, 200);
  await userAdmin(service).changeUser({ service, by: {} }, 'alice', { roles: ['app'] });
  const { keys } = service.users.byName('alice')!;
  t.deepEqual([keys.mayWrite('a/b'), keys.mayRead('b')], [true, false]);
});
