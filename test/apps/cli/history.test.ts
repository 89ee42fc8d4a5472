/** `kv keep`, `kv history` and `kv revert`. The prompt runs many commands in one process. */

import assert from 'node:assert/strict';
import test, { type ExecutionContext } from 'ava';
import type { KVClient } from 'quorumkv-client';
import { clientOf } from '../../client/helpers.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

async function startPrompt(t: ExecutionContext) {
  const { address } = await (await startProxiedNode(t)).serve();
  const run = async (...commands: string[]) => {
    const { code, stdout, stderr } = await kv(t, address, [], commands.join('\n'));
    const rows = String(stdout)
      .split('\n')
      .slice(0, -1)
      .map((line) => line.split('\t'));
    return { code, rows, stdout: String(stdout), stderr };
  };
  return { run, client: clientOf(t, address) };
}

async function commit(transaction: ReturnType<KVClient['atomic']>) {
  const result = await transaction.commit();
  assert(result.ok);
  return result;
}

function assertLines(t: ExecutionContext, text: string, patterns: readonly string[]): void {
  t.regex(text, new RegExp(`^${patterns.map((pattern) => `kv: ${pattern}\n`).join('')}$`));
}

longTest('scripts get four columns under a rule too, and never an erased value', async (t) => {
  const { run } = await startPrompt(t);
  const written = await run('keep c/', 'set c/a secret', 'set c/a 2', 'set c/a 3', 'delete c/a');
  t.deepEqual(written.rows[0], ['c/', '0', '20', '0', String(64 * 1024 * 1024)]);
  const { rows, stderr } = await run(
    `revert c/a --to ${written.rows[2]![0]}`,
    'history c/a',
    'history c/a --erase',
    'history c/a',
    'revert c/a --to x',
  );
  const changes = rows.filter((row) => row.length > 1).map((row) => row.slice(2).join());
  t.deepEqual(changes.slice(0, 5), ['put,2', 'delete,', 'put,3', 'put,2', 'put,secret']);
  t.deepEqual(changes.slice(5), ['put,2', 'delete,', 'erased,', 'erased,', 'erased,']);
  t.regex(stderr, /^kv: .*backups.*Rotate it\.\nkv: line 5: --to must be a revision.*\n$/);
});

longTest('history says when versions are gone, and where to turn', async (t) => {
  const { run } = await startPrompt(t);
  const { rows } = await run('set a 1', 'set a 2', 'set b 1', 'delete b', 'set x 1', 'set new 1');
  const { stderr } = await run(`compact ${rows.at(-1)![0]}`, 'history new', 'history a', 'history b');
  const advice = 'gone .* a backup .*\n.*kv keep PREFIX"\n';
  t.regex(
    stderr,
    new RegExp(
      `^kv: older versions are ${advice}kv: key not found: b\nkv: if it was deleted.*${advice}kv: line 4: .*\n$`,
    ),
  );
});

test('keep changes only the given limit, removes a rule, and explains mistakes', async (t) => {
  const { run } = await startPrompt(t);
  const mistakes = {
    'keep --off': /--off needs a prefix/,
    'keep c --off': /no rule has the prefix c;/,
    'keep c/d/': /overlap.*c\//,
    'keep c/ --changes 101': /--changes.* from 1 to 100/,
    'keep c/ --bytes 1B': /--bytes/,
    'history --prefix c/ --erase': /cannot be used with/,
    'history --prefix d/': /no kept changes .* "kv keep"/,
  };
  const { stdout, stderr } = await run(
    'keep c/ --bytes 2KiB',
    'keep c/ --changes 3',
    ...Object.keys(mistakes),
    'keep',
    'keep c/ --off',
    'keep',
  );
  t.is(stdout, `c/\t0\t20\t0\t2048\n${'c/\t0\t3\t0\t2048\n'.repeat(2)}removed\n`);
  for (const [at, message] of Object.values(mistakes).entries())
    t.regex(stderr.split('\n').filter((line) => !line.includes('exited with code'))[at] ?? '', message);
});

longTest(
  'revert refuses to lose an expiry, and a dry run refuses the empty prefix as a delete does',
  async (t) => {
    const { run } = await startPrompt(t);
    const { stderr } = await run('set a 1 --ttl 1h', 'delete a', 'revert a', 'delete --prefix "" --dry-run');
    t.regex(stderr, /^kv: line 3: nothing was changed.*--ttl 1h\nkv: line 4: --prefix must not be empty\n$/);
  },
);

longTest(
  'a revert says when it has not brought an earlier value back, and names the command that does',
  async (t) => {
    const { run, client } = await startPrompt(t);
    await client.set('lost/a', 'good');
    await client.atomic().deletePrefix('lost/').set('lost/a', 'bad').commit();
    await client.compact((await client.set('other', '')).revision);
    const good = await commit(client.atomic().set('a b', 'good').set('-d/a', 'good').set('gone', 'good'));
    await client.atomic().set('a b', 'never seen').set('a b', 'bad').commit();
    const bad = await client.set('a b', 'bad');
    const deletion = await commit(client.atomic().deletePrefix('-d/').delete('gone'));
    await client.set('-d/a', 'bad');
    for (const ttlMs of [7_200_000, 3_600_000]) await client.set('ttl', String(ttlMs), { ttlMs });
    const { code, stdout, stderr } = await run(
      'revert "a b" --json',
      `revert "a b" --to ${bad.revision}`,
      'revert -- -d/a',
      'revert lost/a',
      'revert ttl',
      `revert gone --to ${deletion.revision}`,
    );
    assertLines(t, stderr, [
      'the value of a b is the same as before',
      `.*: kv revert 'a b' --to ${good.revision}`,
      'the value of a b is the same as before',
      '-d/a is now deleted.*',
      `.*: kv revert --to ${good.revision} -- -d/a`,
      'lost/a is now deleted.*',
      'if the key existed before, its earlier values may be gone.*',
      'the key keeps its current expiry.*',
      'gone still .* exist.*',
      `.*: kv revert gone --to ${good.revision}`,
    ]);
    t.is(code, 0);
    t.is(
      stdout.replace(/\d+/g, 'N'),
      '{"success":true,"key":"a b","type":"put","revision":"N","restored":"N"}\nN\ndeleted\ndeleted\nN\ndeleted\n',
    );
    t.is(await client.get('a b'), 'bad');
  },
);

longTest(
  'no command prints an erased value, with or without a rule, and a misspelt key is an error',
  async (t) => {
    const { run, client } = await startPrompt(t);
    await client.keepHistory('c/', { changesMax: 2 });
    const leak = client.atomic().set('c/a', 'secret').set('plain', 'secret').set('other', 'old');
    const { revision } = await commit(leak);
    await commit(client.atomic().set('c/a', 'new').delete('plain').set('other', 'new'));
    const erased = await run('history c/a --erase', 'history plain --erase');
    t.deepEqual([erased.code, erased.stdout], [0, 'erased\nerased\n']);
    assertLines(t, erased.stderr, ['.*Rotate it.', '.*Rotate it.']);

    for (const value of ['1', '2', '3']) await client.set('c/a', value);
    for (const key of ['c/a', 'plain']) {
      const { stdout, stderr } = await run(`get ${key} --rev ${revision}`, `history ${key}`);
      t.notRegex(stdout, /secret/);
      t.regex(stderr, /was erased/);
      await t.throwsAsync(client.getMany([key, 'other'], { revision }), { name: 'CompactedError' });
    }
    t.is((await run(`get other --rev ${revision}`)).stdout, 'old\n');
    const misspelt = await run('history plian --erase');
    t.not(misspelt.code, 0);
    t.regex(misspelt.stderr, /plian has no versions to erase/);
  },
);

longTest(
  'a deleted folder and a kept version lead to their commands, and a pipe gets whole values',
  async (t) => {
    const { run, client } = await startPrompt(t);
    await client.keepHistory('c/');
    const long = `a${'😀'.repeat(150)}`;
    const { revision } = await commit(client.atomic().set('c/d/a', long).set('other', ''));
    await client.deletePrefix('c/d/');
    await client.set('other', '1');
    await client.compact((await client.set('other', '2')).revision);
    const { rows, stdout, stderr } = await run(
      'history c/d/',
      'revert c/d/',
      'revert c/d',
      `get c/d/a --rev ${revision}`,
      `get other --rev ${revision}`,
      'history c/d/a --output table',
      'history c/d/a',
    );
    const folder = '.*"kv history --prefix c/d/".*"kv revert --prefix c/d/".*';
    assertLines(t, stderr, [
      'key not found: c/d/',
      ...[folder, 'line 1: history exited with code 2', folder, folder],
      `.*revision ${revision} in: kv history c/d/a`,
      '(?!.*kv history).*',
    ]);
    t.true(stdout.includes(`│ ${long} │`));
    t.is(rows.at(-1)![3], long);
  },
);
