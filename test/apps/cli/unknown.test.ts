/** What a report could not read is unknown, and never fine. */

import { gunzipSync } from 'node:zlib';
import type { ExecutionContext } from 'ava';
import { fileWith } from '../../configs/fixture.js';
import { ok, problem, raw, scripted, type Step } from '../../client/scripted-server.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

type Steps = Readonly<Record<string, Step>>;

/** A healthy cluster of one node, except for these paths. */
async function startNode(t: ExecutionContext, steps: Steps, member: object = {}): Promise<string> {
  const node = await scripted(t);
  const leader = { id: 'n1', http: node.address };
  const progress = { reachable: true, lastContactMs: 0, snapshot: null };
  const members = [{ ...leader, role: 'leader', ...progress, ...member }];
  const all: Steps = {
    '/cluster/status': ok({ id: 'n1', isLeader: true, leader, members }),
    '/cluster/members': ok({ members }),
    '/cluster/alarms': ok({ alarms: [] }),
    ...steps,
  };
  node.script((response, seen, socket) => (all[seen.path] ?? ok({}))(response, seen, socket));
  return node.address;
}

longTest('health check fails if it can’t read the alarms', async (t) => {
  const answers = [ok({ alarms: [] }), problem('overloaded'), raw(404, 'Not here'), raw(200, '<p>Log in')];
  let answer = answers[0]!;
  const address = await startNode(t, {
    '/cluster/alarms': (...request) => answer(...request),
  });
  t.like(await kv(t, address, ['health', 'check']), { code: 0, stderr: '' });
  for (answer of answers.slice(1)) {
    const { code, stdout, stderr } = await kv(t, address, ['health', 'check', '--json']);
    t.is(code, 1);
    t.like(JSON.parse(String(stdout)), { healthy: false, nodes: [{ ready: true }] });
    t.regex(stderr, /^kv: unhealthy: could not read the cluster's alarms: .*could not read n1's alarms/);
  }
});

longTest('health check names the member whose own alarms are unknown', async (t) => {
  const member = await startNode(t, { '/cluster/alarms': problem('overloaded') });
  const { code, stdout, stderr } = await kv(t, await startNode(t, {}, { http: member }), ['health']);
  t.is(code, 1);
  t.regex(String(stdout), /^n1\t.*\tunknown\t/);
  t.regex(stderr, /^kv: unhealthy: could not read n1's alarms: /);
});

longTest('kv status fails if the leader or the named node has not reported', async (t) => {
  const address = await startNode(t, { '/status': problem('overloaded') }, { reachable: null });
  const cluster = await kv(t, address, ['status']);
  t.is(cluster.code, 1);
  t.regex(cluster.stderr, /^kv: member status is unknown/);
  const node = await kv(t, address, ['status', 'n1', '--json']);
  t.is(node.code, 1);
  t.regex(node.stderr, /^kv: could not read n1's status/);
  t.false('requestId' in (JSON.parse(String(node.stdout)) as object));
});

longTest('the other reports say which part is missing', async (t) => {
  const address = await startNode(
    t,
    {
      '/cluster/vitals': ok({ nodes: [], unreachable: ['n2'] }),
      '/cluster/tenants': problem('overloaded'),
      '/auth': ok({ enabled: false, users: [], roles: [] }),
      '/metrics': problem('overloaded'),
    },
    { reachable: null },
  );
  const bundle = fileWith(t, '', 'bundle.gz');
  const commands = ['latency stats', 'auth users -o table', 'members', 'top', `debug bundle ${bundle}`];
  const lines = (await kv(t, address, [], commands.join('\n'))).stderr.split('\n');
  for (const [at, pattern] of [
    /latency data from unreachable nodes is missing: n2$/,
    /could not read current usage/,
    /member status is unknown/,
    /no node could serve the request/,
    /skipped metrics from /,
  ].entries())
    t.regex(lines[at] ?? '', pattern);
});

longTest('a debug bundle has the deletes of prefixes, but not their names', async (t) => {
  const details = { prefix: 'users/alice/', count: 2, revision: '7' };
  const events = [
    { type: 'prefix-deleted', message: 'deleted 2 keys with the prefix "users/alice/"', details },
  ];
  const { stdout } = await kv(t, await startNode(t, { '/events': ok({ events }) }), ['debug', 'bundle', '-']);
  const text = String(gunzipSync(stdout));
  t.notRegex(text, /alice/);
  t.like(JSON.parse(text), {
    nodes: { n1: { events: { events: [{ details: { count: 2, revision: '7' } }] } } },
  });
});
