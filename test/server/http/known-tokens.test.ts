/** Users and roles on a node that doesn't require credentials yet. */

import test, { type ExecutionContext } from 'ava';
import { encodeRecord } from '../../../server/access/records.js';
import { assertProblem, startNode, userAdmin } from './harness.js';

async function startWithShop(t: ExecutionContext) {
  const node = await startNode(t);
  const admin = userAdmin(node.service);
  const requester = { service: node.service, by: {} };
  await admin.changeRole(requester, 'shop', { rules: [{ prefix: 'shop/', right: 'write' }] });
  await admin.changeUser(requester, 'shop', { roles: ['shop'] });
  const { token } = await admin.createToken(requester, 'shop');
  const send = (method: string, path: string, body?: object, bearer?: string) =>
    fetch(node.url + path, {
      method,
      headers: bearer === undefined ? {} : { authorization: `Bearer ${bearer}` },
      ...(body && { body: JSON.stringify(body) }),
    });
  return { node, admin, token, send };
}

test('a known token is held to its roles before credentials are required', async (t) => {
  const { token, send } = await startWithShop(t);
  t.is((await send('POST', '/set', { key: 'bank/pin', value: '1' })).status, 200);
  t.is((await send('POST', '/set', { key: 'shop/a', value: '1' }, token)).status, 200);
  await assertProblem(t, await send('GET', '/get?key=bank/pin', undefined, token), 403, 'forbidden');
  await assertProblem(
    t,
    await send('POST', '/set', { key: 'bank/pin', value: '2' }, token),
    403,
    'forbidden',
  );
  await assertProblem(t, await send('GET', '/snapshot', undefined, token), 403, 'forbidden');
  t.notRegex(await (await send('GET', '/kv', undefined, token)).text(), /bank/);
  // Clients may get their token before the nodes do.
  t.is((await send('GET', '/get?key=bank/pin', undefined, 'not-configured-yet')).status, 200);
});

test('a deny with a wildcard is refused, and changes nothing', async (t) => {
  const { admin, send } = await startWithShop(t);
  const before = admin.list();
  for (const change of ['grant', 'rules'])
    for (const prefix of ['shop/secret/*', 'shop/*/secret/']) {
      const response = await send('PUT', '/auth/roles/shop', { [change]: [{ prefix, right: 'deny' }] });
      const { detail } = await assertProblem(t, response, 409, 'auth-conflict');
      t.regex(detail, /don't support wildcards.*deny "shop\/(secret\/)?"/);
    }
  t.deepEqual(admin.list(), before);
});

test('a stored deny with a wildcard may be written back, but not granted again', async (t) => {
  const { node, send } = await startWithShop(t);
  const rules = [{ prefix: 'shop/secret/*', right: 'deny' as const }];
  const record = encodeRecord({ rules });
  await node.service.changeAuth({ op: 'auth', kind: 'role', name: 'old', ifRevision: 0, record });
  t.true((await send('PUT', '/auth/roles/old', { rules })).ok);
  await assertProblem(t, await send('PUT', '/auth/roles/old', { grant: rules }), 409, 'auth-conflict');
});
