/** What `kv` says about one mistyped argument. */

import test from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { problem, scripted } from '../../client/scripted-server.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';
import { twoMembers } from './two-members.js';

test('a refusal of the request is told once, and a fault of all nodes has its reason once', async (t) => {
  const detail = 'nod1 is not a member; kv members lists them';
  const steps = [problem('membership-conflict', { body: { detail } }), problem('overloaded')];
  const nodes = await Promise.all([1, 2, 3].map(() => scripted(t, steps[0]!)));
  const addresses = nodes.map(({ address }) => address);
  t.like(await kv(t, addresses.join(), ['reclaim', 'nod1', '--yes']), { code: 1, stderr: `kv: ${detail}\n` });
  for (const node of nodes) node.script(twoMembers(steps[1]!));
  const { stderr } = await kv(t, addresses.join(), ['top']);
  t.regex(stderr, new RegExp(`^kv: no node could serve the request: ${addresses.join(', ')}: [^:;]+\n$`));
});

longTest('a mistyped name is reported, and a bad option is called as it was typed', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const queueCommands = [
    'workers',
    'history',
    'jobs',
    'schedules',
    'drain',
    'delete',
    'retry --dead',
    'pause',
  ];
  const cases: readonly (readonly [command: string, message: RegExp | undefined])[] = [
    ['queue add emails x', undefined],
    ['queue schedules emails -o table', undefined],
    ...queueCommands.map((name) => [`queue ${name} emials -o table`, /there is no queue emials;/] as const),
    // A script may ask before the first job is added.
    ['queue jobs later', undefined],
    ['auth users set shop', /created the user/],
    ['auth revoke shop ap', /shop does not have the role ap$/],
    ['set k v --if-revision x', /^kv: line 14: --if-revision must be a revision/],
    ['watch k --from-revision x', /^kv: line 15: --from-revision must be a revision/],
  ];
  const { stderr } = await kv(t, address, [], cases.map(([command]) => command).join('\n'));
  const lines = stderr.trimEnd().split('\n');
  const expected = cases.flatMap(([, message]) => message ?? []);
  t.is(lines.length, expected.length, stderr);
  for (const [at, message] of expected.entries()) t.regex(lines[at] ?? '', message);
});

test('a prefix with a * and a repeated option get warnings, and a key with a * gets none', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const lines = [
    'auth allow shop deny a/*',
    'auth quota b/** --keys 5',
    'list --prefix c/*',
    'delete --prefix d/*',
    'export - --prefix e/*',
    'queue list --namespace f/*',
    `txn '{"ops": [{"op": "delete", "prefix": "g/*"}]}'`,
    `txn '{"then": [{"op": "get", "prefix": "h/*"}]}'`,
    'list *',
    'set key* value*',
    'delete key*',
    'auth allow shop deny config/*/secrets/',
    'set k v --ttl 1h --ttl=2h --ttl 3h -o json --output plain',
    'set k v --ttl 1h --ttl 60m --json --json',
    'version --token secret1 --token secret2',
  ];
  const { code, stderr } = await kv(t, address, [], lines.join('\n'));
  t.is(code, 0, stderr);
  t.is(stderr.match(/(?<=wildcards.* did you mean ).*(?=\?)/g)?.join(' '), "a/ b/ c/ d/ e/ f/ g/ h/ ''");
  t.regex(stderr, /'config\/\*\/secrets\/' matches only keys with a literal \*; pass each prefix/);
  t.deepEqual(stderr.match(/\S+(?= was passed more than once)/g), ['--output', '--ttl', '--token']);
  t.notRegex(stderr, /secret\d/);
});

test('JSON that loses its quotes at the prompt gets a warning with the line to type', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const bare = ['set f {"on":true}', `set {g} ["it's", 1] --ttl 1h`];
  const { stderr } = await kv(t, address, [], [...bare, 'set n [1]', `set t 'a {"b":1}'`].join('\n'));
  const lines = stderr.match(/(?<=to keep the JSON, type: ).*/g) ?? [];
  t.is(lines.length, 2);
  const again = await kv(t, address, [], [...lines, 'get f', 'get {g}'].join('\n'));
  t.is(again.stderr, '');
  t.deepEqual(again.stdout.toString().split('\n').slice(2, 4), ['{"on":true}', `["it's", 1]`]);
});
