/** What an operator sees of impossible and interrupted membership changes, and removed nodes. */

import { readFileSync, rmSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { kv } from '../../../apps/cli/kv.js';
import { Links } from '../../../robustness/soak/links.js';
import type { Cluster } from '../../../support/cluster.js';
import { startCluster } from '../../../support/cluster.js';

interface Answer {
  readonly status: number;
  readonly body: Record<string, unknown>;
}

type Ask = (method: 'GET' | 'POST' | 'DELETE', path: string, body?: object, at?: string) => Promise<Answer>;

/** Asks the leader, or another node. */
function asker(cluster: Cluster): Ask {
  return async (method, path, body, at) =>
    cluster.http.call(cluster.url(at ?? (await cluster.leader())), method, path, body, 8_000);
}

async function waitForReachability(cluster: Cluster, ask: Ask, id: string, wanted: boolean): Promise<void> {
  await cluster.waitFor(`${id} is ${wanted ? '' : 'not '}reachable`, async () => {
    const members = (await ask('GET', '/cluster/members')).body['members'] as Record<string, unknown>[];
    return members.find((member) => member['id'] === id)?.['reachable'] === wanted;
  });
}

function assertConflict(t: ExecutionContext, { status, body }: Answer, detail: RegExp): void {
  t.is(status, 409);
  t.is(body['code'], 'membership-conflict');
  t.is(body['outcome'], 'not-applied');
  t.regex(String(body['detail']), detail);
}

/** The process's fatal errors, which it prints without the logger. */
function errorLines(cluster: Cluster, id: string): readonly string[] {
  return cluster.logs(id).filter((line) => line.startsWith('kv-server: '));
}

test.serial(
  'an impossible change is refused with the reason; an interrupted one names the missing nodes, and completes when they return',
  async (t) => {
    const links = new Links();
    t.teardown(() => links.close());
    // On a busy machine, the leader must stay with the one follower that it still reaches.
    const stalls = { slowNodeTimeout: '5s', diskStallTimeout: '20s', loopStallTimeout: '20s' };
    const raft = { electionTimeout: ['500ms', '1s'], ...stalls };
    const cluster = await startCluster(t, { raft, raftAddress: (id, bound) => links.open(id, bound) });
    const ask = asker(cluster);
    const leader = await cluster.leader();
    const [first = '', second = ''] = cluster.ids.filter((id) => id !== leader);

    assertConflict(
      t,
      await ask('DELETE', '/cluster/members/n9'),
      /^there is no member n9; the members are n1, n2, n3/,
    );
    const unknownNode = { id: 'n9', raft: '127.0.0.1:1', rpc: '127.0.0.1:1', http: '127.0.0.1:1' };
    assertConflict(
      t,
      await ask('POST', '/cluster/members', unknownNode),
      /^could not find n9 waiting to join at 127\.0\.0\.1:1/,
    );

    links.cut(second);
    await waitForReachability(cluster, ask, second, false);
    const noQuorum = new RegExp(
      `^no majority of the voters before and after the change is reachable: ${second} missing; bring them back first`,
    );
    assertConflict(t, await ask('DELETE', `/cluster/members/${first}`), noQuorum);
    const result = await kv(t, cluster.url(leader), ['members', 'remove', first]);
    t.is(result.code, 1);
    t.regex(result.stderr, new RegExp(`${second} missing; bring them back first`));
    // The old leader goes on.
    const transfer = await ask('POST', '/cluster/transfer', { to: second });
    t.like(transfer, { status: 409, body: { code: 'membership-conflict', outcome: 'unknown' } });
    t.regex(String(transfer.body['detail']), new RegExp(`^${second} has not taken over yet`));
    t.is(await cluster.leader(), leader);
    await cluster.http.store(cluster.url(first), 'k', 'v');
    links.heal();
    await waitForReachability(cluster, ask, second, true);

    // The leader does not know yet, so it begins the change.
    links.cut(first);
    const removal = ask('DELETE', `/cluster/members/${second}`, undefined, leader);
    for (const id of [leader, second]) {
      await cluster.waitFor(`${id} says who is missing`, async () => {
        const { waitingFor } = (await ask('GET', '/cluster/status', undefined, id)).body;
        return waitingFor === `majorities of the voters before and after the change; ${first} missing`;
      });
    }
    t.true([202, 503, 504].includes((await removal).status), 'the change is not reported as done');
    links.heal();
    t.is(await cluster.exitCode(second), 0);
    t.true(
      cluster
        .logs(second)
        .some((line) => line.includes(`${second} was removed from the cluster and is stopping`)),
    );
    await cluster.waitFor(
      'the change is over',
      async () => (await ask('GET', '/cluster/members', undefined, first)).body['waitingFor'] === null,
    );
    t.is((await cluster.http.get(cluster.url(first), 'k')).body['value'], 'v');

    // Its file alone must not add it again, since it was removed on purpose.
    rmSync(cluster.dataDir(second), { recursive: true });
    cluster.start(second);
    t.is(await cluster.exitCode(second), 2);
    t.is(errorLines(cluster, second).length, 1);
    t.regex(
      errorLines(cluster, second)[0] ?? '',
      new RegExp(
        `${second} was removed from the cluster; to add it, list the members' rpc addresses in cluster.join`,
      ),
    );
    await cluster.addNode(second, [leader, first], raft);
    cluster.start(second);
    await cluster.ready([second]);
    t.is((await cluster.http.get(cluster.url(second), 'k')).body['value'], 'v');
  },
);

test.serial('a node that is killed before its first entry still joins', async (t) => {
  const cluster = await startCluster(t, { nodes: 1 });
  const ask = asker(cluster);
  await cluster.http.store(cluster.url('n1'), 'k', 'v');
  // Where nothing listens, no entry arrives.
  await cluster.addNode('n2', ['n1'], { advertisedAddr: '127.0.0.1:1' });
  cluster.start('n2');
  await cluster.waitFor('n2 has joined, but has no entry yet', () =>
    cluster.logs('n2').some((line) => line.includes('joined the cluster')),
  );
  await cluster.kill9('n2');

  await cluster.addNode('n2', ['n1']);
  await cluster.restart('n2');
  await cluster.waitFor('n2 votes', async () => {
    const members = (await ask('GET', '/cluster/members', undefined, 'n1')).body['members'] as Record<
      string,
      unknown
    >[];
    return members.find((member) => member['id'] === 'n2')?.['voter'] === true;
  });
  t.is((await cluster.http.get(cluster.url('n2'), 'k')).body['value'], 'v');
  const table = await kv(t, cluster.url('n1'), ['--output', 'table', 'members', 'list']);
  for (const head of ['role', 'match index', 'lag bytes', 'last contact', 'snapshot', 'version']) {
    t.true(table.stdout.toString().includes(head), head);
  }
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
  t.regex(table.stdout.toString(), new RegExp(`n2.*follower.*yes.*${version.replaceAll('.', '\\.')}`));
});
