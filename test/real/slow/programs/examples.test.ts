/** The programs in `examples/`, each while the leader of their cluster is killed. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { startCluster } from '../../../support/cluster.js';
import { shared } from '../../../support/shared-fixture.js';
import { WAIT_MS, waitFor } from '../../../support/wait-for.js';

const sharedCluster = shared((scope) => startCluster(scope));

async function setUp(t: ExecutionContext) {
  const cluster = await sharedCluster();
  for (const id of cluster.ids) if (!cluster.isRunning(id)) await cluster.restart(id);
  const kv = new KVClient(cluster.urls, { timeoutMs: WAIT_MS });
  t.teardown(() => kv.close());
  const start = (name: string, ...args: string[]) => {
    const env = { ...process.env, KV_ENDPOINTS: cluster.urls.join(','), PORT: '0' };
    const child = spawn(process.execPath, [`examples/${name}.mjs`, ...args], { env });
    const closed = once(child, 'close');
    t.teardown(() => (child.kill('SIGKILL'), closed));
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data: Buffer) => (output += String(data)));
    const find = (pattern: RegExp): string => {
      const match = pattern.exec(output);
      if (match === null) throw new Error(`its output is: ${output}`);
      return match[0];
    };
    return {
      child,
      closed,
      printed: (pattern: RegExp) => waitFor(`${name} prints ${pattern}`, () => find(pattern)),
    };
  };
  return { kv, start, killLeader: async () => cluster.kill9(await cluster.leader()) };
}

test.serial('the feature flags example follows changes, and ignores an invalid flag', async (t) => {
  const { kv, start, killLeader } = await setUp(t);
  await kv.set('flags/dark', '{"percent": 50}');
  const { printed } = start('feature-flags');
  await printed(/loaded 1 flags\ndark is on/);
  await killLeader();
  await kv.set('flags/typo', '{"percent": "all"}');
  await kv.set('flags/dark', '{"percent": 10}');
  t.regex(await printed(/ignored[^]*dark is off/), /"typo".*percent: /);
});

test.serial('the rate limiter example keeps one limit for two instances', async (t) => {
  const { start, killLeader } = await setUp(t);
  const urls = await Promise.all([0, 1].map(() => start('rate-limiter').printed(/http:\S+(?=\n)/)));
  const ask = async (at: number, user = 'ada') => (await fetch(`${urls[at % 2]}/${user}`)).text();
  const before = [await ask(0), await ask(1)];
  await killLeader();
  const after = await Promise.all([0, 1, 2, 3, 4].map((at) => ask(at)));
  t.deepEqual(
    [...before, ...after.toSorted()],
    [
      ...[1, 2, 3, 4, 5].map((count) => `request ${count} of 5\n`),
      'too many requests\n',
      'too many requests\n',
    ],
  );
  t.is(await ask(0, 'bob'), 'request 1 of 5\n');
});

test.serial('the job queue example retries jobs, and takes over that of a killed worker', async (t) => {
  const { kv, start, killLeader } = await setUp(t);
  const first = start('job-queue', 'a', 'b', 'broken', 'flaky');
  await first.printed(/a: attempt 1/);
  first.child.kill('SIGKILL');
  await killLeader();
  const second = start('job-queue');
  const tasks = kv.queue('tasks');
  await waitFor('only a dead job is left', async () => {
    const { dead } = await tasks.stats();
    return dead === 1 && (await kv.count({ prefix: 'queues/tasks/records/' })) === 1;
  });
  second.child.kill('SIGINT');
  t.deepEqual(await second.closed, [0, null]);
  t.deepEqual(await kv.getMany(['done/a', 'done/b', 'done/flaky']), ['1', '1', '1']);
  t.like((await tasks.jobs('dead').next()).value, { value: 'broken', attempt: 3 });
});

test.serial('the shard leader example assigns shards to a service that starts later', async (t) => {
  const { kv, start, killLeader } = await setUp(t);
  start('service', 'web-1');
  const leader = start('shard-leader', 'a');
  await leader.printed(/moved 4 shards; the workers are web-1\n/);
  await killLeader();
  start('service', 'web-2');
  await leader.printed(/moved 2 shards; the workers are web-1 web-2\n/);
  t.deepEqual(await kv.getMany(['shards/0', 'shards/1']), ['web-1', 'web-2']);
  leader.child.kill('SIGINT');
  t.deepEqual(await leader.closed, [0, null]);
});
