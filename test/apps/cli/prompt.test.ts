/** The prompt, as a script in a pipe. */

import test from 'ava';
import { quoteWord, splitWords } from '../../../apps/cli/prompt/words.js';
import { kv, startKv } from './kv.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { twoMembers } from './two-members.js';

test('splitting a line into words', (t) => {
  t.deepEqual(splitWords('  set k  "a \\"b\\" c" '), ['set', 'k', 'a "b" c']);
  t.deepEqual(splitWords("a'b c'd '' \\ x"), ['ab cd', '', ' x']);
  t.deepEqual(splitWords(''), []);
  // As a shell reads them.
  t.deepEqual(splitWords(String.raw`"C:\dir" "\$a\`b\"\\" 'C:\dir' C:\dir`), [
    String.raw`C:\dir`,
    '$a`b"\\',
    String.raw`C:\dir`,
    'C:dir',
  ]);
  t.throws(() => splitWords('set k "x'), { message: /is not closed/ });
  for (const word of ['plain', 'two words', 'qu"ote', 'back\\slash', "it's"])
    t.deepEqual(splitWords(quoteWord(word)), [word]);
});

test('a script: runs every command, and returns the worst exit code', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const script = 'set k "two words"\nget k\nall\nstatus\nlog 3\n# a comment\n\ndelete k\nhelp\n';
  const { code, stdout, stderr } = await kv(t, address, [], script);
  t.is(code, 0, stderr);
  const lines = stdout.toString().split('\n');
  t.deepEqual(lines.slice(0, 3), ['5', 'two words', 'k\ttwo words\t5']);
  t.regex(stdout.toString(), /^5\t2\tset\t\d+\tk$/m);
  t.true(lines.includes('deleted'));
  t.regex(stdout.toString(), /set\|put \[options\] <key> <value>/);
  t.regex(stdout.toString(), /Commands:\s+grant,\s+keep-alive,\s+revoke,\s+list,\s+timetolive\./);
  t.is((await store.entries()).size, 0);
  const failing = await kv(t, address, [], 'get missing\nnonsense\nset k\nset k v\nexit\nset l v\n');
  t.is(failing.code, 1);
  t.deepEqual(failing.stderr.split('\n'), [
    'kv: key not found: missing',
    'kv: line 1: get exited with code 2',
    "kv: line 2: unknown command 'nonsense'; type help for a list of commands",
    "kv: line 3: missing required argument 'value'; usage: set [options] <key> <value>",
    '',
  ]);
  t.deepEqual([...(await store.entries()).keys()], ['k']);
  const withToken = await kv(t, address, [], '--token=hunter2 get missing\n');
  t.is(withToken.stderr, 'kv: key not found: missing\nkv: line 1: the command exited with code 2\n');
});

longTest('every command, with its options', async (t) => {
  const store = await startProxiedNode(t);
  const { address, seen } = await store.serve(twoMembers(store.step));
  const script = [
    'set a 1 --ttl 1d',
    'set b -5',
    'list --keys-only',
    'get b -o json',
    'members promote n2',
    'txn -',
    'cluster status',
    'get a --endpoints localhost:1 --timeout 100ms',
    'get --help',
  ];
  const { code, stdout, stderr } = await kv(t, address, [], script.join('\n'));
  t.is(code, 1);
  t.is((await store.entries()).get('a')!.ttlMs, 86_400_000);
  t.is((await store.entries()).get('b')!.value.toString(), '-5');
  t.regex(stdout.toString(), /^5\n6\na\nb\n\{"key":"b","value":"-5","revision":"6"\}\ndone\nLeader: n1/);
  t.regex(stdout.toString(), /Usage: kv get \[options\] <key>/);
  t.regex(
    stderr,
    /^kv: line 6: standard input is not available.*pass a file name\nkv: line 8: cannot connect to .*\n$/,
  );
  t.is(seen.filter(({ method }) => method === 'POST').length, 3);
});

longTest('the options and the exit code of a line do not affect later lines', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const script = [
    'set a 1 --ttl 1d --json',
    'set b 2 --ttl 2d',
    'set c 3',
    'set d 4 --ttl 1d --ttl 2d',
    'set e 5 --ttl 3d',
    'get a b',
    'get missing --consistency stale',
    'version',
    'get c --consistency lease',
  ];
  const { stdout, stderr } = await kv(t, address, [], script.join('\n'));
  t.regex(stdout.toString(), /^\{"success":true.*\}\n\d+\n\d+\n\d+\n[\d.]+\n3\n$/);
  t.deepEqual(stderr.match(/(?<=^kv: line )\d/gm), ['4', '6', '7']);
  t.regex(stderr, /line 4: --ttl was passed more than once/);
  const days = [...(await store.entries())].map(([key, { ttlMs = 0 }]) => [key, ttlMs / 86_400_000]);
  t.deepEqual(Object.fromEntries(days), { a: 1, b: 2, c: 0, e: 3 });
});

longTest('a dash is an ordinary value, since standard input is the script', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const { code, stdout, stderr } = await kv(t, address, [], 'set k -\nget k\nall\n');
  t.is(code, 0, stderr);
  t.regex(stdout.toString(), /^(\d+)\n-\nk\t-\t\1\n$/);
});

longTest('Ctrl-C ends a watch without an error', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const { child, done } = startKv(t, node.address, []);
  child.stdin!.end('watch a\n');
  await node.arrived(2);
  child.kill('SIGINT');
  t.like(await done, { code: 130, stderr: '' });
});

longTest('a long script leaves no listeners behind, and Node.js warns of nothing', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const run = (script: string, NODE_OPTIONS: string) => {
    const { child, done } = startKv(t, address, [], { NODE_OPTIONS });
    child.stdin!.end(script);
    return done;
  };
  const script = `set k v\n${'export\nhealth check\n'.repeat(12)}`;
  const traced = await run(script, '--trace-warnings');
  t.notRegex(traced.stderr, /Warning/);
  t.is(String(traced.stdout).split('{"key":"k","value":"v"}\n').length, 13);
  // As a newer release of Node.js may warn of anything.
  const preload = `const{write}=process.stdout;process.stdout.write=function(...all){process.emitWarning('old');return(write.apply(this,all))}`;
  t.like(await run('get k\nget k\n', `--import=data:text/javascript,${preload}`), { code: 0, stderr: '' });
});
