/** `kv apply`, `kv revert --prefix` and `kv exec`. The prompt runs many commands in one process. */

import { once } from 'node:events';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { refusing } from '../../../client/scripted-server.js';
import { longTest } from '../../../support/size.js';
import { directory, kv, startKv } from '../kv.js';
import { TOKEN, startScene } from './scene.js';

async function start(t: ExecutionContext) {
  const scene = await startScene(t);
  const folder = await directory(t);
  const file = path.join(folder, 'api.env');
  writeFileSync(file, 'A=new-secret\nB=1\n');
  const run = async (token: string, args: string[], lines: string[] = []) => {
    const { code, stdout, stderr } = await kv(
      t,
      scene.node.url,
      ['--token', token, ...args],
      lines.join('\n'),
    );
    return { code, stdout: String(stdout), stderr };
  };
  return { ...scene, file, cache: path.join(folder, 'cache'), run };
}

longTest('apply names a remedy that works for a file with too many changes', async (t) => {
  const { client, file, run } = await start(t);
  const lines = Array.from({ length: 1001 }, (_, at) => `NAME_${at}=1\n`);
  const [first, second] = [`${file}.1`, `${file}.2`];
  writeFileSync(file, lines.join(''));
  writeFileSync(first, lines.slice(0, 500).join(''));
  writeFileSync(second, lines.slice(500).join(''));
  const { stderr } = await run(
    TOKEN,
    [],
    [file, first, second].map((one) => `apply c/ '${one}' --yes`),
  );
  t.regex(stderr, /line 1: .*1001 keys differ.*; split the file, and apply each part without --prune/);
  t.notRegex(stderr, /kv import/);
  t.is(await client.count({ prefix: 'c/' }), 1001);
});

longTest('apply writes once, prints its undo, and shows values only on request', async (t) => {
  const { client, write, read, file, run } = await start(t);
  await client.keepHistory('c/');
  await client.set('c/lock', 'holder', { ttlMs: 600_000 });
  await write({ 'c/A': 'old-secret', 'c/C': '1' });
  const before = await read('c/');
  const apply = `apply c/ '${file}'`;
  const { stdout, stderr } = await run(
    TOKEN,
    [],
    [
      `${apply} --dry-run --show-values`,
      apply,
      `${apply} --prune --yes`,
      `${apply} --prune`,
      'revert --prefix c/ --yes',
    ],
  );
  const [applied, reverted] = stderr.match(/(?<=to undo this: kv revert --prefix c\/ --revision )\d+/g) ?? [];
  t.deepEqual(
    stdout.replaceAll('\t', ' ').trim().split('\n'),
    [
      ['overwrite c/A old-secret new-secret', 'create c/B - 1'],
      ['overwrite c/A', 'create c/B'],
      ['overwrite c/A', 'create c/B', 'delete c/C', applied],
      ['nothing differs'],
      ['overwrite c/A', 'delete c/B', 'create c/C', reverted],
    ].flat(),
  );
  t.regex(stderr, /--prune: c\/C, c\/lock\n[^]*add --yes[^]*as locks do: c\/lock\n/);
  t.true(stderr.includes(`retry only with --revision ${applied}\n`));
  t.deepEqual(await read('c/'), before);
});

longTest('apply and revert explain mistakes and partly denied prefixes, and change nothing', async (t) => {
  const { write, read, deny, file, run } = await start(t);
  const revision = await write({ 'c/A': '1', 'c/secret/B': '1', 'd/A': '1' });
  await write({ 'd/A': '2' });
  const before = await read('');
  const mistakes = {
    [`apply c/ '${file}' --prune`]: /permission to read all of c\//,
    'apply d/ --from c/': /permission to read all of c\//,
    [`revert --prefix c/ --revision ${revision}`]: /permission to read all of c\//,
    [`apply d '${file}'`]: /must end in a slash/,
    'apply d/': /either a file or --from/,
    'apply d/ --from typo/ --prune': /typo\/ has no keys/,
    'apply d/e/ --from d/': /overlap/,
    'revert --prefix d/': /no kv keep rule .* --revision/,
    [`revert --prefix d/ --revision ${revision}`]: /changed again .*: d\/A;/,
    'revert --prefix d/ --revision 1': /changed no value/,
    'revert --prefix d/ --revision 99999': /there is no revision 99999 yet/,
    'revert --prefix d/ --to 1': /had no keys/,
    'revert --prefix d/ --to yesterday': /must be a revision/,
    'revert d/A --dry-run': /--dry-run needs --prefix/,
  };
  const { stderr } = await run(
    await deny('c/secret/'),
    [],
    Object.keys(mistakes).map((line) => `${line} --yes`),
  );
  for (const [at, message] of Object.values(mistakes).entries()) t.regex(stderr.split('\n')[at]!, message);
  t.deepEqual(await read(''), before);
});

test('exec gives a command its variables and signals, and exits with its code', async (t) => {
  const { node, write } = await start(t);
  await write({ 'all/A': '1', 'all/B': '1', 'c/B': 'two\nlines', 'c/OWN': 'stored', 'c/sub/D': '1' });
  const script = 'trap "exit 7" USR2; echo "$A,$B,$OWN,$1"; while sleep 0.05; do :; done';
  const args = ['exec', 'all/', 'c/', '--', 'sh', '-c', script, '--', '--json'];
  const { child, done } = startKv(t, node.url, args, { KV_TOKEN: TOKEN, OWN: 'own' });
  await Promise.race([once(child.stdout!, 'data'), done]);
  child.kill('SIGUSR2');
  const { code, stdout, stderr } = await done;
  t.deepEqual([code, String(stdout)], [7, '1,two\nlines,own,--json\n']);
  t.regex(stderr, /^kv: skipped keys.*: c\/sub\/D\nkv: .* keep their current values: OWN\n$/);
});

longTest("exec doesn't start a command with an earlier prefix's value instead of a denied key", async (t) => {
  const { write, deny, run } = await start(t);
  await write({ 'all/DB': 'test', 'all/A': '1', 'prod/DB': 'live', 'prod/B': '1', 'own/DB': 'own' });
  const exec = (token: string, ...prefixes: string[]) =>
    run(token, ['exec', ...prefixes, '--', 'printenv', 'DB']);
  const token = await deny('prod/DB');
  const refused = await exec(token, 'all/', 'prod/');
  t.like(refused, { code: 1, stdout: '' });
  t.regex(refused.stderr, /permission to read prod\/DB/);
  t.like(await exec(token, 'all/', 'prod/', 'own/'), { code: 0, stdout: 'own\n' });
  t.like(await exec(await deny('prod/secret/'), 'all/', 'prod/'), { code: 0, stdout: 'live\n' });
});

longTest(
  'the cache of exec is private, serves only its source in an outage, and ends at a refusal',
  async (t) => {
    const { node, write, deny, file, cache, run } = await start(t);
    await write({ 'c/A': '1' });
    const exec = (token: string, ...args: string[]) =>
      run(token, ['exec', '--cache', cache, 'c/', ...args, '--', 'printenv', 'A']);
    t.regex(
      (await run(TOKEN, ['exec', '--cache', file, 'c/', '--', 'true'])).stderr,
      /is not a kv exec cache/,
    );
    t.like(await exec(TOKEN), { code: 0, stdout: '1\n', stderr: '' });
    t.is(statSync(cache).mode & 0o777, 0o600);
    const saved = readFileSync(cache);
    for (const token of ['a-token-that-was-revoked', await deny('c/')]) {
      t.like(await exec(token), { code: 1, stdout: '' });
      t.false(existsSync(cache));
      writeFileSync(cache, saved);
    }
    await write({ 'c/A': null });
    t.like(await exec(TOKEN), { code: 1, stdout: '' });

    node.server.on('connection', (socket: { destroy(): void }) => socket.destroy());
    const cached = await exec(TOKEN, '--timeout', '100ms');
    t.like(cached, { code: 0, stdout: '1\n' });
    t.regex(cached.stderr, /starting with the cache from \d{4}-/);
    for (const other of [['d/'], ['--endpoints', await refusing()]])
      t.regex((await exec(TOKEN, '--timeout', '100ms', ...other)).stderr, /has no cache for these/);
  },
);
