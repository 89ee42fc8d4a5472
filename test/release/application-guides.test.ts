/** Follows the guides that deploy a whole application. */

import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { waitFor } from '../support/wait-for.js';
import { TERMINAL, needs, program } from '../support/needs.js';
import { Reader } from '../docs/reader.js';

const PAGES_MS_MAX = 600_000;

const test = needs(TERMINAL, program('curl'), program('openssl'));

test.serial(
  'an application with embedded nodes survives a deployment, and the loss of its disks',
  async (t) => {
    t.timeout(PAGES_MS_MAX);
    const reader = new Reader(t);
    await reader.enterClone();
    t.deepEqual(await reader.follow('docs/operations/embedded.md'), []);
  },
);

test.serial('the shop of the guide to a web application survives a killed instance', async (t) => {
  t.timeout(PAGES_MS_MAX);
  const reader = new Reader(t);
  await reader.enterClone();
  reader.placeholders.set('PID', () => /pid (\d+)/.exec(reader.screen('a'))![1]!);
  t.deepEqual(await reader.follow('docs/applications/web-application.md'), []);
  t.regex(reader.screen('b') + reader.screen('c'), /charging for \w+, attempt 2/);

  // A request that has begun before SIGTERM is still served.
  const [, shown = '', pid] = /serves (\S+), pid (\d+)/.exec(reader.screen('b'))!;
  const url = await reader.addresses.localize(shown);
  const socket = connect(Number(new URL(url).port), new URL(url).hostname);
  await once(socket, 'connect');
  socket.write('POST /login/bob HTTP/1.0\r\n');
  t.is((await fetch(url)).status, 401);
  process.kill(Number(pid), 'SIGTERM');
  await waitFor('the shop takes no more requests', () =>
    fetch(url).then(
      () => false,
      () => true,
    ),
  );
  socket.write('\r\n');
  t.regex(await text(socket), /^HTTP\S+ 200 .*hello, bob/s);
});
