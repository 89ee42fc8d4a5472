/** What an operator sees of a real node that runs only now and then. */

import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import type { AlarmsResponse } from '../../../../api/observability.js';
import { kv } from '../../../apps/cli/kv.js';
import { startCluster } from '../../../support/cluster.js';
import { waitFor } from '../../../support/wait-for.js';

test('a swapping follower is named by health, kv slow and the metrics, without any call', async (t) => {
  const cluster = await startCluster(t);
  const leader = await cluster.leader();
  const sick = cluster.ids.find((id) => id !== leader)!;
  const url = cluster.url(leader);
  let isSwapping = true;
  const swap = async (): Promise<void> => {
    cluster.pause(sick);
    await delay(700);
    cluster.resume(sick);
    await delay(100);
    if (isSwapping) await swap();
  };
  const swapping = swap();
  const stop = (): Promise<void> => {
    isSwapping = false;
    return swapping;
  };
  t.teardown(stop);
  await waitFor('the alarm', async () => {
    const { alarms } = (await (await fetch(`${url}/cluster/alarms`)).json()) as AlarmsResponse;
    return alarms.some(({ id }) => id === `node-stalled:${sick}`);
  });
  // The alarm lasts for another 30 s, in which the node responds quickly again.
  await stop();
  const [health, slow, metrics] = await Promise.all([
    kv(t, url, ['health', 'check']),
    kv(t, url, ['slow']),
    fetch(`${cluster.url(sick)}/metrics`).then((response) => response.text()),
  ]);
  const finding = new RegExp(`${sick} was not running for \\d+% of the last minute`);
  t.regex(health.stderr, finding);
  t.is(health.code, 0);
  t.regex(String(slow.stdout), finding);
  t.true(Number(/^kv_stalled_seconds_total\{cause="not-running"\} (.+)$/m.exec(metrics)?.[1]) >= 15);
});
