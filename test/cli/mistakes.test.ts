/** What `kv` says about one mistyped argument. */

import test from 'ava';
import { startProxiedNode } from '../client/proxied-node.js';
import { problem, scripted } from '../client/scripted-server.js';
import { longTest } from '../size.js';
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
    ['set k v --if-revision x', /^kv: --if-revision must be a revision/],
    ['watch k --from-revision x', /^kv: --from-revision must be a revision/],
  ];
  const { stderr } = await kv(t, address, [], cases.map(([command]) => command).join('\n'));
  const lines = stderr.trimEnd().split('\n');
  const expected = cases.flatMap(([, message]) => message ?? []);
  t.is(lines.length, expected.length, stderr);
  for (const [at, message] of expected.entries()) t.regex(lines[at] ?? '', message);
});
