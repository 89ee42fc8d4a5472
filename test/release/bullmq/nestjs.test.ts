/** Three instances of `application.ts`, and no Redis. `JOBS` is the number of jobs. */

import { symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { transformSync } from 'esbuild';
import { io } from 'socket.io-client';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { freePort, LOOPBACK_HOST } from '../../../scripts/launcher/loopback.js';
import type { Scope } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { needs } from '../../support/needs.js';
import { BROWSER, launch } from '../../real/console/browser.js';
import { Daemon, STEP_MS_MAX } from '../../real/daemon.js';
import { installPackages } from '../../real/programs.js';
import { APPLICATION, PACKAGES } from './application.js';
import { scaled } from '../../real/store.js';

/** With fewer than six rounds, not every instance would be killed. */
const JOBS = Number(process.env['JOBS'] ?? Math.max(600, scaled(2400)));
/** The jobs of a killed instance wait for so long. With 10,000 jobs, it is BullMQ's default. */
const LOCK_MS = Math.max(10_000, 3 * JOBS);
const ITEMS = 49;
/** Each round adds an order with its items, and as many jobs without a parent. */
const ROUND_JOBS = 2 * (ITEMS + 1);
const ROUNDS = Math.ceil(JOBS / ROUND_JOBS);

function createRound(round: number): object[] {
  const createItems = (name: string, length: number) =>
    Array.from({ length }, (_, at) => ({
      name,
      queueName: 'items',
      data: { price: round },
      opts: { jobId: `${name}-${round}-${at}` },
    }));
  const order = { name: 'order', queueName: 'orders', opts: { jobId: `order-${round}` } };
  return [{ ...order, children: createItems('item', ITEMS) }, ...createItems('single', ITEMS + 1)];
}

async function installApplication(t: Scope): Promise<string> {
  // The application and the adapter must share one copy of BullMQ.
  const folder = await installPackages(t, ['--legacy-peer-deps', ...PACKAGES]);
  symlinkSync(ROOT, path.join(folder, 'node_modules/quorumkv'));
  for (const name of ['bullmq', 'socket.io'])
    symlinkSync(path.join(ROOT, 'node_modules', name), path.join(folder, 'node_modules', name));
  const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } };
  const file = path.join(folder, 'app.js');
  writeFileSync(file, transformSync(APPLICATION, { loader: 'ts', tsconfigRaw }).code);
  return file;
}

async function createInstances(t: Scope, file: string) {
  const nodes = await Promise.all(
    ['a', 'b', 'c'].map(async (id) => ({ id, rpcAddr: `${LOOPBACK_HOST}:${await freePort()}` })),
  );
  return Promise.all(
    nodes.map(async ({ id }) => {
      const [daemon, port] = [new Daemon(t), await freePort()];
      const url = `http://${LOOPBACK_HOST}:${port}`;
      const call = async (route: string, body?: object): Promise<unknown> => {
        const post = body && {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(body),
        };
        const response = await fetch(`${url}/${route}`, post);
        if (!response.ok) throw new Error(daemon.readLog().slice(-2000));
        return response.json();
      };
      const settings = { id, host: LOOPBACK_HOST, port, nodes, lockDuration: LOCK_MS };
      const start = () => {
        daemon.start([process.execPath, file, JSON.stringify(settings)]);
        return daemon.waitFor(`${id} answers`, () =>
          call('completed').then(
            () => true,
            () => false,
          ),
        );
      };
      return { url, call, start, kill: () => daemon.kill() };
    }),
  );
}

needs(BROWSER)('NestJS completes all jobs and flows while each instance is killed', async (t) => {
  t.timeout(3 * STEP_MS_MAX);
  const instances = await createInstances(t, await installApplication(t));
  const first = instances[0]!;
  await Promise.all(instances.map(({ start }) => start()));

  for (const [at, victim] of instances.entries()) {
    const survivor = instances[(at + 1) % instances.length]!;
    let restarted: Promise<void> | undefined;
    for (let round = at; round < ROUNDS; round += instances.length) {
      const { call } = restarted === undefined ? victim : survivor;
      await waitFor('the round is added', () => call('flows', createRound(round)));
      if (round >= ROUNDS / 2) restarted ??= victim.kill().then(victim.start);
    }
    t.truthy(restarted);
    await restarted;
  }
  await waitFor(
    'all are completed',
    async () => (await first.call('completed')) === ROUNDS * ROUND_JOBS,
    STEP_MS_MAX,
  );
  t.deepEqual(
    ((await first.call('totals')) as number[]).sort((a, b) => a - b),
    Array.from({ length: ROUNDS }, (_, round) => round * ITEMS),
  );

  const heard = new Set<string>();
  for (const { url } of instances) {
    const socket = io(url, { transports: ['websocket'] }).on('announcement', () => heard.add(url));
    t.teardown(() => void socket.close());
    await waitFor('the socket is connected', () => socket.connected);
  }
  await first.call('flows', [{ name: 'announce', queueName: 'orders' }]);
  await waitFor('a job reaches the sockets of all instances', () => heard.size === instances.length);

  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(STEP_MS_MAX);
  // The board would fetch fonts.
  await page.route(
    ({ origin }) => origin !== first.url,
    (route) => route.abort(),
  );
  await page.goto(`${first.url}/board/queue/orders?status=completed`);
  await page.getByText('announce').first().waitFor();
  t.regex(await page.innerText('body'), /order-\d+/);
});
