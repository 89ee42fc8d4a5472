import test from 'ava';
import { hung, ok, problem, refusing, scripted } from '../../client/scripted-server.js';
import { kv, startKv } from './kv.js';
import { serveEvents } from './scripted-events.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest, tableTest } from '../../support/size.js';
import { twoMembers } from './two-members.js';

test.serial('set, get, delete: a pipe gets exactly the bytes of a value', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  t.deepEqual((await kv(t, address, ['set', 'greeting', 'hello'])).stdout.toString(), '5\n');
  t.deepEqual(await kv(t, address, ['get', 'greeting']), {
    code: 0,
    stdout: Buffer.from('hello'),
    stderr: '',
  });
  t.is((await kv(t, address, ['delete', 'greeting'])).stdout.toString(), 'deleted\n');
  t.is((await store.entries()).size, 0);
});

longTest.serial('a value from standard input is stored byte for byte', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const bytes = Buffer.from([0, 0xff, 0x0a, 0xc3, 0x28, 0x0a]);
  t.is((await kv(t, address, ['set', 'raw', '-'], bytes)).code, 0);
  t.deepEqual((await kv(t, address, ['get', 'raw'])).stdout, bytes);
  const { stdout } = await kv(t, address, ['get', 'raw', '--output', 'json']);
  t.deepEqual(JSON.parse(stdout.toString()), {
    key: 'raw',
    valueBase64: bytes.toString('base64'),
    revision: '5',
  });
});

longTest.serial('a missing key: exit code 2, one line, nothing on standard output', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const missing = { code: 2, stdout: Buffer.alloc(0), stderr: 'kv: key not found: nope\n' };
  t.deepEqual(await kv(t, address, ['get', 'nope']), missing);
  t.deepEqual(await kv(t, address, ['delete', 'nope']), missing);
});

test.serial('conditions', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const revision = (await kv(t, address, ['set', 'k', 'a', '--if-absent'])).stdout.toString().trim();
  const refused = await kv(t, address, ['set', 'k', 'b', '--if-absent']);
  t.is(refused.code, 1);
  t.regex(refused.stderr, /^kv: .*revision-mismatch.*\n$/);
  t.is((await kv(t, address, ['set', 'k', 'b', '--if-revision', revision])).code, 0);
});

longTest.serial('invalid conditions, and those of a delete', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const revision = (await kv(t, address, ['set', 'k', 'a'])).stdout.toString().trim();
  await kv(t, address, ['set', 'k', 'b']);
  t.is((await kv(t, address, ['set', 'k', 'b', '--if-revision', 'x'])).code, 1);
  t.is((await kv(t, address, ['delete', 'k', '--if-revision', revision])).code, 1);
  t.is((await kv(t, address, ['delete', 'nope', '--if-revision', '1'])).code, 2, 'there is no such key');
  t.is((await kv(t, address, ['set', 'k', 'b', '--if-revision', '1', '--if-absent'])).code, 1);
});

test.serial('status in every format', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve(twoMembers(store.step));
  const table = (await kv(t, address, ['status', '--output', 'table'])).stdout.toString();
  t.regex(table, /cluster demo: leader n1 \(127\.0\.0\.1:8080\), term 3, commit index 12; seen by n1/);
  t.regex(table, /│ n2 .*│ no/);
  const plain = (await kv(t, address, ['status'])).stdout.toString().split('\n');
  t.is(plain[0], 'n1\tleader\t127.0.0.1:8080\tyes\t12\t0\t0\t0ms\tyes\tmaking 7\t1.2.3');
  t.is(plain[1], 'n2\tunknown\t127.0.0.1:8090\tyes\t-\t-\t-\t-\tno\t-\t-');
  const json: unknown = JSON.parse((await kv(t, address, ['status', '-o', 'json'])).stdout.toString());
  t.is((json as { members: unknown[] }).members.length, 2);
});

longTest.serial('status of a node that waits for its peers before the first start', async (t) => {
  const report = { id: 'n1', leader: null, isLeader: false, addresses: { http: 'h:1' }, members: [] };
  const { address } = await scripted(t, ok(report));
  const { code, stdout, stderr } = await kv(t, address, ['status']);
  t.is(code, 1);
  t.is(stdout.length, 0);
  t.is(stderr, 'kv: n1 is not in a cluster yet; h:1/readyz shows what it is waiting for\n');
});

longTest.serial('a table is safe for the terminal', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  await kv(t, address, ['set', 'k', '\u001b[2Jgone\nline']);
  const { stdout } = await kv(t, address, ['get', 'k', '--output', 'table']);
  t.regex(stdout.toString(), /\\u\{1b\}\[2Jgone\\u\{a\}line/);
});

longTest.serial('no node answers: exit code 1, and one line with the reason', async (t) => {
  const started = Date.now();
  const { code, stderr } = await kv(t, '', [
    'get',
    'k',
    '--endpoints',
    await refusing(),
    '--timeout',
    '800ms',
  ]);
  t.is(code, 1);
  t.regex(stderr, /^kv: cannot connect to http:\/\/127\.0\.0\.1:\d+: .*Use --endpoints for other nodes.*\n$/);
  t.true(Date.now() - started < 30_000);
});

longTest.serial('a write with an unknown outcome is reported as such', async (t) => {
  const { address } = await scripted(t, problem('timeout'));
  const { stderr } = await kv(t, address, ['set', 'k', 'v', '--keep-ttl', '--timeout', '1s']);
  t.regex(stderr, /it is unknown whether the write was applied\n$/);
});

longTest.serial('usage errors: exit code 1, and the correct usage', async (t) => {
  const cases: [string[], RegExp][] = [
    [['gte', 'k'], /Did you mean get\?/],
    [['get'], /missing required argument 'key'/],
    [['set', 'k', 'two', 'words'], /A value with spaces goes in quotes\./],
    [['import', '/no/such/file'], /^kv: ENOENT/],
    [['get', 'k', '--timeout', '5'], /has no unit; use a number and a unit, such as "150ms"/],
    [['get', 'k', '--output', 'xml'], /Allowed choices are table, json, plain/],
    [['get', 'k', '--endpoints', ','], /at least one node/],
    [['get', 'k', '--endpoints', 'ftp://x'], /http:\/\/host:port/],
    [['get', ''], /key must not be empty/],
    [['import', 'f', '--concurrency', '0'], /from 1 to 128/],
  ];
  for (const [args, message] of cases) {
    const { code, stdout, stderr } = await kv(t, 'localhost:1', args);
    t.is(code, 1, args.join(' '));
    t.regex(stderr, message);
    t.is(stdout.length, 0);
  }
});

longTest.serial('help: every command has examples', async (t) => {
  for (const command of ['get', 'set', 'delete', 'status', 'import', 'export']) {
    const { code, stdout } = await kv(t, 'localhost:1', [command, '--help']);
    t.is(code, 0);
    t.regex(stdout.toString(), new RegExp(`Examples:\\n[^]*kv ${command}`));
    t.regex(stdout.toString(), /--endpoints/);
  }
});

for (const [signal, code] of [
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const) {
  tableTest.serial(`${signal}: exit code ${code}, no noise`, async (t) => {
    const node = await scripted(t, hung);
    const { child, done } = startKv(t, node.address, ['get', 'k']);
    await node.arrived(1);
    child.kill(signal);
    t.deepEqual(await done, { code, stdout: Buffer.alloc(0), stderr: '' });
  });
}

longTest.serial('Ctrl-C while waiting for standard input', async (t) => {
  const node = await scripted(t, hung);
  const status = startKv(t, node.address, ['status']);
  await node.arrived(1);
  // By the time that the other process has sent a request, this one has its handlers.
  const { child, done } = startKv(t, node.address, ['set', 'k', '-']);
  child.stdin!.write('part');
  await new Promise((resolve) => child.stdin!.write('more', resolve));
  const interrupt = setInterval(() => child.kill('SIGINT'), 100);
  t.teardown(() => clearInterval(interrupt));
  t.not((await done).code, 0);
  status.child.kill('SIGINT');
  t.is((await status.done).code, 130);
});

longTest.serial('get --verbose shows the expiry in its table', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const lines = ['set a 1 --ttl 90m', 'set b 1', 'get a --verbose', 'get b --verbose'];
  const { stdout } = await kv(t, address, ['--output', 'table'], lines.join('\n'));
  t.regex(stdout.toString(), /expires[^]*in 1h \d+min[^]*never/);
});

longTest.serial('in a pipe, only the table of all events leaves out the calls between nodes', async (t) => {
  const node = await serveEvents(t);
  const lines = ['events list -o table', 'events filter X -o table', 'events list'];
  const text = String((await kv(t, node.address, [], lines.join('\n'))).stdout);
  t.is(text.match(/(?<=^\W*T)\d/gm)?.join(''), ['02', '12345', '12345'].join(''));
});
