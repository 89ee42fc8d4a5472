import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { startCluster, type Cluster } from '../../../support/cluster.js';
import { shared } from '../../../support/shared-fixture.js';

/** `http.requestTimeout` in these tests; a busy machine may add `SLACK_MS`. */
const REQUEST_TIMEOUT_MS = 2_000;
const SLACK_MS = 1_000;

const threeNodes = shared((scope) => startCluster(scope, { settings: { http: { requestTimeout: '2s' } } }));

const run = promisify(execFile);
const kv = (...args: string[]): Promise<{ stdout: string }> => run(process.execPath, ['bin/kv.js', ...args]);

async function writesAndReads(cluster: Cluster, id: string, key: string): Promise<boolean> {
  const { status } = await cluster.http.set(cluster.url(id), key, id);
  if (status !== 200) return false;
  const { body } = await cluster.http.get(cluster.url(id), key);
  return body['value'] === id;
}

test.serial(
  'with two of three down, requests time out, stale reads work, and the cluster recovers',
  async (t) => {
    const cluster = await threeNodes();
    const left = await cluster.leader();
    const url = cluster.url(left);
    await cluster.http.store(url, 'key', 'old');
    const others = cluster.ids.filter((id) => id !== left);
    await Promise.all(others.map((id) => cluster.kill9(id)));

    // A write that came in before the leader noticed may be appended, and is answered 504: unknown.
    await cluster.waitFor(
      'the node knows that it has no majority',
      async () => (await cluster.http.set(url, 'key2', 'new')).status === 503,
    );
    const requests = [
      () => cluster.http.set(url, 'key', 'new'),
      () => cluster.http.call(url, 'DELETE', '/delete?key=key'),
      () => cluster.http.get(url, 'key'),
    ];
    const refusals: { status: number; body: Record<string, unknown> }[] = [];
    // A busy machine delays some refusals, and a node that ignores its limit delays all.
    for (const send of requests)
      await cluster.waitFor('a refusal in time', async () => {
        const { status, body, tookMs } = await send();
        refusals.push({ status, body });
        return tookMs < REQUEST_TIMEOUT_MS + SLACK_MS;
      });
    for (const { status, body } of refusals) {
      t.is(status, 503, JSON.stringify(body));
      t.true(body['code'] === 'no-leader' || body['code'] === 'no-quorum', JSON.stringify(body));
      t.is(body['outcome'], 'not-applied');
    }
    const stale = await cluster.http.get(url, 'key', 'stale');
    t.is(stale.status, 200);
    t.is(stale.body['value'], 'old');
    // The remaining node can be backed up, alone or with the others listed as well.
    const endpoints = cluster.urls.join(',');
    const file = path.join(cluster.folder, 'left.snap');
    await kv('--endpoints', endpoints, 'backup', file, '--consistency', 'stale');
    await kv('restore', file, '--data-dir', path.join(cluster.folder, 'restored'));
    const exported = await kv('--endpoints', endpoints, 'export', '--consistency', 'stale');
    t.is(exported.stdout, '{"key":"key","value":"old"}\n');

    for (const id of others) cluster.start(id);
    await cluster.ready();
    for (const id of cluster.ids) {
      await cluster.waitFor(`${id} serves`, () => writesAndReads(cluster, id, `after/${id}`));
    }
    // The write was refused as `not-applied`, so it must have had no effect.
    t.is((await cluster.http.get(url, 'key')).body['value'], 'old');
  },
);

for (const victim of ['the leader', 'a follower'] as const) {
  test.serial(`with ${victim} of three down, writes and reads work through both others`, async (t) => {
    const cluster = await threeNodes();
    const leader = await cluster.leader();
    const down = victim === 'the leader' ? leader : cluster.ids.find((id) => id !== leader)!;
    await cluster.http.store(cluster.url(down), 'before', 'kept');
    await cluster.kill9(down);

    const others = cluster.ids.filter((id) => id !== down);
    for (const id of others) {
      await cluster.waitFor(`${id} serves`, () => writesAndReads(cluster, id, `through/${id}`));
      t.is((await cluster.http.get(cluster.url(id), 'before')).body['value'], 'kept');
    }

    await cluster.restart(down);
    await cluster.caughtUp();
    for (const id of others) {
      t.is((await cluster.http.get(cluster.url(down), `through/${id}`, 'stale')).body['value'], id);
    }
  });
}

test.serial('a paused leader keeps its term, and a killed one is replaced without that wait', async (t) => {
  const raft = { slowNodeTimeout: '1h', loopStallTimeout: '1h', diskStallTimeout: '1h' };
  const cluster = await startCluster(t, { raft, settings: { http: { requestTimeout: '2s' } } });
  const leader = await cluster.leader();
  const follower = cluster.ids.find((id) => id !== leader)!;
  await cluster.http.store(cluster.url(follower), 'key', 'before');
  const term = await cluster.statusNumber(leader, 'term');

  // The request takes its whole time limit, which is several election timeouts.
  cluster.pause(leader);
  t.is((await cluster.http.set(cluster.url(follower), 'other', 'meanwhile')).status, 504);
  cluster.resume(leader);
  await cluster.waitFor('it serves again', () => writesAndReads(cluster, follower, 'key'));
  t.is(await cluster.statusNumber(follower, 'term'), term);

  await cluster.kill9(leader);
  t.not(await cluster.leader(), leader);
});
