/** `kv auth` says what it removes and creates. The commands run as one script, in one process. */

import test, { type ExecutionContext } from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { TOKEN, startScene } from './config/scene.js';
import { kv } from './kv.js';

async function startScripts(t: ExecutionContext) {
  const { address } = await (await startProxiedNode(t)).serve();
  return async (...lines: string[]) => {
    const { code, stdout, stderr } = await kv(t, address, [], lines.join('\n'));
    return { code, stdout: stdout.toString(), said: stderr.split('\n').slice(0, -1) };
  };
}

/** The commands that the messages name, the latest first. */
const listUndos = (said: readonly string[]): string[] =>
  said.toReversed().flatMap((line) => line.split(/(?:to undo:| &&) kv /).slice(1));

longTest.serial('a quota keeps an omitted limit, and kv says how to restore a removed one', async (t) => {
  const run = await startScripts(t);
  const changed = await run(
    'auth quota shop/ --keys 10 --bytes 1MiB',
    'auth quota shop/ --keys 15',
    'auth quotas shop/',
    'auth quota shop/ --keys 20 --bytes none',
    'auth quotas',
    'auth quota shop/ --keys none',
    'auth quota shop/ --delete',
    `auth quota --bytes 1025B -- "-it's \\$x"`,
    `auth quota --delete -- "-it's \\$x"`,
    'auth quotas',
  );
  t.deepEqual(changed, {
    code: 0,
    stdout: 'shop/\t0\t15\t0\t1048576\nshop/\t0\t20\t0\t-\n',
    said: [
      'kv: created a quota of 10 keys and 1MiB for shop/',
      'kv: removed the limit of 1MiB from shop/; to undo: kv auth quota shop/ --keys 20 --bytes 1MiB',
      'kv: deleted the quota for shop/ (20 keys); to undo: kv auth quota shop/ --keys 20',
      'kv: shop/ has no quota',
      String.raw`kv: created a quota of 1025B for '-it'"'"'s $x'`,
      String.raw`kv: deleted the quota for '-it'"'"'s $x' (1025B); to undo: kv auth quota --bytes 1025B -- '-it'"'"'s $x'`,
    ],
  });
  const { stdout } = await run(...listUndos(changed.said), 'auth quotas');
  t.is(stdout, "-it's $x\t0\t-\t0\t1025\nshop/\t0\t20\t0\t1048576\n");
  t.like(await run('auth quota shop/'), { code: 1 });
  t.regex((await run('auth quotas shop/')).stdout, /^shop\/\t0\t20\t/);
});

test.serial('changes of users and roles name what they create and remove, and can be undone', async (t) => {
  const run = await startScripts(t);
  const before = await run(
    'auth allow shop write shop/',
    'auth allow shop deny shop/secret/',
    'auth allow logs read logs/',
    'auth users set shop --roles shop,logs --operations 50 --bytes 1MiB',
    'auth users --json',
  );
  const { code, stdout, said } = await run(
    'auth users set shpo --rate 5',
    'auth revoke nobody shop',
    'auth users set shop --roles shop',
    'auth allow shop read shop/secret/',
    'auth forget shop shop/',
    'auth forget shop other/',
    'auth forget lgos logs/',
    'auth roles delete logs',
    'auth users delete shop',
    'auth users delete shop',
  );
  t.deepEqual([code, stdout], [0, '']);
  t.deepEqual(
    said.map((line) => line.split(';')[0]),
    [
      'kv: created the user shpo (did you mean shop?)',
      'kv: created the user nobody',
      'kv: removed the role logs from shop',
      'kv: replaced the rule deny shop/secret/ in role shop',
      'kv: removed the rule write shop/ from role shop',
      'kv: shop has no rule for other/',
      'kv: created the role lgos',
      'kv: deleted the role logs',
      'kv: deleted the user shop',
      'kv: there is no user shop',
    ],
  );
  t.is((await run(...listUndos(said), 'auth users --json')).stdout, before.stdout);
});

longTest.serial('a grant that narrows a right names both rules', async (t) => {
  const run = await startScripts(t);
  const { code, said } = await run(
    'auth allow editor write config/',
    'auth allow flags read config/flags/',
    'auth allow guest deny config/secrets/',
    'auth allow reader read config/',
    'auth users set ann --roles editor,reader',
    'auth users set root --roles admin,editor,flags',
    'auth grant ann flags',
    'auth grant ann flags guest',
    'auth users set bob --roles flags,editor',
    'auth allow flags read config/limits/',
    'auth allow flags read config/limits/',
    'auth allow editor read config/db/',
    'auth allow editor deny config/keys/',
  );
  t.is(code, 0);
  const editor = 'overrides write config/ (role editor)';
  t.deepEqual(
    said.filter((line) => !line.includes('created')).map((line) => line.split(';')[0]),
    [
      `kv: ann may not write config/flags/, because the rule read config/flags/ (role flags) ${editor}`,
      `kv: ann may not read or write config/secrets/, because the rule deny config/secrets/ (role guest) ${editor}`,
      `kv: bob may not write config/flags/, because the rule read config/flags/ (role flags) ${editor}`,
      `kv: ann, bob may not write config/limits/, because the rule read config/limits/ (role flags) ${editor}`,
      `kv: ann, bob may not write config/db/, because the rule read config/db/ (role editor) ${editor}`,
    ],
  );
});

longTest.serial('a token is revoked by its own text, and only its id is printed', async (t) => {
  const { node, client } = await startScene(t);
  await client.auth.setUser('ann', { roles: [] });
  const leaked = await client.auth.createToken('ann');
  const second = await client.auth.createToken('ann');
  const kept = await client.auth.createToken('ann');
  // One token in 64 begins with a dash.
  const dashed = ['-x', '-e', '-o', '-V', '--'].map((start) => `${start}${leaked.token.slice(2)}`);
  const words = [
    `ann ${leaked.token} ${second.id}`,
    `ann -- ${leaked.token}`,
    ...dashed.map((token) => `ann '${token} ' ${token} -o plain`),
    `-- ${leaked.token} ann`,
    `-- ${leaked.token} ${kept.id}`,
    `ann ${kept.id} --dry-run`,
  ];
  const script = words.map((word) => `auth tokens revoke ${word}`).join('\n');
  const { stdout, stderr } = await kv(t, node.url, ['--token', TOKEN], script);
  t.is(String(stdout), `${leaked.id}\n`);
  t.is(stderr.match(/ann has no token [\da-f]{8};/g)?.length, 1 + dashed.length, stderr);
  t.regex(stderr, /(pass the user name first[^]*){2}unknown option '--dry-run'/);
  t.false([stderr, ...node.logged].join().includes(leaked.token.slice(3)));
  const { users } = await client.auth.status();
  t.deepEqual(
    users.flatMap(({ tokens }) => tokens.map(({ id }) => id)),
    [kept.id],
  );
});

longTest.serial('a token in place of a user or a role is refused, and is not printed', async (t) => {
  const { node, client } = await startScene(t);
  await client.auth.setUser('ann', { roles: [] });
  const { id, token } = await client.auth.createToken('ann');
  const words = [`ann ${token}`, `ann ${id}`, `bob ${token}`, `${token} ann`];
  const script = words.map((word) => `auth revoke -- ${word}`).join('\n');
  const before = await client.auth.status();
  const { stderr } = await kv(t, node.url, ['--token', TOKEN], script);
  const refusal = new RegExp(`no role was removed.*: kv auth tokens revoke ann ${id}$`, 'gm');
  t.is(stderr.match(refusal)?.length, words.length, stderr);
  t.false(stderr.includes(token));
  t.deepEqual((await client.auth.status()).users, before.users);
});
