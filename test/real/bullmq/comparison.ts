/**
 * BullMQ gets the same random calls on Valkey and on quorumkv. Each result must be equal, and after
 * every twentieth call all events so far, the order of the jobs, and all their fields.
 */

import { isDeepStrictEqual } from 'node:util';
import type { ExecutionContext } from 'ava';
import * as newest from 'bullmq';
import { LOOPBACK_HOST, freePort } from '../../../scripts/launcher/loopback.js';
import { waitFor } from '../../support/wait-for.js';
import { Daemon, STEP_MS_MAX } from '../daemon.js';
import { Dice, makeCall } from './calls.js';
import { abridge, type Setup, System } from './system.js';

export const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const STEPS = 120;
/**
 * Where the last comparison has left the clock. It must not go back, since each copy of the adapter
 * remembers the latest time by which it has ordered a job.
 */
let clockEndMs = 0;

async function startValkey(t: ExecutionContext) {
  const [valkey, host, port] = [new Daemon(t), LOOPBACK_HOST, await freePort()];
  valkey.start(['valkey-server', '--bind', host, '--port', String(port), '--save', '']);
  await valkey.waitFor('Valkey listens', () => valkey.readLog().includes('Ready to accept'));
  return { host, port };
}

/** The one on Valkey comes first. */
export async function openSystems(
  t: ExecutionContext,
  prefix: string,
  ours: Setup,
  library = newest,
): Promise<System[]> {
  t.timeout(STEP_MS_MAX);
  // A worker with one slot may hold a job that another factory's job should pass.
  const options = { prefix, connection: await startValkey(t), concurrency: ours.workerBackend ? 2 : 1 };
  const systems = [{ backend: library.createRedisBackend }, ours].map(
    (setup) => new System(library, options, setup),
  );
  t.teardown(() => Promise.all(systems.map((system) => system.close())));
  return systems;
}

function runOnEach<T>(systems: readonly System[], task: (system: System) => Promise<T>): Promise<T[]> {
  return Promise.all(systems.map((system) => system.run(() => task(system))));
}

/** A worker that takes its next job applies `removeOnComplete` to older jobs in the background. */
async function waitForTrimming(systems: readonly System[]): Promise<void> {
  await waitFor('both keep as many completed jobs', async () => {
    const [expected, actual] = await runOnEach(systems, ({ queues }) =>
      Promise.all(queues.map((queue) => queue.getCompletedCount())),
    );
    return isDeepStrictEqual(actual, expected);
  });
}

export async function compare(
  t: ExecutionContext,
  systems: readonly System[],
  seed: number,
  traits: Partial<Pick<Dice, 'isWide' | 'isOlder'>> = {},
): Promise<void> {
  // Both get the same times, which they store and by which they order jobs.
  const { now } = Date;
  const startMs = Math.max(now(), clockEndMs);
  clockEndMs = startMs + STEPS * 1000;
  t.teardown(() => void (Date.now = now));
  for (let step = 0; step < STEPS; step += 1) {
    Date.now = () => startMs + step * 1000;
    const [expected, actual] = await runOnEach(systems, (system) =>
      makeCall(system, Object.assign(new Dice(seed * STEPS + step), traits), step),
    );
    const message = `step ${step}: ${JSON.stringify(abridge(expected))}`;
    t.deepEqual(abridge(actual), abridge(expected), message);
    if (expected![0] === 'completeAndTake') await waitForTrimming(systems);
    if (step % 20 === 19) {
      const [theirs, ours] = await runOnEach(systems, (system) => system.observe());
      t.deepEqual(abridge(ours), abridge(theirs), message);
    }
  }
}
