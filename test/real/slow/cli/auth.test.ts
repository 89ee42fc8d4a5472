/** `kv auth` against the real routes. */

import test from 'ava';
import { verifyPassword } from '../../../../server/access/password.js';
import { startNode } from '../../../server/http/harness.js';
import { kv } from '../../../apps/cli/kv.js';

test('roles, users and tokens from the command line', async (t) => {
  const node = await startNode(t);
  const address = `127.0.0.1:${node.port}`;
  // The client sends its requests to the node that is named as the leader.
  node.service.leaderHint = { id: 'n1', http: address };
  const run = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await kv(t, address, ['auth', ...args]);
    t.is(code, 0, `${args.join(' ')}: ${stderr}`);
    return stdout.toString().trim();
  };
  const refused = async (...args: string[]): Promise<string> => {
    const { code, stderr } = await kv(t, address, ['auth', ...args]);
    t.is(code, 1, args.join(' '));
    return stderr;
  };

  t.regex(await refused('users', 'set', 'alice', '--roles', 'app'), /role app does not exist/);
  t.regex(await refused('users', 'set', 'alice', '--roles', ''), /Expected at least one role/);
  await run('allow', 'app', 'write', 'app/');
  await run('allow', 'app', 'deny', 'app/secret/');
  await run('users', 'set', 'alice', '--roles', 'app', '--rate', '100');
  t.is(await run('roles'), 'app\twrite\tapp/\napp\tdeny\tapp/secret/');
  t.regex(await refused('roles', 'delete', 'app'), /is still granted to alice/);
  t.regex(await refused('enable'), /create a user with the admin role/);

  await run('grant', 'alice', 'admin');
  const token = await run('tokens', 'create', 'alice');
  t.regex(token, /^[\w-]{43}$/);
  await run('enable');
  const ask = async (shown: string): Promise<number> =>
    (await fetch(`${node.url}/auth`, { headers: { Authorization: `Bearer ${shown}` } })).status;
  t.deepEqual([await ask(token), await ask('nobody-0123456789')], [200, 401]);
  const { stderr } = await kv(t, address, ['auth', 'users']);
  t.regex(stderr, /requires a token.*; set KV_TOKEN to a token/);

  const listed = await run('users', '--token', `\ufeff${token}\r`);
  t.regex(listed, /^alice\tapp, admin\t[0-9a-f]{8} of \d{4}-\d\d-\d\d$/);
  const id = listed.split('\t')[2]?.slice(0, 8) ?? '';
  t.regex(await refused('tokens', 'revoke', 'alice', id, '--token', token), /last administrator/);
  await run('disable', '--token', token);
  await run('tokens', 'create', 'alice', '--label', 'CI & más+');
  t.regex(await run('users'), /\t\w{8} of [\d-]{10}, \w{8} of [\d-]{10} \(CI & más\+\)$/);
  t.regex(await refused('tokens', 'create', 'alice', '--label', 'x'.repeat(65)), /longer than 64/);
  t.regex(await refused('tokens', 'create', 'alice', '--label', '\u001b[2J'), /control characters/);
  await run('tokens', 'revoke', 'alice', id);
  await run('revoke', 'alice', 'app', 'admin');
  await run('roles', 'delete', 'app');
  await run('users', 'delete', 'alice');
  t.is(await run('users'), '');
});

test('a password from a file of any editor is the text of its first line', async (t) => {
  const node = await startNode(t);
  const address = `127.0.0.1:${node.port}`;
  node.service.leaderHint = { id: 'n1', http: address };
  const setPassword = (input: Buffer) => kv(t, address, ['auth', 'users', 'set', 'eve', '--password'], input);
  const text = '\ufeffpässword 1\r\n\r\n';
  for (const encoding of ['utf8', 'utf16le'] as const) {
    const { code, stderr } = await setPassword(Buffer.from(text, encoding));
    t.is(code, 0, stderr);
    t.true(
      await verifyPassword('pässword 1', node.service.users.users.get('eve')?.record.password),
      encoding,
    );
    await kv(t, address, ['auth', 'users', 'delete', 'eve']);
  }
  const { code, stderr } = await setPassword(Buffer.from('pässword 1\n', 'latin1'));
  t.is(code, 1);
  t.is(stderr, 'kv: standard input: it is not UTF-8 text (line 1); save it as UTF-8\n');
  t.is(node.service.users.users.get('eve'), undefined);
});
