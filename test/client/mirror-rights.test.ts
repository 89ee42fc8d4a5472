/** A mirror has the keys that its client may read now, whatever the rights were at its start. */

import type { ExecutionContext } from 'ava';
import { KVClient, type MirrorChange } from 'quorumkv-client';
import { peersOf, testNodes } from '../server/startup/nodes.js';
import { shared } from '../support/shared-fixture.js';
import { longTest, tableTest } from '../support/size.js';
import { waitFor } from '../support/wait-for.js';

const node = shared(async (scope) => {
  const token = 'administrator-0123456789';
  const auth = { clients: [{ name: 'root', token, rights: 'admin' }], peerSecret: 'peers-0123456789-abc' };
  const nodes = await testNodes(scope, 1);
  const server = nodes[0]!;
  server.settings = { auth };
  server.start(peersOf(nodes));
  await server.waitUntilReady();
  const endpoints = server.address;
  const admin = new KVClient({ endpoints, auth: { token } });
  scope.teardown(() => admin.close());
  return { endpoints, admin };
});

let users = 0;

/** A user who may read these folders below a prefix of its own, each of which has one key. */
async function createUser(folders: readonly string[], prefix = `flags${users}/`) {
  const { admin } = await node();
  const name = `user${(users += 1)}`;
  const allow = (...allowed: string[]) =>
    admin.auth.setRole(name, { rules: allowed.map((one) => ({ prefix: prefix + one, right: 'read' })) });
  const flags = admin.namespace(prefix);
  await Promise.all([allow(...folders), flags.set('api/x', '1'), flags.set('web/x', '1')]);
  await admin.auth.setUser(name, { roles: [name] });
  return { prefix, flags, allow, token: (await admin.auth.createToken(name)).token };
}

async function openMirror(t: ExecutionContext, user: { readonly prefix: string; readonly token: string }) {
  const kv = new KVClient({ endpoints: (await node()).endpoints, auth: { token: () => user.token } });
  t.teardown(() => kv.close());
  const mirror = await kv.namespace(user.prefix).mirror('');
  const changes: MirrorChange[] = [];
  mirror.onChange((some) => changes.push(...some));
  return { kv, mirror, changes };
}

const CASES = {
  widened: { before: ['web/'], after: [''], keys: ['api/x', 'web/x'] },
  narrowed: { before: [''], after: ['web/'], keys: ['web/x'] },
  'moved to as many other keys': { before: ['web/'], after: ['api/'], keys: ['api/x'] },
};

for (const [name, { before, after, keys }] of Object.entries(CASES)) {
  longTest.serial(`after its rights were ${name}, a synced mirror has what a listing has`, async (t) => {
    const user = await createUser(before);
    const { mirror } = await openMirror(t, user);
    await user.allow(...after);
    await mirror.sync();
    t.deepEqual([...mirror.keys()].sort(), keys);
  });

  tableTest.serial(`after its rights were ${name}, a mirror follows them without a sync`, async (t) => {
    const user = await createUser(before);
    const { mirror } = await openMirror(t, user);
    await user.allow(...after);
    await user.flags.set(keys.at(-1)!, '3');
    await waitFor('the last write', () => mirror.get(keys.at(-1)!) === '3');
    t.deepEqual([...mirror.keys()].sort(), keys);
  });
}

longTest.serial('a mirror reports the keys that new rights add and hide, and no others', async (t) => {
  const user = await createUser(['web/']);
  const { mirror, changes } = await openMirror(t, user);
  await user.allow('');
  await waitFor('the key that was hidden', () => mirror.has('api/x'));
  await user.allow('api/');
  await mirror.sync();
  t.deepEqual(changes, [
    { type: 'put', key: 'api/x', value: '1' },
    { type: 'delete', key: 'web/x' },
  ]);
});

longTest.serial('a sync with the token of another user gives the keys of that user', async (t) => {
  const user = await createUser(['web/']);
  const { mirror } = await openMirror(t, user);
  await user.flags.set('web/x', '2');
  await waitFor('the watch', () => mirror.get('web/x') === '2');
  user.token = (await createUser(['api/'], user.prefix)).token;
  await mirror.sync();
  t.deepEqual([...mirror.keys()], ['api/x']);
});

longTest.serial('a sync without any right says so, and works again with the next right', async (t) => {
  const user = await createUser(['web/']);
  const { mirror } = await openMirror(t, user);
  await user.allow();
  await t.throwsAsync(mirror.sync(), { code: 'forbidden' });
  await user.allow('api/');
  await mirror.sync();
  t.deepEqual([...mirror.keys()], ['api/x']);
});
