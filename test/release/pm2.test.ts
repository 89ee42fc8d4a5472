/** A service with workers under PM2 and `kv exec --replace`, with the file of the guide. */

import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { TOKEN, startScene } from '../apps/cli/config/scene.js';
import { waitFor } from '../support/wait-for.js';
import { blocksOf, readPage } from '../docs/blocks.js';
import { installPackages, programIn, run, temporaryFolder } from '../real/programs.js';

const STOPS = 20;
const TEST_MS_MAX = 900_000;
const CONFIG = 'ecosystem.config.cjs';

/** Any signal ends a worker at once, and a second one the primary. Files tell its progress. */
const SERVICE = `
  const cluster = require('node:cluster');
  const { writeFileSync } = require('node:fs');
  if (cluster.isPrimary) {
    let starting = [cluster.fork(), cluster.fork()].length;
    cluster.on('listening', () => --starting === 0 && writeFileSync('ready', ''));
    cluster.once('exit', () => writeFileSync('draining', ''));
    process.once('SIGINT', () => cluster.disconnect());
  } else {
    const [host, port] = process.env.ADDRESS.split(':');
    require('node:http').createServer((request, response) => request.pipe(response)).listen(port, host);
  }`;

test.serial(`under PM2, a service with workers finishes its request in each of ${STOPS} stops`, async (t) => {
  t.timeout(TEST_MS_MAX);
  const installed = await installPackages(t, ['pm2@7.0.4']);
  const { node, write } = await startScene(t);
  const [address = ''] = await freeAddresses(1);
  await write({ 'config/prod/ADDRESS': address, 'config/prod-only/PASSWORD': 'secret' });

  const folder = temporaryFolder(t);
  const blocks = blocksOf(readPage('docs/applications/feature-flags.md'));
  const config = blocks.find(({ attributes }) => attributes.get('file') === CONFIG)!;
  writeFileSync(path.join(folder, CONFIG), config.text);
  writeFileSync(path.join(folder, 'server.js'), SERVICE);
  mkdirSync(path.dirname(programIn(folder, 'kv')), { recursive: true });
  symlinkSync(path.join(ROOT, 'bin/kv.js'), programIn(folder, 'kv'));

  const pm2 = (...args: string[]) =>
    run(folder, [programIn(installed, 'pm2'), ...args], {
      PM2_HOME: path.join(folder, 'pm2'),
      PM2_DISCRETE_MODE: 'true',
      PM2_DISABLE_VERSION_CHECK: 'true',
      KV_ENDPOINTS: node.url,
      KV_TOKEN: TOKEN,
    });
  t.teardown(() => pm2('kill'));
  const waitUntil = async (state: 'ready' | 'draining'): Promise<void> => {
    await waitFor(`the service is ${state}`, () => existsSync(path.join(folder, state)));
    rmSync(path.join(folder, state));
  };

  await pm2('start', CONFIG);
  for (let stop = 1; stop <= STOPS; stop += 1) {
    await waitUntil('ready');
    const echo = request(`http://${address}`, { method: 'POST', agent: false });
    echo.write('begun');
    const [response] = (await once(echo, 'response')) as [IncomingMessage];
    const [answer] = await Promise.all([
      text(response),
      pm2(stop < STOPS ? 'restart' : 'stop', 'api'),
      // The idle worker has ended by then.
      waitUntil('draining').then(() => echo.end(' and finished')),
    ]);
    t.is(answer, 'begun and finished', `stop ${stop}`);
  }
});
