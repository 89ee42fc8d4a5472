/** Real nodes get requests that their client has given up, after that client's next call. */

import test from 'ava';
import { KVClient, KVError } from 'quorumkv-client';
import { checkHistory } from '../../robustness/linearizability/checker.js';
import type { Action, Operation, Outcome } from '../../robustness/linearizability/history.js';
import { startCluster } from '../../support/cluster.js';
import { Links } from './links.js';

const CLIENTS = 4;
const ROUNDS = 3;
const ATTEMPT_MS = 1000;

async function record(history: Operation[], kv: KVClient, client: string, action: Action): Promise<void> {
  const invokeMs = performance.now();
  let outcome: Outcome = { type: 'written' };
  if (action.type === 'set') await kv.set('shared', action.value);
  else outcome = { type: 'value', value: (await kv.get('shared')) ?? '' };
  history.push({ client, key: 'shared', action, outcome, invokeMs, returnMs: performance.now() });
}

/** Only the fault may make a call with a short timeout fail. */
function ignoreTimeout(error: unknown): void {
  if (!(error instanceof KVError) || error.code !== 'timeout') throw error;
}

test.serial('late requests keep the history linearizable, and undo no later call', async (t) => {
  const cluster = await startCluster(t);
  await cluster.leader();
  const history: Operation[] = [];
  const runClient = async (name: string): Promise<void> => {
    const links = new Links();
    const endpoints = await Promise.all(cluster.urls.map((url) => links.open(t, url)));
    const retry = { attemptTimeoutMs: ATTEMPT_MS };
    const kv = new KVClient({ endpoints, discovery: false, timeoutMs: 60_000, retry });
    t.teardown(() => kv.close());
    const queue = kv.queue(name);
    const withLateWrite = async (calls: () => Promise<unknown>): Promise<void> => {
      links.holdNextWrite();
      await calls();
      t.is(await links.deliver(), 1);
    };
    for (let round = 0; round < ROUNDS; round += 1) {
      await withLateWrite(async () => {
        await record(history, kv, name, { type: 'set', value: `${name} ${round} older` });
        await record(history, kv, name, { type: 'set', value: `${name} ${round} newer` });
      });
      await record(history, kv, name, { type: 'get' });

      await withLateWrite(() => queue.pause().then(() => queue.resume()));
      t.falsy((await queue.stats()).paused);

      await withLateWrite(() => queue.unschedule('s').then(() => queue.schedule('s', '0 0 29 2 *', 'v')));
      t.true(await queue.unschedule('s'));

      await withLateWrite(() =>
        Promise.all([
          kv.set(`${name}/other`, 'x'),
          kv.set(name, 'older', { timeoutMs: ATTEMPT_MS / 2 }).catch(ignoreTimeout),
          kv.set(name, 'newer'),
        ]),
      );
      t.is(await kv.get(name), 'newer');
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, (_, at) => runClient(`c${at}`)));
  t.deepEqual(checkHistory(history), { type: 'linearizable' });
});
