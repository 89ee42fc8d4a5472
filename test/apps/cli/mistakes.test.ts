/** What `kv` says about one mistyped argument. */

import type { ExecutionContext } from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { problem, scripted } from '../../client/scripted-server.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';
import { twoMembers } from './two-members.js';

longTest('a refusal of the request is told once, and a fault of all nodes has its reason once', async (t) => {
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

/** Runs the lines as a script, and resolves with the error of each line that has one. */
async function listErrors(t: ExecutionContext, address: string, lines: readonly string[]) {
  const { stderr } = await kv(t, address, [], lines.join('\n'));
  return lines.map((_, at) => new RegExp(`^kv: line ${at + 1}: (.*)`, 'm').exec(stderr)?.[1] ?? '');
}

longTest('a prefix with a * is refused, unless keys have it or it is called literal', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const refused = [
    'auth allow shop write a/*',
    'auth quota b/** --keys 5',
    'list --prefix c/*',
    'delete --prefix d/*',
    'export - --prefix e/*',
    'queue list --namespace f/*',
    `txn '{"ops": [{"op": "delete", "prefix": "g/*"}]}'`,
    `txn '{"then": [{"op": "get", "prefix": "h/*"}]}'`,
    'list *',
    'keep config/*/secrets/',
  ];
  const errors = (await listErrors(t, address, refused)).join('\n');
  t.is(errors.match(/(?<=wildcards.*; pass )\S+(?= instead)/g)?.join(' '), "a/ b/ c/ d/ e/ f/ g/ h/ ''");
  t.regex(errors, /'config\/\*\/secrets\/'; pass each prefix in full, or add --literal/);
  const accepted = [
    'set certs/*.example.com value*',
    'export - --prefix certs/*.',
    'delete --prefix certs/*',
    'delete --prefix certs/* --literal',
    'keep k/* --literal',
    'keep k/* --off',
    'auth allow shop read r/* --literal',
    'auth forget shop r/*',
    'auth quota q/* --delete',
  ];
  t.is((await listErrors(t, address, accepted)).join(''), '');
});

longTest('a repeated option or an extra argument is refused instead of dropped', async (t) => {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const cases = {
    'export --prefix a/ --prefix b/': /^--prefix was passed more than once; pass it once;/,
    'set k v --ttl 1h --ttl=2h': /^--ttl was passed more than once/,
    'auth users set ann --roles a --roles b': /with commas between the items/,
    'queue configure q --concurrency 2 --no-concurrency': /more than once/,
    'version --token secret1 --token secret2': /^--token was passed more than once(?!.*secret)/,
    'members remove n2 n3': /^too many arguments/,
    'auth allow shop deny a/ b/': /^too many arguments/,
    'auth tokens create ann laptop': /^too many arguments.*--label/,
    'auth users delete ann bob': /^too many arguments/,
    'import --from-etcd etcd.db --encoding utf-8': /cannot be used with/,
    'set same v --ttl 1h --ttl 60m --json --json': /^$/,
    'get same -o json --output plain --timeout 1m --timeout 2m': /^$/,
  };
  const errors = await listErrors(t, address, Object.keys(cases));
  for (const [at, message] of Object.values(cases).entries()) t.regex(errors[at]!, message);
  t.deepEqual([...(await node.entries()).keys()], ['same']);
});

longTest('JSON that would lose its quotes at the prompt is refused, with the line to type', async (t) => {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const bare = ['set f {"on":true}', `set {g} ["it's", 1] --ttl 1h`];
  const { stderr } = await kv(t, address, [], [...bare, 'set n [1]', `set t 'a {"b":1}'`].join('\n'));
  t.deepEqual([...(await node.entries()).keys()], ['n', 't']);
  const lines = stderr.match(/(?<=to keep the JSON, type: ).*/g) ?? [];
  t.is(lines.length, 2);
  const again = await kv(t, address, [], [...lines, 'get f', 'get {g}'].join('\n'));
  t.is(again.stderr, '');
  t.deepEqual(again.stdout.toString().split('\n').slice(2, 4), ['{"on":true}', `["it's", 1]`]);
});
