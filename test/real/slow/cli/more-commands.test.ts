/** Listings, watches, transactions, prefixes, members, completion. */

import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chownSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { problem, scripted } from '../../../client/scripted-server.js';
import { directory, kv, startKv } from '../../../apps/cli/kv.js';
import { startProxiedNode } from '../../../client/proxied-node.js';
import { needs, permission } from '../../../support/needs.js';
import { twoMembers } from '../../../apps/cli/two-members.js';

test.serial('list: in every format, with its options', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  await kv(
    t,
    address,
    ['import', '-'],
    Array.from({ length: 12 }, (_, i) => `{"key":"a/${i % 10}${i}","value":"v${i}"}\n`).join(''),
  );
  await kv(t, address, ['set', 'b', 'x\ny']);
  const plain = (await kv(t, address, ['list', 'a/', '--reverse', '--limit', '2'])).stdout.toString();
  t.regex(plain, /^a\/99\tv9\t\d+\na\/88\tv8\t\d+\n$/);
  const keys = (await kv(t, address, ['list', '--keys-only', '--start', 'a/8'])).stdout.toString();
  t.is(keys, 'a/88\na/99\nb\n');
  const json = (await kv(t, address, ['list', 'b', '-o', 'json'])).stdout.toString();
  t.like(JSON.parse(json), { key: 'b', value: 'x\ny' });
  t.is((await kv(t, address, ['list', 'b', '--json'])).stdout.toString(), json);
  const table = (await kv(t, address, ['list', 'b', '-o', 'table'])).stdout.toString();
  t.regex(table, /│ b .*x\\u\{a\}y/);
  t.is((await kv(t, address, ['list', 'none'])).stdout.length, 0);
  t.is((await kv(t, address, ['list', '--prefix', 'b', '--keys-only'])).stdout.toString(), 'b\n');
});

test.serial('set --ttl, delete --prefix', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  await kv(t, address, ['set', 'a/1', 'v', '--ttl', '90s']);
  t.is((await store.entries()).get('a/1')!.ttlMs, 90_000);
  const read = (await kv(t, address, ['get', 'a/1', '-o', 'json'])).stdout.toString();
  t.is((JSON.parse(read) as { ttlMs?: number }).ttlMs, 90_000);
  await kv(t, address, ['set', 'a/2', 'v']);
  t.is((await kv(t, address, ['delete', '--prefix', 'a/'])).stdout.toString(), '2\n');
  t.is((await store.entries()).size, 0);
});

test.serial('keys in a pipe can be passed to `kv get`', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const keys = ['\u001b[1mbold', 'two\nlines', 'tab\tbed', '\u{1f468}\u200d\u{1f469}'];
  for (const key of keys) await store.put(key, 'x');
  const lines = await kv(t, address, ['list', '--keys-only']);
  t.is(lines.stdout.toString(), '\u001b[1mbold\ntab\tbed\ntwo\\u{a}lines\n\u{1f468}\u200d\u{1f469}\n');
  t.is(lines.code, 1);
  t.regex(lines.stderr, /1 keys contain line breaks, .*: use -0 to print them unchanged\n$/);
  const { stdout } = await kv(t, address, ['list', '--keys-only', '-0', '-o', 'table']);
  t.deepEqual(stdout.toString().split('\0').toSorted(), ['', ...keys].toSorted());
  t.regex((await kv(t, address, ['list', '-0'])).stderr, /-0 needs --keys-only/);
});

test.serial('common first commands: help, version, and the words of other stores', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  t.regex((await kv(t, address, ['help', 'set'])).stdout.toString(), /^Usage: kv set/);
  t.regex((await kv(t, address, ['version'])).stdout.toString(), /^\d+\.\d+\.\d+/);
  t.is((await kv(t, address, ['put', 'a', '1'])).stdout.toString(), '5\n');
  t.is((await kv(t, address, ['ls'])).stdout.toString(), 'a\t1\t5\n');
  t.is((await kv(t, address, ['del', 'a'])).stdout.toString(), 'deleted\n');
});

test.serial('empty variables count as unset', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const empty = { KV_TOKEN: '', KV_CA: '', KV_CERT: '', KV_KEY: '' };
  const { child, done } = startKv(t, address, ['set', 'a', '1'], empty);
  child.stdin!.end();
  t.is((await done).stderr, '');
  const script = startKv(t, '', ['completion', 'bash'], empty);
  t.is((await script.done).code, 0);
});

test.serial('watch: lines, JSON, and the end', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  await store.put('a', '1');
  await store.put('ab', '2');
  await store.service.update({ op: 'delete', key: 'a' });
  const args = ['watch', 'a', '--from-revision', '1', '--limit'];
  const lines = (await kv(t, address, [...args, '2'])).stdout.toString();
  t.is(lines, 'put\ta\t4\t1\ndelete\ta\t6\t\n');
  const json = (await kv(t, address, [...args, '3', '--prefix', '-o', 'json'])).stdout.toString();
  t.deepEqual(
    json
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { revision: string }).revision),
    ['4', '5', '6'],
  );
  const { cursor } = JSON.parse(json.split('\n')[0]!) as { cursor: string };
  const resumed = await kv(t, address, ['watch', 'a', '--after', cursor, '--limit', '1']);
  t.is(resumed.stdout.toString(), 'delete\ta\t6\t\n');
});

test.serial('watch: Ctrl-C ends it', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const { child, done } = startKv(t, node.address, ['watch', 'a']);
  await node.arrived(2);
  child.kill('SIGINT');
  const { code, stderr } = await done;
  t.is(code, 130);
  t.is(stderr, '');
});

test.serial('txn', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const json = JSON.stringify({
    checks: [{ key: 'a', revision: null }],
    ops: [
      { op: 'set', key: 'a', value: '1' },
      { op: 'set', key: 'b', valueBase64: '/wA=' },
      { op: 'delete', key: 'c' },
    ],
  });
  t.is((await kv(t, address, ['txn', json])).stdout.toString(), '5\n');
  t.deepEqual((await store.entries()).get('b')!.value, Buffer.from([0xff, 0]));
  const refused = await kv(t, address, ['txn', '-', '-o', 'json'], json);
  t.is(refused.code, 1);
  t.deepEqual(JSON.parse(refused.stdout.toString()), { succeeded: false, failed: ['a'] });
  t.regex(refused.stderr, /do not have the expected revision: a\n$/);
  for (const bad of ['{', '{"ops":[{"op":"get","key":"a"}]}', '{"checks":[{"key":"a"}]}', '{}']) {
    const { code, stderr } = await kv(t, address, ['txn', bad]);
    t.is(code, 1, bad);
    t.regex(stderr, /^kv: .*transaction.*\n$/);
  }
});

for (const form of ['ops', 'then'])
  test.serial(`txn: "${form}" takes conditions, expiries, prefixes and jobs`, async (t) => {
    const store = await startProxiedNode(t);
    const { address } = await store.serve();
    await store.service.put('old/1', 'v');
    const ops = [
      { op: 'set', key: 'a', value: '1', ifAbsent: true },
      { op: 'expire', key: 'a', ttlMs: 5000 },
      { op: 'delete', prefix: 'old/' },
      { op: 'enqueue', key: 'app/queues/mail/', id: 'j', value: 'hello' },
    ];
    const run = () => kv(t, address, ['txn', JSON.stringify({ [form]: ops })]);
    t.like(await run(), { code: 0, stderr: '' });
    const entries = await store.entries();
    t.deepEqual([entries.get('a')?.ttlMs, entries.has('old/1')], [5000, false]);
    t.regex(String(entries.get('app/queues/mail/records/j')?.value), /\nhello$/);
    t.is((await run()).code, 1);
  });

test.serial('txn -: reads files as Windows saves them, and refuses other encodings', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const txn = (bom: string, encoding: BufferEncoding) => {
    const json = JSON.stringify({ ops: [{ op: 'set', key: encoding, value: 'Zoë' }] });
    return kv(t, address, ['txn', '-'], Buffer.from(bom + json, encoding));
  };
  for (const encoding of ['utf8', 'utf16le'] as const) {
    t.is((await txn('\ufeff', encoding)).stderr, '');
    t.is((await store.entries()).get(encoding)?.value.toString(), 'Zoë');
  }
  const { stderr } = await txn('', 'latin1');
  t.is(stderr, 'kv: standard input: it is not UTF-8 text (line 1); save it as UTF-8\n');
  t.false((await store.entries()).has('latin1'));
});

test.serial('txn: errors and their position', async (t) => {
  const cases: [string, string][] = [
    [
      '{"ops":[{"op":"put","key":"a"}]}',
      'ops.0.op: expected an object whose "op" is "set", "increment", "expire", "delete" or "enqueue"',
    ],
    ['{"ops":[{"op":"set","key":"a"}]}', 'ops.0: expected one of "value" and "valueBase64"'],
    ['{"ops":[{"op":"delete","key":5}]}', 'ops.0.key: Invalid input: expected string, received number'],
    ['{"cheks":[]}', 'Unrecognized key: "cheks"'],
  ];
  for (const [json, message] of cases) {
    const { stderr } = await kv(t, 'localhost:1', ['txn', json]);
    t.is(stderr, `kv: the transaction is not valid: ${message}\n`);
  }
});

test.serial('restore: not a backup', async (t) => {
  const folder = await directory(t);
  const file = join(folder, 'export.jsonl');
  writeFileSync(file, `${JSON.stringify({ key: 'a', value: 'long enough for a digest at its end' })}\n`);
  const restore = () => kv(t, 'localhost:1', ['restore', file, '--data-dir', join(folder, 'n1')]);
  const { code, stderr } = await restore();
  t.is(code, 1);
  t.is(
    stderr,
    'kv: this is not a quorumkv backup: use a file written by `kv backup`, or `kv import` for one written by `kv export`\n',
  );
  writeFileSync(file, gzipSync(readFileSync(file)));
  t.regex((await restore()).stderr, /^kv: this file is gzip-compressed: unpack it first/);
  writeFileSync(
    file,
    Buffer.from('00000000000000000400000000000000edda0ced02000000'.padEnd(8192, '0'), 'hex'),
  );
  t.regex((await restore()).stderr, /^kv: this is an etcd snapshot: .*kv import --from-etcd/);
});

test.serial('a full disk: the message of the node, without asking whether it runs', async (t) => {
  const node = await scripted(t, problem('disk-full', { body: { detail: 'delete something first' } }));
  const { code, stderr } = await kv(t, node.address, ['get', 'k']);
  t.is(code, 1);
  t.regex(stderr, /^kv: delete something first \(disk-full, \d+ from [^;]*\), for the key "k"\n$/);
});

test.serial('members and snapshot', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve(twoMembers(store.step));
  const run = async (...args: string[]) => (await kv(t, node.address, args)).stdout.toString();
  t.regex(await run('members', 'list'), /^n1\tleader\t/);
  t.is(
    await run('members', 'add', 'n4', '--raft', 'h:1', '--rpc', 'h:2', '--http', 'h:3', '--learner'),
    'done\n',
  );
  t.is(await run('members', 'promote', 'n4'), 'done\n');
  t.is(await run('members', 'remove', 'n4'), 'done\n');
  t.is(await run('members', 'transfer', 'n2'), 'done\n');
  t.regex(await run('snapshot', '-o', 'json'), /^{"id":"\S+","index":3,"term":2,"bytes":\d+,"node":"n1"}\n$/);
  t.deepEqual(node.seen[1]!.body, { id: 'n4', raft: 'h:1', rpc: 'h:2', http: 'h:3', voter: false });
  t.is(node.seen.length, 6);
  t.is((await kv(t, node.address, ['members', 'add', 'n4'])).code, 1);
});

test.serial('members without a command lists them; an unknown command is refused', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve(twoMembers(store.step));
  t.regex((await kv(t, node.address, ['members'])).stdout.toString(), /^n1\tleader\t/);
  const { code, stderr } = await kv(t, node.address, ['members', 'promot', 'n4']);
  t.is(code, 1);
  t.is(stderr, "error: unknown command 'promot'\n(Did you mean promote?)\n");
});

test.serial('help: every command stands under a task, on one line, and synonyms are left out', async (t) => {
  const help = (await kv(t, 'localhost:1', ['--help'])).stdout.toString();
  const commands = help.slice(help.indexOf('Read and write keys:'), help.indexOf('Options:'));
  t.notRegex(help, /^Commands:/m);
  t.regex(commands, /^Inspect the cluster:\n {2}status .*\n {2}health /m);
  t.notRegex(commands, /^ {3}/m);
  t.notRegex(commands, /^ {2}(cluster|replication|nodes?) /m);
});

test.serial('completion: the scripts are valid and complete', async (t) => {
  for (const shell of ['bash', 'zsh']) {
    const { code, stdout } = await kv(t, 'localhost:1', ['completion', shell]);
    t.is(code, 0);
    t.regex(stdout.toString(), /complete -o default -F _kv kv/);
  }
  t.is((await kv(t, 'localhost:1', ['completion', 'csh'])).code, 1);
  const { stdout } = await kv(t, 'localhost:1', ['completion', 'bash']);
  const file = join(await directory(t), 'completion.bash');
  writeFileSync(file, stdout);
  const complete = (...words: string[]) => {
    const quoted = words.map((word) => `'${word}'`).join(' ');
    const script = `source '${file}'; COMP_WORDS=(${quoted}); COMP_CWORD=$((\${#COMP_WORDS[@]} - 1)); _kv; echo "\${COMPREPLY[*]}"`;
    return spawnSync('bash', ['-c', script], { encoding: 'utf8' }).stdout.trim();
  };
  t.is(complete('kv', 'ge'), 'get');
  t.is(complete('kv', 'members', 'pro'), 'promote');
  t.is(complete('kv', 'members', 'add', '--lea'), '--learner');
  t.is(complete('kv', 'set', 'k', 'v', '--if-a'), '--if-absent');
  t.is(complete('kv', '--output', 'j'), 'json');
  t.is(complete('kv', 'list', '--keys'), '--keys-only');
});

test.serial('CSV: exported data is imported byte for byte', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const values = ['', ' x ', 'a,b', '"q"', 'line\nfeed', 'carriage\rreturn', '\u2028', '=1+1'];
  for (const [i, value] of values.entries()) await store.put(`k${i}`, value);
  await store.put('raw', Buffer.from([0xff, 0, 0x22]), 5_000);
  const file = join(await directory(t), 'all.csv');
  t.is((await kv(t, address, ['export', file])).code, 0);
  const before = await store.entries();
  for (const key of before.keys()) await store.service.update({ op: 'delete', key });
  const { code, stderr } = await kv(t, address, ['import', file]);
  t.is(code, 0, stderr);
  t.deepEqual([...(await store.entries()).keys()].toSorted(), [...before.keys()].toSorted());
  for (const [key, { value, ttlMs }] of before) {
    t.deepEqual((await store.entries()).get(key)!.value, value, key);
    t.is((await store.entries()).get(key)!.ttlMs, ttlMs);
  }
});

needs(permission('give files away', 'touch file; chown 4321 file')).serial(
  "a backup that root restores belongs to the data directory's owner",
  async (t) => {
    const dataDir = await directory(t);
    chownSync(dataDir, 4321, 4321);
    const content = Buffer.from('qkvsnap\nall that there is');
    const backup = Buffer.concat([content, createHash('sha256').update(content).digest()]);
    t.like(await kv(t, 'localhost:1', ['restore', '-', '--data-dir', dataDir], backup), { code: 0 });
    const { uid, mode } = statSync(join(dataDir, 'restore.snap'));
    t.deepEqual([uid, mode & 0o777], [4321, 0o600]);
  },
);
