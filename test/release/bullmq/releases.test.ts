/** Other releases of BullMQ, and of this adapter. */

import { cpSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import type * as BullMQ from 'bullmq';
import { KVClient } from 'quorumkv-client';
import { bullmqBackend } from 'quorumkv-client/bullmq';
import { quorumkv, ROOT, startProduct } from '../../../scripts/launcher/cluster.js';
import { shared } from '../../support/shared-fixture.js';
import { needs, program } from '../../support/needs.js';
import { STEP_MS_MAX } from '../../real/daemon.js';
import { installPackages, temporaryFolder } from '../../real/programs.js';
import { buildPreviousRelease, PREVIOUS_VERSION } from '../../real/releases.js';
import { compare, FIRST_SEED, openSystems } from '../../real/bullmq/comparison.js';

const test = needs(program('valkey-server'));

const earlier = shared(buildPreviousRelease);

async function importAdapter(dist: string): Promise<typeof bullmqBackend> {
  const file = pathToFileURL(path.join(dist, 'bullmq.mjs')).href;
  return ((await import(file)) as { bullmqBackend: typeof bullmqBackend }).bullmqBackend;
}

async function startServer(t: ExecutionContext, server?: string) {
  const cluster = await startProduct(
    quorumkv(server === undefined ? undefined : [server]),
    1,
    temporaryFolder(t),
  );
  t.teardown(() => cluster.stop());
  return (Client = KVClient) => {
    const kv = new Client({ endpoints: [cluster.nodes[0]!.http], timeoutMs: STEP_MS_MAX });
    t.teardown(() => kv.close());
    return kv;
  };
}

/** An application with this adapter, and that release of BullMQ. */
async function installWith(t: ExecutionContext, version: string) {
  t.timeout(STEP_MS_MAX);
  const folder = await installPackages(t, [`bullmq@${version}`, 'ioredis']);
  const dist = path.join(folder, 'dist');
  cpSync(path.join(ROOT, 'client/dist'), dist, { recursive: true });
  const library = createRequire(path.join(folder, 'index.js'))('bullmq') as typeof BullMQ;
  return { library, createBackend: await importAdapter(dist) };
}

test.serial('BullMQ 6.0.0 has the same states and events on both', async (t) => {
  const { library, createBackend } = await installWith(t, '6.0.0');
  const backend = createBackend((await startServer(t))());
  await compare(t, await openSystems(t, 'oldest', { backend }, library), FIRST_SEED, { isOlder: true });
});

test.serial('BullMQ 5 is refused', async (t) => {
  const { createBackend } = await installWith(t, '5.81.6');
  const kv = new KVClient('127.0.0.1:1');
  t.teardown(() => kv.close());
  t.throws(() => createBackend(kv), { message: /not support BullMQ 5\.81\.6; install BullMQ 6/ });
});

for (const upgraded of ['workers', 'producers'])
  test.serial(
    `${upgraded} of this release share queues with the others of ${PREVIOUS_VERSION}`,
    async (t) => {
      t.timeout(STEP_MS_MAX);
      const release = await earlier();
      // Once on a node of each release.
      const connect = await startServer(t, upgraded === 'producers' ? release.server : undefined);
      const old = (await importAdapter(path.join(release.clone, 'client/dist')))(connect(release.KVClient));
      const current = bullmqBackend(connect());
      const [backend, workerBackend] = upgraded === 'workers' ? [old, current] : [current, old];
      await compare(t, await openSystems(t, upgraded, { backend, workerBackend }), FIRST_SEED, {
        isWide: false,
        isOlder: true,
      });
    },
  );
