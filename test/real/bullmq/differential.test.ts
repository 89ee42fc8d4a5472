/**
 * BullMQ gets the same random calls on Valkey and on quorumkv. Each result must be equal, and
 * after every twentieth call all events so far, the order of the jobs, and all their fields.
 * `BULLMQ_SEEDS=100` makes it search for longer.
 */

import { createRedisBackend } from 'bullmq';
import { bullmqBackend } from '../../../client/bullmq.js';
import { startNode } from 'quorumkv/node';
import { Random } from '../../../apps/testing/random.js';
import { freePort } from '../../../scripts/launcher/loopback.js';
import { shared } from '../../integration/shared-fixture.js';
import { needs, program } from '../../needs.js';
import { Daemon, STEP_MS_MAX } from '../daemon.js';
import { makeCall } from './calls.js';
import { System } from './system.js';

const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const SEEDS = Number(process.env['BULLMQ_SEEDS'] ?? 4);
const STEPS = 120;

const test = needs(program('valkey-server'));

const startServers = shared(async (scope) => {
  const [valkey, host, port] = [new Daemon(scope), '127.0.0.1', await freePort()];
  valkey.start(['valkey-server', '--bind', host, '--port', String(port), '--save', '']);
  await valkey.waitFor('Valkey listens', () => valkey.readLog().includes('Ready to accept'));
  const node = await startNode(
    { raft: { nodeID: 'test' } },
    { temporary: true, client: { timeoutMs: STEP_MS_MAX } },
  );
  scope.teardown(() => node.stop());
  return { host, port, node };
});

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1)
  test.serial(`seed ${seed}: BullMQ has the same states and events on both`, async (t) => {
    t.timeout(STEP_MS_MAX);
    const { host, port, node } = await startServers();
    const systems = [createRedisBackend, bullmqBackend(node.kv)].map(
      (backend) => new System(`seed${seed}`, { host, port }, backend),
    );
    t.teardown(() => Promise.all(systems.map((system) => system.close())));

    // Both get the same times, which they store and by which they order jobs.
    const { now } = Date;
    const startMs = now();
    t.teardown(() => void (Date.now = now));
    for (let step = 0; step < STEPS; step += 1) {
      Date.now = () => startMs + step * 1000;
      const [expected, actual] = await Promise.all(
        systems.map(async (system) => ({
          call: await makeCall(system, new Random(seed * STEPS + step), step),
          queues: step % 20 === 19 && (await system.observe()),
        })),
      );
      t.deepEqual(actual, expected, `step ${step}: ${JSON.stringify(expected!.call)}`);
    }
  });
