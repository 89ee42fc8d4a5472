/** The manual's nginx block, and the feed of the guide "React to changes" behind nginx. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import path from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { Subprocess } from '../../../scripts/launcher/subprocess.js';
import { FEED_SCRIPT, importExamples } from '../../docs/changes-guide.js';
import { postJson, startNode } from '../../server/http/harness.js';
import { needs, program } from '../../support/needs.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { BROWSER, launch, pageOf } from '../console/browser.js';
import { temporaryFolder } from '../programs.js';
import { STORE_LOCATION, configureNginx } from './nginx.js';

/** Resolves with its origin. */
async function startNginx(t: ExecutionContext, directives: string): Promise<string> {
  const [address = ''] = await freeAddresses(1, '127.0.0.1');
  const nginx = new Subprocess(configureNginx(temporaryFolder(t), { [address]: directives }));
  t.teardown(async () => {
    await nginx.kill();
  });
  await nginx.waitUntil('it listens', async () => (await fetch(`http://${address}/`)).status > 0, WAIT_MS);
  return `http://${address}`;
}

needs(program('nginx')).serial("the manual's nginx block keeps the keys in paths and queries", async (t) => {
  const { port, service } = await startNode(t);
  const store = `${await startNginx(t, STORE_LOCATION.replace('8080', String(port)))}/store`;
  const keys = ['pages/https://a.test/b', '/a//b/', 'a/../b', '100%25', 'a b+c?d#e', 'Ü\n', 'x/store/$1'];
  for (const key of keys) {
    const encoded = encodeURIComponent(key);
    // `fetch` itself would resolve the dots between slashes.
    const forms = key.includes('..') ? [encoded] : [encoded, encoded.replaceAll('%2F', '/')];
    for (const form of forms) {
      const response = await postJson(`${store}/kv/${form}`, { value: form }, { method: 'PUT' });
      t.like(await response.json(), { key });
      t.like(await (await fetch(`${store}/get?key=${encoded}`)).json(), { key, value: form });
    }
  }
  t.deepEqual([...(await service.entries()).keys()].sort(), keys.sort());
  t.true((await fetch(`${store}/`)).headers.has('kv-request-id'), 'the root reaches the node');
  t.is((await fetch(`${store.replace('/store', '/%73tore')}/status`)).status, 400);
});

needs(program('nginx'), BROWSER).serial(
  "the guide's feed is live behind nginx, also after a 502",
  async (t) => {
    const kv = new KVClient((await startNode(t)).url, { timeoutMs: WAIT_MS });
    t.teardown(() => kv.close());
    const { sendFeed } = await importExamples();
    const feed = createServer((request, response) => void sendFeed(kv, request, response));
    const socket = path.join(temporaryFolder(t), 'feed');
    const stopFeed = (): void => feed.close().closeAllConnections();
    await once(feed.listen(socket), 'listening');
    t.teardown(stopFeed);
    const origin = await startNginx(
      t,
      `location = / { default_type text/html; return 200 '<!doctype html>'; }
    location /feed { proxy_pass http://unix:${socket}:; }`,
    );
    const browser = await launch();
    t.teardown(() => browser.close());
    const page = await pageOf(t, browser);
    const shows = (expected: string) =>
      waitFor(
        `the page shows ${expected}`,
        async () => (await page.evaluate("[...outages].join(' ')")) === expected,
      );

    await kv.set('outages/a', '1');
    await page.goto(origin);
    await page.addScriptTag({ content: FEED_SCRIPT });
    await shows('a,1');
    await kv.set('outages/Ü', '1');
    await shows('a,1 Ü,1');

    const failed = page.waitForResponse((response) => response.status() === 502, { timeout: WAIT_MS });
    stopFeed();
    await failed;
    await kv.atomic().delete('outages/a').set('outages/Ü', '2').commit();
    await once(feed.listen(socket), 'listening');
    await shows('Ü,2');
    await kv.set('outages/Ü', '3');
    await shows('Ü,3');
    t.is(await promisify(feed.getConnections.bind(feed))(), 1);
  },
);
