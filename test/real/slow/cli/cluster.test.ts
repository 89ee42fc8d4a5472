/** The commands that inspect the cluster: status, health, nodes, events and latency. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import test from 'ava';
import type { Step } from '../../../client/scripted-server.js';
import { broken, ok, problem, refusing, scripted, type Scripted } from '../../../client/scripted-server.js';
import { directory, kv } from '../../../apps/cli/kv.js';
import { startProxiedNode } from '../../../client/proxied-node.js';

interface Given {
  readonly id: string;
  readonly http: string;
  readonly role?: string;
}

/** Members as a leader reports them. */
function membersOf(...given: readonly Given[]): object[] {
  return given.map(({ id, http, role = 'follower' }, index) => ({
    id,
    http,
    role,
    raft: `${id}:1`,
    rpc: `${id}:2`,
    voter: true,
    matchIndex: 100 - index,
    lagEntries: index,
    lagBytes: index * 50,
    lastContactMs: 4.2,
    reachable: true,
    snapshot: null,
    receivesSnapshot: false,
    version: '1.2.3',
  }));
}

/** Answers as the node `id` would. */
function asNode(
  id: string,
  report: object,
  alarms: readonly object[] = [],
  ready: Step = ok({ status: 'ready' }),
): Step {
  return (response, seen, socket) => {
    const answers: Record<string, Step> = {
      '/cluster/status': ok(report),
      '/cluster/members': ok(seen.method === 'GET' ? report : { success: true }),
      '/status': ok({ id, term: 7, commitIndex: 100, uptimeMs: 61_000, addresses: { raft: `${id}:1` } }),
      '/readyz': ready,
      '/cluster/alarms': ok({ alarms }),
    };
    const step = answers[seen.path] ?? ok({ success: true });
    step(response, seen, socket);
  };
}

/** A leader n1 and a follower n2, which responds with `second`. */
async function pair(
  t: Parameters<typeof scripted>[0],
  leader: string | null,
  second?: Step,
  alarms?: readonly object[],
  ready?: Step,
): Promise<Scripted> {
  const first = await scripted(t, ok({}));
  // A port that is only closed could go to another server meanwhile.
  const other = (await scripted(t, second ?? broken)).address;
  const members = membersOf({ id: 'n1', http: first.address, role: 'leader' }, { id: 'n2', http: other });
  const hint = leader === null ? null : { id: leader, http: first.address };
  const report = {
    id: 'n1',
    cluster: 'demo',
    term: 7,
    commitIndex: 100,
    isLeader: leader === 'n1',
    leader: hint,
    members,
    addresses: { http: first.address },
  };
  first.script(asNode('n1', report, alarms, ready));
  return first;
}

test.serial('leader, term, and the match index of every follower', async (t) => {
  const { address } = await pair(t, 'n1');
  const { code, stdout } = await kv(t, address, ['cluster', 'status']);
  t.is(code, 0);
  t.is(
    stdout.toString(),
    `Leader: n1 (${address})\nTerm: 7\nCommit Index: 100\nFollowers: 1\n  n2: Match Index 99, lag 1\n`,
  );
  const replication = await kv(t, address, ['replication', 'status']);
  t.is(replication.stdout.toString(), 'n2\t99\t1\t50\t4ms\t-\n');
  const table = await kv(t, address, ['replication', 'status', '-o', 'table']);
  t.regex(table.stdout.toString(), /Match Index/);
});

test.serial('without a leader: the missing nodes, and exit code 1', async (t) => {
  const { address } = await pair(t, null);
  for (const args of [['status'], ['cluster', 'status'], ['replication', 'status']]) {
    const { code, stderr } = await kv(t, address, args);
    t.is(code, 1);
    t.regex(stderr, /^kv: no leader: 1 of 2 nodes are unreachable \(n2\)\nkv: .*--force-new-cluster.*\n$/);
  }
});

test.serial('a node that the others refuse says why it has no leader', async (t) => {
  const reason = 'no leader is known: n2 refuses this node: "start it with --rejoin"';
  const ready = ok({ status: 'not-ready', reason }, { status: 503 });
  const { address } = await pair(t, null, undefined, undefined, ready);
  t.is((await kv(t, address, ['status'])).stderr, `kv: n1: ${reason}\n`);
});

test.serial('health: checks every node, and sets the exit code', async (t) => {
  const ready = await pair(t, 'n1', asNode('n2', {}));
  const well = await kv(t, ready.address, ['health', 'check']);
  t.is(well.code, 0, well.stderr);
  t.regex(well.stdout.toString(), /^n1\t.*\thealthy\t-\nn2\t.*\thealthy\t-\n$/);
  const behind: Step = (response) =>
    void response.writeHead(503).end('{"status":"not-ready","reason":"it is catching up"}');
  const late = await pair(t, 'n1', behind);
  const ill = await kv(t, late.address, ['health', 'check']);
  t.is(ill.code, 1);
  t.regex(ill.stdout.toString(), /\nn2\t.*\tnot ready\tit is catching up\n$/);
  t.is(ill.stderr, 'kv: unhealthy: 1 of 2 nodes are not ready\n');
  const lost = await kv(t, (await pair(t, 'n1')).address, ['health', 'check', '-o', 'json']);
  t.is(lost.code, 1);
  t.like(JSON.parse(lost.stdout.toString()), { healthy: false, leader: 'n1' });
});

test.serial('nodes: list, show, add and remove', async (t) => {
  const node = await pair(t, 'n1');
  const run = (...args: string[]) => kv(t, node.address, args);
  t.regex((await run('nodes', 'list')).stdout.toString(), /^n1\tleader.*\nn2\tfollower/);
  const one = await run('node', 'status', 'n1');
  t.is(one.code, 0, one.stderr);
  t.regex(
    one.stdout.toString(),
    /^id\tn1\nrole\tleader\n[^]*\nmatch index\t100\n[^]*\nuptime\t61s\nlast snapshot\t/,
  );
  t.regex((await run('node', 'status', 'n2')).stderr, /^kv: n2 is not responding at 127\.0\.0\.1:\d+: /);
  t.deepEqual(await run('status', 'n1'), one);
  const none = await run('node', 'status', 'n9');
  t.is(none.code, 2);
  t.is(none.stderr, 'kv: there is no node n9; the members are n1, n2\n');

  const newcomer = await scripted(t, asNode('4', {}));
  t.is((await run('node', 'register', '4', 'h:8001', newcomer.address)).stdout.toString(), 'done\n');
  // The node itself has reported its Raft address.
  t.deepEqual(node.seen.at(-1)!.body, { id: '4', raft: '4:1', rpc: 'h:8001', http: newcomer.address });
  t.regex((await run('node', 'register', '5', 'h:1', newcomer.address)).stderr, /has the id 4, not 5/);
  await run('node', 'register', '5', 'h:8001', await refusing());
  t.like(node.seen.at(-1)!.body, { id: '5', raft: 'h:8001', rpc: 'h:8001' });
  t.is((await run('node', 'unregister', '4')).stdout.toString(), 'done\n');
  t.is(node.seen.at(-1)!.path, '/cluster/members/4');
});

test.serial('the log of the cluster', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  await store.put('k', 'v');
  t.regex((await kv(t, address, ['log', '1'])).stdout.toString(), /^4\t2\tset\t\d+\tk\n$/);
  const line = { time: '2026-01-31T12:00:00.000Z', level: 'info', message: 'listening' };
  const manager = await scripted(t, ok({ lines: [line] }));
  const own = await kv(t, manager.address, ['log', '3']);
  t.is(own.stdout.toString(), '2026-01-31T12:00:00.000Z\tinfo\tlistening\n');
  t.is(manager.seen.at(-1)!.query.get('limit'), '3');
  t.regex((await kv(t, address, ['log', 'x'])).stderr, /Expected a positive whole number/);
});

const EVENTS = [
  { type: 'election-won', level: 'info', message: 'n1 leads in term 7', details: { term: 7 } },
  { type: 'AppendEntries', from: 'n1', to: 'n2', durationMs: 1.5, calls: 3, message: 'n1 to n2' },
  { type: 'AppendEntries', from: 'n1', to: 'n3', durationMs: 2.5, message: 'n1 to n3', error: '=refused' },
].map((event, index) => ({
  id: `n1:${index}`,
  time: `2026-01-31T12:00:0${index}.000Z`,
  node: 'n1',
  ...event,
}));

test.serial('events: the latest, by type, statistics, and all as a table', async (t) => {
  const node = await scripted(t, ok({ events: EVENTS, unreachable: ['n3'] }));
  const run = (...args: string[]) => kv(t, node.address, ['events', ...args]);
  const listed = await run('list', '3');
  t.is(node.seen.at(-1)!.query.get('limit'), '3');
  t.is(
    listed.stdout.toString(),
    '2026-01-31T12:00:00.000Z\tn1\telection-won\t-\tn1 leads in term 7\n' +
      '2026-01-31T12:00:01.000Z\tn1\tAppendEntries\t1.50\tn1 to n2\n' +
      '2026-01-31T12:00:02.000Z\tn1\tAppendEntries\t2.50\t=refused\n',
  );
  t.is(listed.stderr, 'kv: events from unreachable nodes are missing: n3\n');
  await run('filter', 'RequestVote');
  t.is(node.seen.at(-1)!.query.get('type'), 'RequestVote');
  t.deepEqual(JSON.parse((await run('stats', '-o', 'json')).stdout.toString()), {
    avg_duration_ms: 2,
    total_events: 5,
    event_types: { 'election-won': 1, AppendEntries: 4 },
    error_count: 1,
  });
  const file = join(await directory(t), 'events.csv');
  t.is((await run('export', file)).code, 0);
  const [head, first, , last] = readFileSync(file, 'utf8').split('\n');
  t.is(head, '"Timestamp","Node","Type","From","To","IsHeartbeat","Duration","Error","Message","Details"');
  t.is(
    first,
    '"2026-01-31T12:00:00.000Z","n1","election-won",,,"false",,,"n1 leads in term 7","{""term"":7}"',
  );
  // A spreadsheet must not compute it.
  t.regex(last!, /"2500000","'=refused"/);
  t.is((await run('export', `${file}.gz`)).code, 0);
  t.deepEqual(gunzipSync(readFileSync(`${file}.gz`)), readFileSync(file));
});

test.serial('latency per kind of call and per pair of nodes', async (t) => {
  const times = { meanMs: 1, p50Ms: 0.5, p99Ms: 9, maxMs: 12.345 };
  const call = { type: 'AppendEntries', from: 'n1', to: 'n2', calls: 10, errors: 1, ...times };
  const node = await scripted(
    t,
    ok({ nodes: [{ id: 'n1', samples: [], calls: [{ ...call, isHeartbeat: true }] }] }),
  );
  const { stdout } = await kv(t, node.address, ['latency', 'stats']);
  t.is(stdout.toString(), 'AppendEntries (heartbeat)\tn1\tn2\t10\t1\t1.00\t0.50\t9.00\t12.35\n');
});

test.serial('top sums each tenant over the nodes, the busiest first', async (t) => {
  const usage = (name: string, operations: number) => {
    const counts = { operations, bytes: 100, waitedMs: 2, refused: 0 };
    return { name, perSecond: counts, total: counts };
  };
  const nodes = [
    { id: 'n1', count: 2, tenants: [usage('ann', 5), usage('bob', 4)] },
    { id: 'n2', count: 1, tenants: [usage('bob', 3)] },
  ];
  const { stdout } = await kv(t, (await scripted(t, ok({ nodes }))).address, ['top']);
  t.is(stdout.toString(), 'bob\t7\t200\t4\t0\t7\tn1, n2\nann\t5\t100\t2\t0\t5\tn1\n');
});

test.serial('a critical alarm makes the cluster unhealthy', async (t) => {
  const alarm = { node: 'n2', message: 'n2 has 10 MiB of free disk.', remedy: 'Free some space.' };
  for (const [level, code] of [
    ['warning', 0],
    ['critical', 1],
  ] as const) {
    const node = await pair(t, 'n1', asNode('n2', {}), [{ ...alarm, level }]);
    const result = await kv(t, node.address, ['health', 'check']);
    t.is(result.code, code);
    t.true(
      result.stderr.startsWith(`kv: ${level}: n2: n2 has 10 MiB of free disk. Free some space.\n`),
      result.stderr,
    );
  }
});

test.serial('health: reports the alarms that only one node knows, and each alarm once', async (t) => {
  const alarm = (id: string, node: string, level: string) => ({ id, node, level, message: id, remedy: '.' });
  const known = alarm('disk-low:n2', 'n2', 'warning');
  const second = asNode('n2', {}, [known, alarm('certificate-expires:n2', 'n2', 'critical')]);
  const { code, stderr } = await kv(t, (await pair(t, 'n1', second, [known])).address, ['health', 'check']);
  t.is(code, 1);
  t.deepEqual(stderr.split('\n'), [
    'kv: warning: n2: disk-low:n2 .',
    'kv: critical: n2: certificate-expires:n2 .',
    'kv: unhealthy: see above',
    '',
  ]);
});

test('a bundle for troubleshooting reports what it lacks', async (t) => {
  const file = join(await directory(t), 'bundle.json.gz');
  const node = await pair(t, 'n1');
  const { code, stderr } = await kv(t, node.address, ['debug', 'bundle', file]);
  t.is(code, 0, stderr);
  t.regex(
    stderr,
    /^kv: skipped status, readyz, events, metrics, settings from 127\.0\.0\.1:\d+: .*(hang up|ECONNRESET)/m,
  );
  const forbidden = await pair(t, 'n1', problem('forbidden'));
  const refused = await kv(t, forbidden.address, ['debug', 'bundle', file]);
  t.regex(
    refused.stderr,
    /^kv: skipped status, readyz, events, metrics, settings from 127\.0\.0\.1:\d+: .+$/m,
  );
});
