/**
 * A cluster under load goes through changes of leader, a deleted prefix and an outage of its
 * target, and then loses all its disks. The same scenario runs for every kind of target.
 */

import { rmSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import type { KVClient } from 'quorumkv-client';
import { Cluster, startCluster } from '../../support/cluster.js';
import { connect, runKv, waitForBackups, waitUntilArchived } from './steps.js';

export interface ScenarioTarget {
  /** The section `backups` of the configuration. */
  readonly settings: { readonly to: string; readonly s3?: object };
  /** The variables that `kv` needs for it. */
  readonly env: NodeJS.ProcessEnv;
  pause(): void;
  resume(): void;
}

/** The promise: no older write is lost. */
const LOSS_MS_MAX = 10_000;
const WRITE_PAUSE_MS = 100;
const USERS = Array.from({ length: 20 }, (_, at) => `users/${at}`);

interface Write {
  readonly value: string;
  readonly sentMs: number;
  acknowledged?: { readonly atMs: number; readonly revision: string };
}

/** Each write has a key of its own. */
function startWriters(t: ExecutionContext, client: KVClient) {
  const writes = new Map<string, Write>();
  const failures: unknown[] = [];
  const stopped = new AbortController();
  const isStopped = (): boolean => stopped.signal.aborted;
  const run = async (): Promise<void> => {
    while (!isStopped()) {
      const key = `load/${writes.size}`;
      // Some values are long enough to be stored apart from their keys.
      const write: Write = { value: key.repeat(writes.size % 10 === 0 ? 500 : 1), sentMs: Date.now() };
      writes.set(key, write);
      try {
        const { revision } = await client.set(key, write.value, { signal: stopped.signal });
        write.acknowledged = { atMs: Date.now(), revision };
      } catch (error) {
        if (!isStopped()) failures.push(error);
      }
      await delay(WRITE_PAUSE_MS);
    }
  };
  const running = Promise.all([run(), run(), run()]);
  const stop = async (): Promise<void> => {
    stopped.abort();
    await running;
  };
  t.teardown(stop);
  const acknowledgedBefore = (timeMs: number): string[] =>
    [...writes].flatMap(([key, { acknowledged }]) => (acknowledged && acknowledged.atMs < timeMs ? key : []));
  return { writes, failures, stop, acknowledgedBefore };
}

async function readAll(client: KVClient): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  for await (const { key, value } of client.list({ consistency: 'stale' })) found.set(key, value);
  return found;
}

export async function loseCluster(t: ExecutionContext, target: ScenarioTarget): Promise<void> {
  const kv = async (...args: string[]): Promise<Record<string, unknown>> => {
    const { code, stdout, stderr } = await runKv(
      t,
      [...args, '--from', target.settings.to, '--json'],
      target.env,
    );
    t.is(code, 0, stdout + stderr);
    return JSON.parse(stdout) as Record<string, unknown>;
  };
  const cluster = await startCluster(t, {
    settings: { backups: { ...target.settings, every: '8s', maxInterval: '8s' } },
  });
  const client = connect(t, cluster);
  const load = startWriters(t, client);
  const loadUntil = (description: string, timeMs: number) =>
    cluster.waitFor(
      description,
      () => load.acknowledgedBefore(timeMs).length < load.acknowledgedBefore(Infinity).length,
    );
  const users = await Promise.all(USERS.map((key) => client.set(key, key)));
  await waitUntilArchived(cluster, users.at(-1)!.revision);
  const usersMs = Date.now();

  target.pause();
  await waitForBackups(cluster, 'changes wait for the target', ({ lagMs }) => lagMs > 3000);
  target.resume();
  await client.cluster.transferLeadership();
  // Times in the log may be a second off.
  await loadUntil('the users are old enough', usersMs + 3000);
  const beforeDeletionMs = Date.now() - 1000;
  t.is(await client.deletePrefix('users/'), USERS.length);
  const deletedMs = Date.now();
  const killed = await cluster.leader();
  await cluster.kill9(killed);
  const { revision: afterKill } = await client.set('after the kill', '');
  const disturbedMs = Date.now();
  await cluster.restart(killed);
  await loadUntil('writes of the last leader are old enough to be safe', disturbedMs + LOSS_MS_MAX + 500);

  const lostMs = Date.now();
  await Promise.all([load.stop(), ...cluster.ids.map((id) => cluster.kill9(id))]);
  for (const id of cluster.ids) rmSync(cluster.dataDir(id), { recursive: true });
  t.deepEqual(load.failures, []);
  const verdict = await kv('backups', 'verify');
  t.like(verdict, { problems: [], spans: { length: 1 } });

  // As on two machines.
  const { revision } = await kv('restore', '--data-dir', cluster.dataDir('n1'), cluster.dataDir('n2'));
  await kv('restore', '--revision', String(revision), '--data-dir', cluster.dataDir('n3'));
  t.true(Number(revision) > Number(afterKill));
  cluster.startAll();
  await cluster.ready();
  const [found, ...others] = await Promise.all(
    cluster.urls.map((url) => readAll(connect(t, { urls: [url] }))),
  );
  t.deepEqual(others, [found, found]);
  const findMissing = (keys: Map<string, string>, beforeMs: number): string[] =>
    load.acknowledgedBefore(beforeMs).filter((key) => !keys.has(key));
  const findUnwritten = (keys: Map<string, string>, beforeMs: number): string[] =>
    [...keys.keys()].filter((key) => {
      const write = load.writes.get(key);
      return write === undefined || write.value !== keys.get(key) || write.sentMs > beforeMs;
    });
  t.deepEqual(findMissing(found!, lostMs - LOSS_MS_MAX), []);
  t.deepEqual(findUnwritten(found!, Infinity), ['after the kill']);
  const tokens = [...load.writes.values()].map(({ acknowledged }) => Number(acknowledged?.revision ?? 0));
  t.true(Number((await client.set('new', '')).revision) > Math.max(...tokens), 'revisions do not go back');
  await Promise.all(cluster.ids.map((id) => cluster.stop(id)));

  const earlier = await Cluster.create({ nodes: 1 });
  t.teardown(() => earlier.close());
  await kv('restore', '--at', new Date(beforeDeletionMs).toISOString(), '--data-dir', earlier.dataDir('n1'));
  await earlier.restart('n1');
  const before = await readAll(connect(t, earlier));
  t.deepEqual(findMissing(before, beforeDeletionMs - 1000), []);
  t.deepEqual(findUnwritten(before, deletedMs), USERS.toSorted());
}
