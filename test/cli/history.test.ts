/** `kv keep`, `kv history` and `kv revert`. The prompt runs many commands in one process. */

import test, { type ExecutionContext } from 'ava';
import { startProxiedNode } from '../client/proxied-node.js';
import { kv } from './kv.js';

async function startPrompt(t: ExecutionContext) {
  const { address } = await (await startProxiedNode(t)).serve();
  return async (...commands: string[]) => {
    const { stdout, stderr } = await kv(t, address, [], commands.join('\n'));
    const rows = String(stdout)
      .split('\n')
      .slice(0, -1)
      .map((line) => line.split('\t'));
    return { rows, stdout: String(stdout), stderr };
  };
}

test('scripts get four columns under a rule too, and never an erased value', async (t) => {
  const run = await startPrompt(t);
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
  t.regex(stderr, /^kv: .*backups.*Rotate it\.\nkv: --to must be a revision.*\n$/);
});

test('history says when versions are gone, and where to turn', async (t) => {
  const run = await startPrompt(t);
  const { rows } = await run('set a 1', 'set a 2', 'set b 1', 'delete b', 'set x 1', 'set new 1');
  const { stderr } = await run(`compact ${rows.at(-1)![0]}`, 'history new', 'history a', 'history b');
  const advice = 'gone .* a backup .*\n.*kv keep PREFIX"\n';
  t.regex(
    stderr,
    new RegExp(`^kv: older versions are ${advice}kv: key not found: b\nkv: if it was deleted.*${advice}$`),
  );
});

test('keep changes only the given limit, removes a rule, and explains mistakes', async (t) => {
  const run = await startPrompt(t);
  const mistakes = {
    'keep --off': /--off needs a prefix/,
    'keep c --off': /no rule has the prefix c;/,
    'keep c/d/': /overlap.*c\//,
    'keep c/ --changes 101': /--changes.* from 1 to 100/,
    'keep c/ --bytes 1B': /--bytes/,
    'history --prefix c/ --erase': /cannot be used with/,
    'history --prefix d/': /no changes .* "kv keep"/,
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
    t.regex(stderr.split('\n')[at] ?? '', message);
});

test('revert warns of a lost expiry, and a dry run refuses the empty prefix as a delete does', async (t) => {
  const run = await startPrompt(t);
  const { stderr } = await run('set a 1 --ttl 1h', 'delete a', 'revert a', 'delete --prefix "" --dry-run');
  t.regex(stderr, /^kv: .*now permanent.*\nkv: --prefix must not be empty\n$/);
});
