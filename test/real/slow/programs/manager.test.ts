/** The manager over a real cluster. */

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import type { EventsResponse } from '../../../../api/observability.js';
import { gatewaySettings } from '../../../../apps/gateway/settings.js';
import { type Manager, startManager } from '../../../../apps/manager/manager.js';
import type { EventRecord } from '../../../../apps/manager/event-store.js';
import { type Cluster, startCluster } from '../../../support/cluster.js';
import { waitFor } from '../../../support/wait-for.js';

async function managerFor(t: ExecutionContext, cluster: Cluster): Promise<Manager & { url: string }> {
  const endpoints = cluster.ids.map((id) => cluster.addresses(id).http).join(',');
  const manager = await startManager(
    {
      gateway: gatewaySettings({ listen: '127.0.0.1:0', endpoints }, {}, cluster.folder),
      dbPath: path.join(cluster.folder, 'events.db'),
      outputDir: path.join(cluster.folder, 'events_output'),
      retentionMs: 3_600_000,
    },
    pino({ level: 'silent' }),
  );
  t.teardown(() => manager.stop(0));
  return { ...manager, url: `http://127.0.0.1:${manager.port}` };
}

test.serial('the manager fetches the events of a node that was paused, exactly once', async (t) => {
  const cluster = await startCluster(t);
  const { url } = await managerFor(t, cluster);
  const records = async (): Promise<readonly EventRecord[]> =>
    (await (await fetch(`${url}/events?limit=10000&heartbeats`)).json()) as readonly EventRecord[];
  await waitFor('the election in the manager', async () =>
    (await records()).some(({ Type }) => Type === 'election-won'),
  );
  const leader = await cluster.leader();
  const paused = cluster.ids.find((id) => id !== leader) ?? '';
  cluster.pause(paused);
  await waitFor('the manager sees that it is unreachable', async () => {
    // There is no such field until the manager knows the members.
    const node = (await (await fetch(`${url}/nodes/${paused}`)).json()) as { answers?: boolean };
    return node.answers === false;
  });
  cluster.resume(paused);
  const own = async (): Promise<readonly string[]> => {
    const answer = await fetch(`${cluster.url(paused)}/events?limit=10000&heartbeats`);
    return ((await answer.json()) as EventsResponse).events.map(({ id }) => id);
  };
  const before = await own();
  const kept = await waitFor('its events in the manager', async () => {
    const answer = (await (
      await fetch(`${url}/cluster/events?limit=10000&heartbeats`)
    ).json()) as EventsResponse;
    const ids = answer.events.filter(({ node }) => node === paused).map(({ id }) => id);
    return before.every((id) => ids.includes(id)) && ids;
  });
  t.is(new Set(kept).size, kept.length);
  const status = (await (await fetch(`${url}/status`)).json()) as { leader: string; nodes: unknown[] };
  t.is(status.nodes.length, 3);
  const [file = ''] = readdirSync(path.join(cluster.folder, 'events_output'));
  t.regex(file, /^events_\d{4}-\d{2}-\d{2}\.log$/);
  const lines = readFileSync(path.join(cluster.folder, 'events_output', file), 'utf8')
    .trim()
    .split('\n');
  t.true(lines.every((line) => !(JSON.parse(line) as EventRecord).IsHeartbeat));
});
